// A memtable sorts its rows by partition first, but a range needs them by user key. A `RowOrder` (key-order.ts) lists
// the rows in that order, as a chain of *leaves*. A leaf is a sorted array of rows, and a row is an offset into the
// memtable's arena (layout.ts). This cursor walks that chain, so its position is a leaf and a *slot* in that leaf.
//
// Rows may be inserted between two moves, which shifts the slots. The cursor then finds its current row again.
//
// Every move returns true, which in a `Cursor` means that no block has to be loaded. `valid` tells whether the move has
// found a row.

import { assert } from '../../../base/assert.ts';
import { compareBytes, compareRanges } from '../../../base/bytes.ts';
import type { Revision } from '../../../base/times.ts';
import type { Cursor } from '../cursor.ts';
import { LATEST, SPACE_BYTES } from '../row-key.ts';
import { NO_LEAF, type RowOrder } from './key-order.ts';
import { ROW_HEADER_WORDS, WORD_BYTES } from './layout.ts';
import { recordWord, VersionChains } from './version-chains.ts';

/** Limits how many unneeded rows a range prefetches. */
const ROWS_AHEAD = 32;
const CACHE_LINE_WORDS = 16;
const NO_ROWS: readonly number[] = [];

/**
 * Iterates over the rows in [startKey, endKey). Its keys are user keys, without the prefix of a row key (row-key.ts).
 *
 * Each row yields one version: the newest at or below `at`. A row that has only newer versions yields its oldest, which
 * the reader ignores. If the cursor skipped such rows itself, one move could take an unbounded time.
 */
export class KeyOrderCursor implements Cursor {
  valid = false;
  readonly key: Uint8Array;
  keyStart = 0;
  keyLength = 0;
  revision: Revision = 0;
  readonly value: Uint8Array;
  valueStart = 0;
  valueLength = 0;
  /** What `#prefetch` has read. It is stored only so that the compiler keeps the reads. */
  prefetched = 0;

  readonly #order: RowOrder;
  readonly #words: Int32Array;
  readonly #chains: VersionChains;
  readonly #startKey: Uint8Array;
  readonly #endKey: Uint8Array | null;
  readonly #at: Revision;
  #row = 0;
  /** The position of `#row`, valid while the order has `#rowCount` rows. */
  #leaf: number = NO_LEAF;
  #rows: ArrayLike<number> = NO_ROWS;
  #slot = 0;
  #rowCount = 0;
  /** The slots between `#slot` and this one are known to be before the end key. */
  #checkedEnd = 0;

  constructor(order: RowOrder, startKey: Uint8Array, endKey: Uint8Array | null, at: Revision) {
    const { bytes, words } = order.arena;
    this.key = bytes;
    this.value = bytes;
    this.#order = order;
    this.#words = words;
    this.#chains = new VersionChains(words);
    this.#startKey = startKey;
    this.#endKey = endKey;
    this.#at = at;
  }

