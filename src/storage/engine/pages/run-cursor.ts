import { compareBytes, compareRanges } from '../../../base/bytes.ts';
import { keyHead } from '../../lsm/key-head.ts';
import { LATEST, MAX_ROW_KEY_BYTES, readSpace, SPACE_BYTES } from '../../lsm/row-key.ts';
import { BlockCursor } from '../../lsm/table/block-cursor.ts';
import type { RangePrefix } from '../../lsm/table/key-prefixes.ts';
import { findTable } from '../../lsm/version/version.ts';
import type { AttachedTable, PageBlocks } from './page-blocks.ts';

/**
 * Walks in one direction through the rows of one space in a sorted run: a level, or a table of level 0.
 *
 * Before each further block, the cursor stops at a *boundary*: a key from the index that no row of the block precedes.
 * The block is therefore read only if the page reaches that key. A move returns false at the end of the space.
 */
export class RunCursor {
  /** The user key of the entry or boundary. */
  key: Uint8Array = new Uint8Array(0);
  keyStart = 0;
  keyLength = 0;
  isAtBoundary = false;
  /** The current entry, unless the cursor is at a boundary. */
  readonly entry: BlockCursor = new BlockCursor();
  /** Of two runs of a space, the newer run has the lower rank. */
  readonly rank: number;
  readonly #blocks: PageBlocks;
  #tables: readonly AttachedTable[] = [];
  #space = 0;
  #isForward = true;
  /** The row key of the seek. Only its user key is used afterwards. */
  #origin: Uint8Array = new Uint8Array(0);
  /** Grows with the key's distance from the origin, so that most comparisons need no keys (offset-value coding). */
  #distance = 0;
  #table = 0;
  #block = 0;

  constructor(blocks: PageBlocks, rank: number) {
    this.#blocks = blocks;
    this.rank = rank;
  }

  /** Moves forward to the rows from `row` on, or backward to the rows before `row`. */
  seek(
    tables: readonly AttachedTable[],
    space: number,
    row: Uint8Array,
    isForward: boolean,
    prefix: RangePrefix | null,
  ): boolean {
    this.#tables = tables;
    this.#space = space;
    this.#origin = row;
    this.#isForward = isForward;
    this.#table = findTable(tables, row, 0, row.length);
    const table = tables[this.#table];
    if (table === undefined || compareBytes(row, table.smallestRow) <= 0) {
      return this.#stopAtTable(isForward ? this.#table : this.#table - 1);
    }
    // The table has rows on both sides of `row`. Without the prefix, it therefore extends beyond the range.
    if (prefix?.mayBeIn(table, space) === false) return false;
    const { entry } = this;
    this.#block = table.index.find(row, 0, row.length, LATEST);
    // A block whose separator equals `row` has no earlier row, and that separator may belong to the next space.
    if (!isForward && table.index.startsWithRow(this.#block, row, 0, row.length)) this.#block--;
    entry.reset(this.#blocks.read(table, this.#block));
    if (isForward) entry.seek(row, 0, row.length, LATEST);
    else entry.seekBefore(row, 0, row.length, LATEST);
    return entry.valid ? this.#stopAtEntry() : this.#leaveBlock();
  }

  step(): boolean {
    const { entry } = this;
    if (this.isAtBoundary) {
      entry.reset(this.#blocks.read(this.#tables[this.#table]!, this.#block));
      if (this.#isForward) entry.seekToFirst();
      else entry.seekToLast();
    } else if (!(this.#isForward ? entry.next() : entry.previous())) return this.#leaveBlock();
    return this.#stopAtEntry();
  }

  /** Whether a merge in the cursor's direction takes this cursor before `other`. */
  precedes(other: RunCursor): boolean {
    if (this.#distance !== other.#distance) return this.#distance < other.#distance;
    const order = compareRanges(this.key, this.keyStart, this.keyLength, other.key, other.keyStart, other.keyLength);
    return order === 0 ? this.rank < other.rank : order < 0 === this.#isForward;
  }

  #leaveBlock(): boolean {
    const { index } = this.#tables[this.#table]!;
    const step = this.#isForward ? 1 : -1;
    this.#block += step;
    if (this.#block < 0 || this.#block === index.count) return this.#stopAtTable(this.#table + step);
    const separator = index.separator(this.#isForward ? this.#block : this.#block + 1);
    return this.#stopAt(separator, 0, separator.length, true);
  }

  #stopAtTable(position: number): boolean {
    const table = this.#tables[position];
    if (table === undefined) return false;
    this.#table = position;
    this.#block = this.#isForward ? 0 : table.index.count - 1;
    const row = this.#isForward ? table.smallestRow : table.largestRow;
    return this.#stopAt(row, 0, row.length, true);
  }

  #stopAtEntry(): boolean {
    const { key, keyStart, keyLength } = this.entry;
    return this.#stopAt(key, keyStart, keyLength, false);
  }

  #stopAt(row: Uint8Array, start: number, length: number, isBoundary: boolean): boolean {
    this.key = row;
    this.keyStart = start + SPACE_BYTES;
    this.keyLength = length - SPACE_BYTES;
    this.isAtBoundary = isBoundary;
    const origin = this.#origin;
    const most = Math.min(length, origin.length);
    let shared = SPACE_BYTES;
    while (shared < most && row[start + shared] === origin[shared]) shared++;
    const head = keyHead(row, start + shared, start + length);
    this.#distance = (MAX_ROW_KEY_BYTES - shared) * 2 ** 32 + (this.#isForward ? head : ~head);
    // A separator between two spaces may be shorter than a space.
    return length >= SPACE_BYTES && readSpace(row, start) === this.#space;
  }
}
