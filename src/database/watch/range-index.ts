import { compareBytes, compareRanges } from '../../base/bytes.ts';
import type { KeyRange } from '../../base/key-ranges.ts';

export interface HasRanges {
  /** The ranges are sorted and do not overlap. */
  readonly ranges: readonly KeyRange[];
}

type EndKey = KeyRange['endKey'];

/**
 * Finds the owners of all ranges that contain a key. This is an interval tree in an array: the ranges are
 * sorted by their start, and the middle element of each subarray is the root of that subtree.
 */
export class RangeIndex<T extends HasRanges> {
  readonly #sorted: (KeyRange & { readonly owner: T })[] = [];
  /** For each root, the highest end key in its subtree. */
  readonly #lastEnds: EndKey[];

  constructor(owners: Iterable<T>) {
    for (const owner of owners) {
      for (const { startKey, endKey } of owner.ranges) this.#sorted.push({ startKey, endKey, owner });
    }
    this.#sorted.sort((a, b) => compareBytes(a.startKey, b.startKey));
    this.#lastEnds = this.#sorted.map(({ endKey }) => endKey);
    if (this.#sorted.length > 0) this.#build(0, this.#sorted.length);
  }

  /** The keys of all owners, in order and without overlaps. */
  union(): KeyRange[] {
    const union: { startKey: Uint8Array; endKey: EndKey }[] = [];
    for (const { startKey, endKey } of this.#sorted) {
      const last = union.at(-1);
      if (last === undefined || (last.endKey !== null && compareBytes(startKey, last.endKey) > 0)) {
        union.push({ startKey, endKey });
      } else last.endKey = later(last.endKey, endKey);
    }
    return union;
  }

  /** Calls `found` for each owner of the key `bytes[start .. start + length)`. */
  find(bytes: Uint8Array, start: number, length: number, found: (owner: T) => void): void {
    this.#find(0, this.#sorted.length, bytes, start, length, found);
  }

  #find(low: number, high: number, bytes: Uint8Array, start: number, length: number, found: (owner: T) => void): void {
    if (low === high) return;
    const root = (low + high) >>> 1;
    if (!isBeforeEnd(this.#lastEnds[root] ?? null, bytes, start, length)) return;
    this.#find(low, root, bytes, start, length, found);
    const { startKey, endKey, owner } = this.#sorted[root]!;
    if (compareRanges(bytes, start, length, startKey, 0, startKey.length) < 0) return;
    if (isBeforeEnd(endKey, bytes, start, length)) found(owner);
    this.#find(root + 1, high, bytes, start, length, found);
  }

  #build(low: number, high: number): EndKey {
    const root = (low + high) >>> 1;
    let end = this.#sorted[root]!.endKey;
    if (low < root) end = later(end, this.#build(low, root));
    if (root + 1 < high) end = later(end, this.#build(root + 1, high));
    this.#lastEnds[root] = end;
    return end;
  }
}

/** Returns the index of the first range that ends after the key. The ranges must be sorted and disjoint. */
export function firstRangeFrom(ranges: readonly KeyRange[], key: Uint8Array, start: number, length: number): number {
  let low = 0;
  let high = ranges.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isBeforeEnd(ranges[middle]!.endKey, key, start, length)) high = middle;
    else low = middle + 1;
  }
  return low;
}

/** The ranges are in order and without overlaps. */
export function isInRanges(ranges: readonly KeyRange[], key: Uint8Array, start: number, length: number): boolean {
  const startKey = ranges[firstRangeFrom(ranges, key, start, length)]?.startKey;
  return startKey !== undefined && compareRanges(key, start, length, startKey, 0, startKey.length) >= 0;
}

/** Whether each `inner` range lies within an `outer` range. The outer ranges must be sorted and disjoint. */
export function coversRanges(outer: readonly KeyRange[], inner: readonly KeyRange[]): boolean {
  return inner.every(({ startKey, endKey }) => {
    const around = outer[firstRangeFrom(outer, startKey, 0, startKey.length)];
    if (around === undefined || compareBytes(around.startKey, startKey) > 0) return false;
    return around.endKey === null || (endKey !== null && compareBytes(endKey, around.endKey) <= 0);
  });
}

function isBeforeEnd(endKey: EndKey, key: Uint8Array, start: number, length: number): boolean {
  return endKey === null || compareRanges(key, start, length, endKey, 0, endKey.length) < 0;
}

function later(a: EndKey, b: EndKey): EndKey {
  if (a === null || b === null) return null;
  return compareBytes(a, b) < 0 ? b : a;
}
