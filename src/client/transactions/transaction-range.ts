// A range within a transaction shows the transaction's own writes, and the commit depends only on the part of the range
// that the function has seen. A function that takes the first free seat must not conflict with a booking of the last seat.

import { compareBytes, copyBytes } from '../../base/bytes.ts';
import { immediateSuccessor, type KeyRange } from '../../base/key-ranges.ts';
import type { RawEntry, RawRangeItem } from '../results.ts';

/** What a transaction has written to one key. */
export interface OwnWrite {
  readonly key: Uint8Array;
  /** Returns what a read finds after the write. */
  readonly apply: (stored: RawEntry | null) => RawEntry | null;
}

export class TransactionRange {
  /** How many stored keys the function has passed. */
  storedKeys = 0;
  /** How many stored keys have arrived. The function may not have seen the last of them. */
  fetchedKeys = 0;
  readonly #bounds: KeyRange;
  readonly #direction: 1 | -1;
  /** The next write in the direction of the range is the last element. */
  readonly #writes: OwnWrite[];
  #itemsLeft: number;
  #lastKey: Uint8Array | null = null;
  #isExhausted = false;
  #lastFetchedKey: Uint8Array | null = null;
  #isFetched = false;

  /** `writes` are those within the bounds. The bytes of the bounds must not change. */
  constructor(bounds: KeyRange, writes: readonly OwnWrite[], isReverse: boolean, limit: number) {
    this.#bounds = bounds;
    this.#direction = isReverse ? -1 : 1;
    this.#writes = writes.toSorted((a, b) => this.#direction * compareBytes(b.key, a.key));
    this.#itemsLeft = limit;
  }

  get isAtLimit(): boolean {
    return this.#itemsLeft === 0;
  }

  /** The number of stored keys that certainly reaches the limit, because each write may delete a key. */
  get maxStoredKeys(): number {
    return Math.min(this.#itemsLeft + this.#writes.length, Number.MAX_SAFE_INTEGER);
  }

  /** Null until the function has seen an item, or the end of the range. */
  get readPart(): KeyRange | null {
    return this.#isExhausted ? this.#bounds : this.#partUpTo(this.#lastKey);
  }

  /** The part that has the `fetchedKeys`. It encloses `readPart`. */
  get fetchedPart(): KeyRange | null {
    return this.#isFetched ? this.#bounds : this.#partUpTo(this.#lastFetchedKey);
  }

  /** The bound at which a new request continues the range. */
  get unfetchedBound(): { readonly startKey?: Uint8Array; readonly endKey?: Uint8Array } {
    const last = this.#lastFetchedKey;
    if (last === null) return {};
    return this.#direction === 1 ? { startKey: immediateSuccessor(last) } : { endKey: last };
  }

  #partUpTo(last: Uint8Array | null): KeyRange | null {
    const { startKey, endKey } = this.#bounds;
    if (last === null) return null;
    return this.#direction === 1 ? { startKey, endKey: immediateSuccessor(last) } : { startKey: last, endKey };
  }

  /** Takes the next stored item, or null at the end. Yields the items that the function sees up to there. */
  *upTo(stored: RawRangeItem | null): Generator<RawRangeItem, void, undefined> {
    if (stored === null) this.#isFetched = true;
    else {
      this.fetchedKeys++;
      this.#lastFetchedKey = copyBytes(stored.keyBytes);
    }
    for (let order = -1; order < 0 && !this.isAtLimit;) {
      order = this.#orderOfNextWrite(stored);
      if (order >= 0 && stored !== null) this.storedKeys++;
      const item = order > 0 ? stored : written(this.#writes.pop()!, order === 0 ? stored : null);
      if (order > 0 && stored === null) this.#isExhausted = true;
      if (item === null) continue;
      this.#itemsLeft--;
      // The function may change the bytes of its item.
      this.#lastKey = copyBytes(item.keyBytes);
      yield item;
    }
  }

  /** Negative if the next write comes before the stored item, and positive if there is no write. */
  #orderOfNextWrite(stored: RawRangeItem | null): number {
    const write = this.#writes.at(-1);
    if (write === undefined) return 1;
    return stored === null ? -1 : this.#direction * compareBytes(write.key, stored.keyBytes);
  }
}

function written({ key, apply }: OwnWrite, stored: RawEntry | null): RawRangeItem | null {
  const entry = apply(stored);
  return entry && { ...entry, keyBytes: copyBytes(key) };
}
