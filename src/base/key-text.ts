// How errors name keys and ranges.

import { compareBytes } from './bytes.ts';
import { successorOfPrefix, type KeyRange } from './key-ranges.ts';

export function rangeText({ startKey: start, endKey: end }: KeyRange): string {
  if (end === null) return start.length === 0 ? 'all keys' : `all keys from ${keyInQuotes(start)} on`;
  const prefixEnd = successorOfPrefix(start);
  if (prefixEnd !== null && compareBytes(prefixEnd, end) === 0) return `all keys with the prefix ${keyInQuotes(start)}`;
  return `all keys from ${keyInQuotes(start)} to ${keyInQuotes(end)}`;
}

export function keyInQuotes(key: Uint8Array): string {
  return JSON.stringify(Buffer.from(key.buffer, key.byteOffset, key.length).toString('utf8').slice(0, 200));
}