  seek(key: Uint8Array, revision: Revision): boolean {
    if (compareBytes(key, this.#startKey) < 0) return this.seekToFirst();
    this.#order.find(key);
    this.#adoptFoundPosition();
    this.#readAtPosition();
    return this.valid && this.revision > revision && this.#compareTo(key) === 0 ? this.next() : true;
  }

  seekBefore(key: Uint8Array, revision: Revision): boolean {
    if (this.#endKey !== null && compareBytes(key, this.#endKey) >= 0) return this.seekToLast();
    if (compareBytes(key, this.#startKey) < 0) return this.#invalidate();
    this.#order.find(key);
    this.#adoptFoundPosition();
    this.#readAtPosition();
    return this.valid && this.revision > revision && this.#compareTo(key) === 0 ? true : this.#readBeforePosition();
  }

  seekToFirst(): boolean {
    return this.seek(this.#startKey, LATEST);
  }

  seekToLast(): boolean {
    this.#order.find(this.#endKey);
    this.#adoptFoundPosition();
    return this.#readBeforePosition();
  }

  next(): boolean {
    this.#refreshPosition();
    if (++this.#slot < this.#checkedEnd) this.#readRow();
    else {
      this.#readAtPosition();
      if (this.valid) this.#prefetch();
    }
    return true;
  }

  previous(): boolean {
    this.#refreshPosition();
    return this.#readBeforePosition();
  }

  load(): Promise<void> {
    return Promise.resolve();
  }

  close(): void {
    this.#invalidate();
  }

  /** Copies the position that the order's last `find` or `findRow` has found. */
  #adoptFoundPosition(): void {
    const order = this.#order;
    this.#enterLeaf(order.leaf);
    this.#slot = order.slot;
    this.#rowCount = order.rowCount;
    this.#checkedEnd = 0;
  }

  /** Returns false for NO_LEAF. */
  #enterLeaf(leaf: number): boolean {
    this.#leaf = leaf;
    this.#rows = leaf === NO_LEAF ? NO_ROWS : this.#order.rowsOf(leaf);
    return leaf !== NO_LEAF;
  }

  /**
   * Prefetches the next rows, and compares only the last one with the end key. Rows and versions lie
   * all over the arena. In these short loops their cache misses overlap, instead of costing each
   * step two or three waits for memory.
   */
  #prefetch(): void {
    const words = this.#words;
    const rows = this.#rows;
    const end = Math.min(rows.length, this.#slot + ROWS_AHEAD);
    let read = 0;
    for (let slot = this.#slot + 1; slot < end; slot++) read ^= words[rows[slot]!]!;
    for (let slot = this.#slot + 1; slot < end; slot++) {
      const newest = words[rows[slot]!]!;
      read ^= words[newest]! ^ (words[newest + CACHE_LINE_WORDS] ?? 0) ^ (words[newest + 2 * CACHE_LINE_WORDS] ?? 0);
    }
    this.prefetched = read;
    this.#checkedEnd = this.#isBeforeEnd(rows[end - 1]!) ? end : 0;
  }

  /** Finds the row's position again if rows have been added to the order. */
  #refreshPosition(): void {
    assert(this.valid, 'moving a cursor without an entry');
    if (this.#rowCount === this.#order.rowCount) return;
    this.#order.findRow(this.#row);
    this.#adoptFoundPosition();
  }

  /** Reads the row at the position. At the end of a leaf, that is the first row of the next leaf. */
  #readAtPosition(): boolean {
    if (this.#leaf === NO_LEAF) return this.#invalidate();
    if (this.#slot === this.#rows.length) {
      const leaf = this.#order.nextLeaf(this.#leaf);
      if (leaf === NO_LEAF) return this.#invalidate();
      this.#enterLeaf(leaf);
      this.#slot = 0;
    }
    this.#readRow();
    this.valid = this.#isBeforeEnd(this.#row);
    return true;
  }

  #readBeforePosition(): boolean {
    this.#checkedEnd = 0;
    if (this.#slot === 0) {
      if (this.#leaf === NO_LEAF || !this.#enterLeaf(this.#order.previousLeaf(this.#leaf))) return this.#invalidate();
      this.#slot = this.#rows.length;
    }
    this.#slot--;
    this.#readRow();
    this.valid = this.#order.includes(this.#row) && this.#compareTo(this.#startKey) >= 0;
    return true;
  }

  /** Points the cursor's public fields at the row in the current slot. */
  #readRow(): void {
    const words = this.#words;
    const chains = this.#chains;
    const row = this.#rows[this.#slot]!;
    const version = chains.find(words[row]!, this.#at) || chains.oldest(row);
    this.#row = row;
    this.keyStart = userKeyStart(row);
    this.keyLength = words[row + 1]! - SPACE_BYTES;
    this.revision = chains.revision(version);
    this.valueStart = recordWord(words, version) * WORD_BYTES;
    this.valueLength = words[version + 2]!;
  }

  #isBeforeEnd(row: number): boolean {
    const end = this.#endKey;
    if (!this.#order.includes(row)) return false;
    if (end === null) return true;
    return compareRanges(this.key, userKeyStart(row), this.#words[row + 1]! - SPACE_BYTES, end, 0, end.length) < 0;
  }

  #compareTo(key: Uint8Array): number {
    return compareRanges(this.key, this.keyStart, this.keyLength, key, 0, key.length);
  }

  #invalidate(): boolean {
    this.valid = false;
    return true;
  }
}

function userKeyStart(row: number): number {
  return (row + ROW_HEADER_WORDS) * WORD_BYTES + SPACE_BYTES;
}
