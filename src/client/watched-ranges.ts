import { disjoint, keyBehind, successorOfPrefix } from '../base/key-ranges.js';
import { invalid } from './errors.js';
import { bytesOf } from './fields.js';
import type { WatchOptions } from './options.js';
import type { WatchedRange } from './watch.js';

const MAX_KEY_BYTES = 4096;

/** The keys that the options name. Throws a TypeError unless they name them in one way. */
export function watchedRanges({ key, prefix, startKey, endKey }: WatchOptions): WatchedRange[] {
  const hasRange = startKey !== undefined || endKey !== undefined;
  const ways = [key !== undefined, prefix !== undefined, hasRange].filter(Boolean).length;
  if (ways !== 1) {
    const found = ways === 0 ? 'none' : 'several';
    throw new TypeError(`options: expected one of key, prefix, or startKey and endKey; found ${found}`);
  }
  if (key !== undefined) {
    const bytes = bytesOf(key, 'options.key');
    if (bytes.length === 0 || bytes.length > MAX_KEY_BYTES) {
      const problem = `options.key: expected a key of 1 to ${MAX_KEY_BYTES} bytes, found ${bytes.length}`;
      throw invalid('invalid_key', problem);
    }
    return [{ startKey: bytes, endKey: keyBehind(bytes) }];
  }
  if (prefix !== undefined) {
    const isOne = typeof prefix === 'string' || prefix instanceof Uint8Array;
    const ranges = (isOne ? [prefix] : prefix).map((each) => {
      const bytes = bytesOf(each, 'options.prefix');
      return { startKey: bytes, endKey: successorOfPrefix(bytes) };
    });
    // One prefix may begin with another one, and `initial` reads range by range.
    return disjoint(ranges);
  }
  return [
    {
      startKey: startKey === undefined ? new Uint8Array(0) : bytesOf(startKey, 'options.startKey'),
      endKey: endKey === undefined ? null : bytesOf(endKey, 'options.endKey'),
    },
  ];
}
