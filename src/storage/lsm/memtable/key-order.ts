import { MAX_USER_KEY_BYTES, readSpace, SPACE_BYTES } from '../row-key.js';
import type { Arena } from './arena.js';
import { ROW_HEADER_WORDS, WORD_BYTES, wordsFor } from './layout.js';
import { recordWord } from './version-chains.js';

const LEAF_ROWS = 256;
/** Skipping this many irrelevant entries costs about as much as inserting one row into the order. */
const ENTRIES_PER_PLACED_ROW = 32;

/**
 * The rows of some spaces of a memtable in the order of their user keys, so that a scan needs one
 * search instead of one for each space.
 *
 * Writes do not keep it up to date. Entries lie in the arena in the order of their arrival, so
 * `catchUp` goes on where it stopped. A row's versions are read from its chain, and need no update.
 */
export class KeyOrder {
  readonly arena: Arena;
  /** Handles of rows. No leaf is empty. */
  readonly leaves: number[][] = [];
  /** The number of rows in the order. When it changes, the positions of rows may have changed. */
  rowCount = 0;
  /** Where the last `find` ended. The slot may be the one after the leaf's last row. */
  leaf = 0;
  slot = 0;
  readonly #spaces: ReadonlySet<number>;
  readonly #leafRows: number;
  /** The first entry that `catchUp` has not looked at. */
  #nextEntry: number;
  #rowsSeen = 0;
  #versionsSeen = 0;

  constructor(arena: Arena, spaces: readonly number[], leafRows: number = LEAF_ROWS) {
    this.arena = arena;
    this.#spaces = new Set(spaces);
    this.#leafRows = leafRows;
    this.#nextEntry = arena.start;
  }

  /** The most work that `catchUp` needs for a memtable with these counts. 0: no row is missing. */
  backlog(rowCount: number, versionCount: number): number {
    if (rowCount === this.#rowsSeen) return 0;
    return rowCount - this.#rowsSeen + (versionCount - this.#versionsSeen) / ENTRIES_PER_PLACED_ROW;
  }

  /** Inserts new rows until about `maxWork` is done, and returns the work done. Inserting a row counts as 1. */
  catchUp(maxWork: number): number {
    const { words, bytes, entryTail } = this.arena;
    let work = 0;
    while (this.#nextEntry < entryTail && work < maxWork) {
      let version = this.#nextEntry;
      // Tell rows from later versions by their second word: a positive key length, or a value with HAS_OLDER set.
      if (words[version + 1]! > 0) {
        const row = version;
        version += ROW_HEADER_WORDS + wordsFor(words[row + 1]!);
        this.#rowsSeen++;
        if (this.#spaces.has(readSpace(bytes, (row + ROW_HEADER_WORDS) * WORD_BYTES))) {
          this.#insert(row);
          work++;
        }
      }
      this.#nextEntry = recordWord(words, version) + wordsFor(words[version + 2]!);
      this.#versionsSeen++;
      work += 1 / ENTRIES_PER_PLACED_ROW;
    }
    return work;
  }

  /** Sets `leaf` and `slot` to the position after all rows that sort before the user key. */
  find(key: Uint8Array): void {
    // No comparison with a row gets further than one byte after the longest key.
    this.arena.search.load(0, key, 0, Math.min(key.length, MAX_USER_KEY_BYTES + 1));
    this.#search();
  }

  /** The same for the key of a row. */
  findRow(row: number): void {
    this.arena.search.loadRow(this.arena.words, row);
    this.#search();
  }

  #search(): void {
    const { search, words } = this.arena;
    const { leaves } = this;
    // The first leaf whose last row is not before the key, or else the last leaf.
    let low = 0;
    let high = leaves.length - 1;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const rows = leaves[middle]!;
      if (search.compare(words, rows[rows.length - 1]!, SPACE_BYTES) > 0) low = middle + 1;
      else high = middle;
    }
    this.leaf = low;
    const rows = leaves[low] ?? [];
    low = 0;
    high = rows.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (search.compare(words, rows[middle]!, SPACE_BYTES) > 0) low = middle + 1;
      else high = middle;
    }
    this.slot = low;
  }

  #insert(row: number): void {
    this.findRow(row);
    const rows = (this.leaves[this.leaf] ??= []);
    for (let i = rows.push(row) - 1; i > this.slot; i--) rows[i] = rows[i - 1]!;
    rows[this.slot] = row;
    this.rowCount++;
    if (rows.length > this.#leafRows) {
      const half = rows.length >>> 1;
      this.leaves.splice(this.leaf, 1, rows.slice(0, half), rows.slice(half));
    }
  }
}
