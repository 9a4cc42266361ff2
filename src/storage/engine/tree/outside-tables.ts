// A purge (purge.ts) rewrites a table without merging it with the rest of the tree. Whether it may drop a version still
// depends on other tables: they may hold a newer version of the row, or an older version that a tombstone must keep
// hiding. This file finds these *outside tables*, which overlap the purge's inputs but are not rewritten.

import { compareBytes } from '../../../base/bytes.ts';
import { tablesOverlap, type TableFile } from '../../lsm/version/table-file.ts';
import { findTable } from '../../lsm/version/version.ts';
import type { DamageNote } from '../damage/read-errors.ts';
import type { MergedTables } from '../jobs/compaction-slice.ts';
import { shareTable } from '../shared-scan.ts';
import type { OpenTable, TableStore } from './table-store.ts';
import type { TreeView } from './version-set.ts';

/**
 * Returns the tables of a level that overlap `table`. Sorted levels use a binary search, because a purge calls this
 * function for every table of the tree.
 */
export function overlappingTables({ version, levels }: TreeView, level: number, table: TableFile): OpenTable[] {
  const tables = levels[level]!;
  if (level === 0) return tables.filter(({ file }) => tablesOverlap(table, file));
  const first = findTable(version.levels[level]!, table.smallestRow, 0, table.smallestRow.length);
  let end = first;
  while (end < tables.length && tablesOverlap(table, tables[end]!.file)) end++;
  return tables.slice(first, end);
}

/** Returns, for each level, the tables that overlap an input and are not inputs themselves. */
export function tablesOutside(view: TreeView, inputs: readonly TableFile[]): OpenTable[][] {
  const isOutside = ({ file }: OpenTable): boolean => inputs.every(({ fileNumber }) => fileNumber !== file.fileNumber);
  // Sorting the inputs keeps the result for each sorted level in row order.
  const ordered = inputs.toSorted((a, b) => compareBytes(a.smallestRow, b.smallestRow));
  return view.levels.map((_, level) =>
    [...new Set(ordered.flatMap((input) => overlappingTables(view, level, input)))].filter(isOutside),
  );
}

/** Describes the result of `tablesOutside` in the form that a worker thread can read. */
export function shareOutside(levels: readonly OpenTable[][], store: TableStore, note: DamageNote): MergedTables {
  const [level0, ...sorted] = levels.map((tables) =>
    tables.map((table) => shareTable(table, store.path(table.file.fileNumber), note)),
  );
  return { overlapping: level0!, sorted: sorted.filter((tables) => tables.length > 0) };
}
