import { groupOf } from '../../../base/key-groups.js';
import { keyBehind, successorOfPrefix } from '../../../base/key-ranges.js';
import type { CairnClient, CountOptions, ListEntry, RangeOptions } from '../../../client/index.js';
import { textOf } from '../../terminal/output.js';

export interface ListOptions {
  readonly prefix: string;
  /** The name of a key's group ends with the delimiter that ends first in the key. */
  readonly delimiters: readonly string[];
  readonly reverse: boolean;
  readonly limit: number;
  readonly at: number | undefined;
}

/** The number of keys that one request reads. The rest of a larger group is not read. */
const PAGE_KEYS = 256;

/**
 * Does what `CairnClient.list` does, with several delimiters. All requests have one read timestamp.
 */
export async function* listGroups(client: CairnClient, request: ListOptions): AsyncGenerator<ListEntry> {
  const { reverse } = request;
  const prefix = Buffer.from(request.prefix);
  const delimiters = request.delimiters.map((delimiter) => Buffer.from(delimiter));
  let startKey: Uint8Array | null = prefix;
  let endKey = successorOfPrefix(prefix);
  const bounds = (start: Uint8Array, end: Uint8Array | null): CountOptions => ({
    ...(start.length > 0 && { startKey: start }),
    ...(end !== null && { endKey: end }),
  });
  const at = request.at ?? (await client.count(bounds(prefix, keyBehind(prefix)))).revision;
  let left = request.limit;
  let last: ListEntry | null = null;
  while (startKey !== null && (endKey === null || Buffer.compare(startKey, endKey) < 0)) {
    let keys = 0;
    const page: RangeOptions = { ...bounds(startKey, endKey), at, reverse, limit: PAGE_KEYS };
    for await (const item of client.rangeKeys(page)) {
      keys++;
      const [group] = delimiters
        .flatMap((delimiter) => groupOf(item.keyBytes, { from: prefix.length, delimiter }) ?? [])
        .sort((a, b) => a.length - b.length);
      if (group !== undefined && last !== null && Buffer.compare(group, last.keyBytes) === 0) continue;
      const entry = group === undefined ? { ...item, isGroup: false } : { keyBytes: group, isGroup: true };
      last = { ...entry, key: textOf(entry.keyBytes) };
      yield last;
      if (--left === 0) return;
    }
    if (keys < PAGE_KEYS || last === null) return;
    if (reverse) endKey = last.keyBytes;
    else startKey = last.isGroup ? successorOfPrefix(last.keyBytes) : keyBehind(last.keyBytes);
  }
}
