import { compareBytes } from '../../base/bytes.ts';
import type { Memtable } from '../lsm/memtable/memtable.ts';
import { LATEST, makeRowKey } from '../lsm/row-key.ts';
import { DEFAULT_ENGINE_TABLE_OPTIONS } from './engine-options.ts';
import type { ScanRange } from './range-cursors.ts';
import type { OpenTable } from './tree/table-store.ts';

const MIN_ROW_BYTES = 16;

/** Counts the rows in memtables and the blocks in tables, without I/O. Deleted rows and old versions count too. */
export function estimateRows(
  memtables: readonly Memtable[],
  tables: readonly OpenTable[],
  { spaces, startKey, endKey }: Omit<ScanRange, 'at'>,
  rowBytes: number | undefined,
): number {
  const blockBytes = DEFAULT_ENGINE_TABLE_OPTIONS.blockSizeBytes!;
  let rows = 0;
  for (const space of spaces) {
    const lower = makeRowKey(space, startKey);
    const upper = endKey === null ? makeRowKey(space + 1, new Uint8Array(0)) : makeRowKey(space, endKey);
    if (compareBytes(lower, upper) >= 0) return 0;
    for (const memtable of memtables) rows += rowsBetween(memtable, lower, upper);
    for (const { file, reader } of tables) {
      if (compareBytes(file.largestRow, lower) < 0 || compareBytes(file.smallestRow, upper) >= 0) continue;
      const { index, properties } = reader.meta;
      const rowsPerBlock =
        rowBytes === undefined
          ? properties.rowCount / index.count
          : Math.ceil(blockBytes / Math.max(MIN_ROW_BYTES, rowBytes));
      rows += rowsPerBlock * (index.find(upper, 0, upper.length, LATEST) - index.find(lower, 0, lower.length, LATEST));
    }
  }
  return rows;
}

function rowsBetween({ tree, arena }: Memtable, lower: Uint8Array, upper: Uint8Array): number {
  arena.search.loadRowKey(upper);
  tree.seek();
  const { leaf: lastLeaf, slot: lastSlot } = tree;
  arena.search.loadRowKey(lower);
  tree.seek();
  let rows = lastSlot - tree.slot;
  for (let { leaf } = tree; leaf !== lastLeaf; leaf = tree.nextLeaf(leaf)) rows += tree.count(leaf);
  return rows;
}
