// The search for one row among the tables, from filters, indexes and cached blocks alone. The newest table comes
// first, so the first version that is found is the newest one (version.ts).
//
// Even with a cached block, a search waits for many misses of the processor's cache, and each depends on the one before:
// the filter, the index, the block's slot, its object, its arrays, its directory and its entry. `findTogether` takes each
// of these steps for several rows in one loop, so that their misses overlap.

import { compareRanges, NO_BYTES } from '../../base/bytes.ts';
import type { Revision } from '../../base/times.ts';
import { readSpace } from '../lsm/row-key.ts';
import type { Block } from '../lsm/table/block.ts';
import { firstCandidate } from '../lsm/table/block-directory.ts';
import { preloadFilter, rowHash } from '../lsm/table/bloom-filter.ts';
import { ABSENT, BLOCKED, FOUND, type FindResult, type TableReader } from '../lsm/table/table-reader.ts';
import { findTable } from '../lsm/version/version.ts';
import type { TreeView } from './tree/version-set.ts';

const CACHE_LINE_BYTES = 64;
/** So much of an entry is loaded early. The processor recognizes the copy of a longer entry, and reads ahead itself. */
const PRELOADED_BYTES = 4 * CACHE_LINE_BYTES;
/** What is loaded early is stored here, or the compiler would drop the loads. */
const preloaded = new Int32Array(1);

/** A search for the newest version of a row at or below a revision. The search allocates nothing. */
export class Lookup {
  /** The row key is `row[rowStart .. rowStart + rowLength)`. `hash` is that of the key without its space. */
  row: Uint8Array;
  rowStart: number;
  rowLength: number;
  hash: number;
  at: Revision;

  result: FindResult = ABSENT;
  /**
   * After FOUND: the record, which may be a tombstone or expired. Its bytes are valid at most until the next `await`
   * (rule blocks-in-use-stay-intact).
   */
  bytes: Uint8Array = NO_BYTES;
  start = 0;
  length = 0;
  revision: Revision = 0;

  view: TreeView | null = null;
  /** The table and the number of the block that are searched next, and that are missing after BLOCKED. */
  table: TableReader | null = null;
  block = -1;
  level = 0;
  #index = 0;

  constructor(row: Uint8Array, rowStart: number, rowLength: number, hash: number, at: Revision) {
    this.row = row;
    this.rowStart = rowStart;
    this.rowLength = rowLength;
    this.hash = hash;
    this.at = at;
  }

  /** Drops the record, which would keep its block or memtable in memory. */
  clear(): void {
    this.bytes = NO_BYTES;
  }

  setFound(bytes: Uint8Array, start: number, length: number, revision: Revision): void {
    this.result = FOUND;
    this.bytes = bytes;
    this.start = start;
    this.length = length;
    this.revision = revision;
  }

  /** Goes to the newest table whose range includes the row. `findBlock` comes next. */
  begin(view: TreeView): void {
    this.view = view;
    this.level = 0;
    this.#index = 0;
    this.table = this.#nextCovering();
  }

  /**
   * Goes to the first block that may have the row, in the current table or an older one. At the end, `table` is null.
   * The filters of `unfilteredLevel` are not asked.
   */
  findBlock(unfilteredLevel = -1): void {
    const { row, rowStart, rowLength, hash, at } = this;
    for (let { table } = this; table !== null; table = this.table = this.#nextCovering()) {
      if (this.level !== unfilteredLevel && !table.mayContainRow(row, rowStart, hash)) continue;
      this.block = table.meta.index.find(row, rowStart, rowLength, at);
      if (this.block >= 0) return;
    }
  }

  nextTable(): void {
    this.table = this.#nextCovering();
    this.findBlock();
  }

  /** Searches from the current block on. `held` is that block, if the caller has it. */
  find(held?: Block): FindResult {
    for (let table = this.table; table !== null; this.nextTable(), table = this.table, held = undefined) {
      const result = table.findFrom(this.block, this.row, this.rowStart, this.rowLength, this.at, held);
      if (result === ABSENT) continue;
      if (result === BLOCKED) this.block = table.blockedOn;
      else this.setFound(table.takeFoundBytes(), table.foundStart, table.foundLength, table.foundRevision);
      return (this.result = result);
    }
    return (this.result = ABSENT);
  }

  /** A second search that continues from the same position, with its own copy of the row key. */
  copy(): Lookup {
    const row = new Uint8Array(this.rowLength);
    for (let i = 0; i < row.length; i++) row[i] = this.row[this.rowStart + i]!;
    const copy = new Lookup(row, 0, row.length, this.hash, this.at);
    copy.view = this.view;
    copy.table = this.table;
    copy.block = this.block;
    copy.level = this.level;
    copy.#index = this.#index;
    return copy;
  }

  /** The next table whose rows and revisions include those of the search. A sorted level has at most one. */
  #nextCovering(): TableReader | null {
    const { row, rowStart, rowLength, at } = this;
    const { levels, version } = this.view!;
    const newest = levels[0]!;
    while (this.#index < newest.length) {
      const { file, reader } = newest[this.#index++]!;
      if (file.smallestRevision <= at && reader.coversRow(row, rowStart, rowLength)) return reader;
    }
    while (++this.level < levels.length) {
      const files = version.levels[this.level]!;
      if (files.length === 0) continue;
      const index = findTable(files, row, rowStart, rowLength);
      if (index === files.length || files[index]!.smallestRevision > at) continue;
      const { smallestRow } = files[index]!;
      if (compareRanges(smallestRow, 0, smallestRow.length, row, rowStart, rowLength) > 0) continue;
      return levels[this.level]![index]!.reader;
    }
    return null;
  }
}

/**
 * Does what `findBlock` and `find` do for each of these searches, which have just begun. Their rows are expected to
 * exist, so the filters of the last level would rule nothing out.
 */
export function findTogether(view: TreeView, lookups: readonly Lookup[]): void {
  const lastLevel = Math.max(
    1,
    view.levels.findLastIndex((tables) => tables.length > 0),
  );
  let loaded = 0;
  for (const { table, level, row, rowStart, hash } of lookups) {
    if (level < lastLevel && table) loaded ^= preloadFilter(table.meta.filter, rowHash(hash, readSpace(row, rowStart)));
  }
  for (const lookup of lookups) lookup.findBlock(lastLevel);
  const blocks = lookups.map(({ table, block }) => table?.source.getCached(table, block, 'point'));
  for (const block of blocks) if (block !== undefined) loaded ^= block.bytes.length ^ (block.directory?.length ?? 0);
  for (const block of blocks) {
    const words = block?.directory;
    if (words) loaded ^= words[0]! ^ words[words.length >> 1]! ^ words[words.length - 1]!;
  }
  const entries = lookups.map(({ row, rowStart, rowLength }, i) => {
    const words = blocks[i]?.directory;
    return words ? Math.max(0, firstCandidate(words, row, rowStart, rowLength)) : 0;
  });
  for (let i = 0; i < lookups.length; i++) {
    const bytes = blocks[i]?.bytes ?? NO_BYTES;
    const last = Math.min(entries[i]! + PRELOADED_BYTES, bytes.length - 1);
    for (let at = entries[i]!; at <= last; at += CACHE_LINE_BYTES) loaded ^= bytes[at]!;
  }
  preloaded[0] = loaded;
  for (let i = 0; i < lookups.length; i++) {
    const lookup = lookups[i]!;
    if (lookup.table !== null && blocks[i] === undefined) lookup.result = BLOCKED;
    else lookup.find(blocks[i]);
  }
}
