import { compareBytes, copyBytes } from './bytes.ts';

/** The keys in [startKey, endKey) by bytes. Without `endKey` it goes to the end. */
export interface KeyRange {
  readonly startKey: Uint8Array;
  readonly endKey: Uint8Array | null;
}

/** Returns sorted, non-overlapping ranges with the same keys, so that nothing is read twice. Copies the bounds. */
export function disjoint(ranges: readonly KeyRange[]): KeyRange[] {
  const merged: KeyRange[] = [];
  const own = ranges.map(({ startKey, endKey }) => ({
    startKey: copyBytes(startKey),
    endKey: endKey === null ? null : copyBytes(endKey),
  }));
  for (const range of own.sort((a, b) => compareBytes(a.startKey, b.startKey))) {
    if (range.endKey !== null && compareBytes(range.endKey, range.startKey) <= 0) continue;
    const last = merged.at(-1);
    if (last === undefined || (last.endKey !== null && compareBytes(range.startKey, last.endKey) > 0)) {
      merged.push(range);
    } else if (last.endKey !== null && (range.endKey === null || compareBytes(range.endKey, last.endKey) > 0)) {
      merged[merged.length - 1] = { startKey: last.startKey, endKey: range.endKey };
    }
  }
  return merged;
}

export const ALL_KEYS: KeyRange = { startKey: new Uint8Array(0), endKey: null };

/** The parts of `range` that none of `others` has. `others` are in order and do not overlap. */
export function without(range: KeyRange, others: readonly KeyRange[]): KeyRange[] {
  const isBeforeEnd = (key: Uint8Array): boolean => range.endKey === null || compareBytes(key, range.endKey) < 0;
  const parts: KeyRange[] = [];
  let { startKey } = range;
  for (const other of others) {
    if (!isBeforeEnd(other.startKey)) break;
    if (compareBytes(startKey, other.startKey) < 0) parts.push({ startKey, endKey: other.startKey });
    if (other.endKey === null) return parts;
    if (compareBytes(startKey, other.endKey) < 0) startKey = other.endKey;
  }
  return isBeforeEnd(startKey) ? [...parts, { startKey, endKey: range.endKey }] : parts;
}

export function contains({ startKey, endKey }: KeyRange, key: Uint8Array): boolean {
  return compareBytes(key, startKey) >= 0 && (endKey === null || compareBytes(key, endKey) < 0);
}

/** Whether `outer` has all keys of `inner`. */
export function encloses(outer: KeyRange, inner: KeyRange): boolean {
  if (compareBytes(outer.startKey, inner.startKey) > 0) return false;
  return outer.endKey === null || (inner.endKey !== null && compareBytes(inner.endKey, outer.endKey) <= 0);
}

/** Neither range may be empty. */
export function overlap(a: KeyRange, b: KeyRange): boolean {
  return contains(a, b.startKey) || contains(b, a.startKey);
}

/** Whether one of the ranges has the key. They are in order and do not overlap. */
export function covers(ranges: readonly KeyRange[], key: Uint8Array): boolean {
  let [low, high] = [0, ranges.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    const { startKey, endKey } = ranges[middle]!;
    if (compareBytes(key, startKey) < 0) high = middle;
    else if (endKey === null || compareBytes(key, endKey) < 0) return true;
    else low = middle + 1;
  }
  return false;
}

/** Moves a bound that lies outside of the range to the nearest bound of the range. */
export function clampBound(bound: Uint8Array, { startKey, endKey }: KeyRange): Uint8Array {
  const capped = endKey !== null && compareBytes(bound, endKey) > 0 ? endKey : bound;
  return compareBytes(capped, startKey) < 0 ? startKey : capped;
}

/** Returns a hint if the bounds of a range are swapped, or null. Some other stores swap them for a reverse range. */
export function swappedBoundsHint(startKey: Uint8Array, endKey: Uint8Array | null): string | null {
  if (endKey === null || compareBytes(startKey, endKey) <= 0) return null;
  return (
    'the range is empty, because its start key is above its end key in byte order. ' +
    'The start key is the lower bound, even in a reverse range'
  );
}

/** The least key above `key`. */
export function immediateSuccessor(key: Uint8Array): Uint8Array {
  const successor = new Uint8Array(key.length + 1);
  successor.set(key);
  return successor;
}

/** The range of all keys that begin with the prefix. */
export function prefixRange(prefix: string): KeyRange {
  const startKey = Buffer.from(prefix);
  return { startKey, endKey: successorOfPrefix(startKey) };
}

/** The longest prefix that all keys of the range have, as a view of its start. */
export function enclosingPrefix({ startKey, endKey }: KeyRange): Uint8Array {
  if (endKey === null) return startKey.subarray(0, 0);
  let length = 0;
  while (length < startKey.length && startKey[length] === endKey[length]) length++;
  const endsWithPrefix = endKey.length === length + 1 && endKey[length] === startKey[length]! + 1;
  return startKey.subarray(0, endsWithPrefix ? length + 1 : length);
}

/** The least key above all keys with the prefix, or null if there is none. */
export function successorOfPrefix(prefix: Uint8Array): Uint8Array | null {
  let length = prefix.length;
  while (length > 0 && prefix[length - 1] === 0xff) length--;
  if (length === 0) return null;
  const successor = copyBytes(prefix, 0, length);
  successor[length - 1]!++;
  return successor;
}

/** The part of a range that lies within a prefix. */
export function withinPrefix(
  prefix: Uint8Array,
  startKey: Uint8Array,
  endKey: Uint8Array | null,
): [Uint8Array, Uint8Array | null] {
  const prefixEnd = successorOfPrefix(prefix);
  const start = compareBytes(startKey, prefix) > 0 ? startKey : prefix;
  if (endKey === null) return [start, prefixEnd];
  return [start, prefixEnd !== null && compareBytes(endKey, prefixEnd) > 0 ? prefixEnd : endKey];
}
