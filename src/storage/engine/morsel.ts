// A long scan goes to workers in morsels: ranges of keys that each take some milliseconds. The end of
// a morsel follows from the indexes of the tables and from the memtables, without reading a block. So
// the next morsel can begin before this one is read, and several workers share one scan.

import { compareBytes, copyBytes } from '../../base/bytes.ts';
import { immediateSuccessor } from '../../base/key-ranges.ts';
import type { Memtable } from '../lsm/memtable/memtable.ts';
import { RowLister, type RowList } from '../lsm/memtable/row-list.ts';
import { LATEST, makeRowKey, readSpace, SPACE_BYTES, writeSpace } from '../lsm/row-key.ts';
import { RangePrefix } from '../lsm/table/key-prefixes.ts';
import type { TableReader } from '../lsm/table/table-reader.ts';
import { mayHaveRows, type RowBounds, type ScanRange } from './range-cursors.ts';
import type { OpenTable } from './tree/table-store.ts';

export interface SelectedMorsel {
  /** Starts where the requested range starts, but may end earlier. */
  readonly range: ScanRange;
  readonly memtables: readonly RowList[];
  readonly levels: readonly (readonly OpenTable[])[];
}

/** The minimum size of a morsel, because each morsel rereads the block at its start. */
const MIN_BLOCKS = 3;
/** The main thread lists this many rows of a memtable in one or two milliseconds. */
const MAX_LISTED_ROWS = 16_384;

/**
 * The first morsel of a range, and the sources that contain its rows. Each table and memtable contributes at most its
 * share of `maxBytes` per space. The memtables are ordered newest first.
 */
export function firstMorsel(
  memtables: readonly Memtable[],
  levels: readonly (readonly OpenTable[])[],
  range: ScanRange,
  maxBytes: number,
): SelectedMorsel {
  const { startKey, endKey, at } = range;
  if (endKey !== null && compareBytes(startKey, endKey) >= 0) return { range, memtables: [], levels: [] };
  const spaces = range.spaces.toSorted((a, b) => a - b);
  const bytesEach = maxBytes / spaces.length;
  const bounds = new MorselBounds(startKey, endKey);
  for (const table of levels.flat()) {
    const { index, properties } = table.reader.meta;
    const blocks = Math.max(MIN_BLOCKS, Math.ceil((bytesEach * index.count) / properties.rawBytes));
    for (const space of spacesIn(table, spaces)) {
      if (!mayHaveRows(table, bounds.in(space))) continue;
      const block = index.find(bounds.lower, 0, bounds.lower.length, LATEST) + blocks;
      if (block < index.count) bounds.endAt(index.separator(block));
    }
  }
  for (const level of levels.slice(1)) endAfterSmallTables(level, spaces, bounds, bytesEach);
  const rowsEach = Math.ceil(MAX_LISTED_ROWS / spaces.length);
  const lists = memtables.map((memtable) => {
    const lister = new RowLister(memtable);
    for (const space of spaces) {
      bounds.in(space);
      const left = lister.add(bounds.lower, bounds.upper, at, bytesEach, rowsEach);
      if (left !== null) bounds.endAt(left);
    }
    return lister.finish();
  });
  const isNeeded = (table: OpenTable): boolean =>
    spacesIn(table, spaces).some((space) => mayHaveRows(table, bounds.in(space)));
  return {
    range: { ...range, endKey: bounds.endKey },
    memtables: lists.filter(({ handles }) => handles.length > 0),
    levels: levels.map((level) => level.filter(isNeeded)),
  };
}

/** A table that is smaller than its share ends no morsel, so the tables of a level after the start are added up. */
function endAfterSmallTables(
  level: readonly OpenTable[],
  spaces: number[],
  bounds: MorselBounds,
  maxBytes: number,
): void {
  const bytesBySpace = new Map(spaces.map((space) => [space, 0]));
  for (const { file, reader } of level) {
    const space = readSpace(file.smallestRow, 0);
    const bytes = bytesBySpace.get(space);
    if (bytes === undefined || compareBytes(file.smallestRow, bounds.in(space).lower) <= 0) continue;
    if (bytes > maxBytes) bounds.endAt(file.smallestRow);
    bytesBySpace.set(space, bytes + reader.meta.properties.rawBytes);
  }
}

/** The numbers of the blocks of a table that may have rows of the range. */
export function blocksOf(table: OpenTable, { spaces, startKey, endKey }: ScanRange): number[] {
  const bounds = new MorselBounds(startKey, endKey);
  const blocks: number[] = [];
  for (const space of spacesIn(table, spaces)) {
    if (!mayHaveRows(table, bounds.in(space))) continue;
    const { first, last } = blockSpan(table.reader, bounds.lower, bounds.upper);
    for (let block = first; block <= last; block++) blocks.push(block);
  }
  return blocks;
}

/** The first and the last block that may have rows in [lower, upper). */
export function blockSpan(table: TableReader, lower: Uint8Array, upper: Uint8Array): { first: number; last: number } {
  const { index } = table.meta;
  const first = Math.max(0, index.find(lower, 0, lower.length, LATEST));
  return { first, last: index.find(upper, 0, upper.length, LATEST) };
}

function spacesIn({ file }: OpenTable, spaces: readonly number[]): number[] {
  const first = readSpace(file.smallestRow, 0);
  const last = readSpace(file.largestRow, 0);
  return spaces.filter((space) => space >= first && space <= last);
}

/** The row key bounds of a morsel, for one space at a time. The end key shrinks as sources are examined. */
class MorselBounds implements RowBounds {
  readonly prefix: RangePrefix | null;
  readonly lower: Uint8Array;
  upper: Uint8Array;
  endKey: Uint8Array | null;

  constructor(startKey: Uint8Array, endKey: Uint8Array | null) {
    this.prefix = RangePrefix.of(startKey, endKey);
    this.lower = makeRowKey(0, startKey);
    this.upper = makeRowKey(0, endKey ?? new Uint8Array(0));
    this.endKey = endKey;
  }

  in(space: number): this {
    writeSpace(this.lower, 0, space);
    writeSpace(this.upper, 0, this.endKey === null ? space + 1 : space);
    return this;
  }

  /** Ends the morsel at this row, if it is within the bounds. The first key always stays in it. */
  endAt(rowKey: Uint8Array): void {
    if (compareBytes(rowKey, this.upper) >= 0) return;
    this.upper = compareBytes(rowKey, this.lower) > 0 ? copyBytes(rowKey) : immediateSuccessor(this.lower);
    this.endKey = copyBytes(this.upper.subarray(SPACE_BYTES));
  }
}
