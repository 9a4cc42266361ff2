import { MAX_USER_KEY_BYTES, readSpace, SPACE_BYTES } from '../row-key.ts';
import type { Arena } from './arena.ts';
import { ROW_HEADER_WORDS, WORD_BYTES, wordsFor } from './layout.ts';
import { recordWord } from './version-chains.ts';

const LEAF_ROWS = 256;
/** Skipping this many irrelevant entries costs about as much as inserting one row into the order. */
const ENTRIES_PER_PLACED_ROW = 32;
export const NO_LEAF = -1;

/** Handles of a memtable's rows in the order of their user keys, in leaves that are never empty. */
export interface RowOrder {
  readonly arena: Arena;
  /** When this number changes, the positions of rows may have changed. */
  readonly rowCount: number;
  /** Where the last search ended. The slot may be the one after the leaf's last row. NO_LEAF without any row. */
  readonly leaf: number;
  readonly slot: number;
  /** Sets `leaf` and `slot` to the position after all rows that sort before the user key. Null is the end. */
  find(key: Uint8Array | null): void;
  /** The same for the key of a row. */
  findRow(row: number): void;
  /** Valid until `rowCount` changes. */
  rowsOf(leaf: number): ArrayLike<number>;
  nextLeaf(leaf: number): number;
  previousLeaf(leaf: number): number;
  /** False for the rows of other spaces, which the leaves may have before and after the rows of the order. */
  includes(row: number): boolean;
}

/**
 * The rows of some spaces of a memtable in the order of their user keys, so that a scan needs one
 * search instead of one for each space.
 *
 * Writes do not keep it up to date. Entries lie in the arena in the order of their arrival, so
 * `catchUp` goes on where it stopped. A row's versions are read from its chain, and need no update.
 */
export class KeyOrder implements RowOrder {
  readonly arena: Arena;
  rowCount = 0;
  leaf: number = NO_LEAF;
  slot = 0;
  readonly #leaves: number[][] = [];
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

  find(key: Uint8Array | null): void {
    if (key === null) {
      this.leaf = this.previousLeaf(this.#leaves.length);
      this.slot = this.#leaves.at(-1)?.length ?? 0;
      return;
    }
    // No comparison with a row gets further than one byte after the longest key.
    this.arena.search.load(0, key, 0, Math.min(key.length, MAX_USER_KEY_BYTES + 1));
    this.#search();
  }

  findRow(row: number): void {
    this.arena.search.loadRow(this.arena.words, row);
    this.#search();
  }

  rowsOf(leaf: number): ArrayLike<number> {
    return this.#leaves[leaf]!;
  }

  nextLeaf(leaf: number): number {
    return leaf + 1 < this.#leaves.length ? leaf + 1 : NO_LEAF;
  }

  previousLeaf(leaf: number): number {
    return leaf > 0 ? leaf - 1 : NO_LEAF;
  }

  includes(): boolean {
    return true;
  }

  #search(): void {
    const { search, words } = this.arena;
    const leaves = this.#leaves;
    // The first leaf whose last row is not before the key, or else the last leaf.
    let low = 0;
    let high = leaves.length - 1;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const rows = leaves[middle]!;
      if (search.compare(words, rows[rows.length - 1]!, SPACE_BYTES) > 0) low = middle + 1;
      else high = middle;
    }
    this.leaf = leaves.length === 0 ? NO_LEAF : low;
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
    const leaf = this.leaf === NO_LEAF ? 0 : this.leaf;
    const rows = (this.#leaves[leaf] ??= []);
    for (let i = rows.push(row) - 1; i > this.slot; i--) rows[i] = rows[i - 1]!;
    rows[this.slot] = row;
    this.rowCount++;
    if (rows.length > this.#leafRows) {
      const half = rows.length >>> 1;
      this.#leaves.splice(leaf, 1, rows.slice(0, half), rows.slice(half));
    }
  }
}
