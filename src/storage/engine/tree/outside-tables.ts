import { compareBytes } from '../../../base/bytes.js';
import { tablesOverlap, type TableFile } from '../../lsm/version/table-file.js';
import { findTable } from '../../lsm/version/version.js';
import type { DamageNote } from '../damage/read-errors.js';
import type { MergedTables } from '../jobs/compaction-slice.js';
import { shareTable } from '../shared-scan.js';
import type { OpenTable, TableStore } from './table-store.js';
import type { TreeView } from './version-set.js';

/** The tables of a level that overlap `table`. Below level 0 it searches, because a purge asks for each table. */
export function tablesAround({ version, levels }: TreeView, level: number, table: TableFile): OpenTable[] {
  const tables = levels[level]!;
  if (level === 0) return tables.filter(({ file }) => tablesOverlap(table, file));
  const first = findTable(version.levels[level]!, table.smallestRow, 0, table.smallestRow.length);
  let end = first;
  while (end < tables.length && tablesOverlap(table, tables[end]!.file)) end++;
  return tables.slice(first, end);
}

/** The other tables that may have rows of `inputs`, level by level. */
export function tablesOutside(view: TreeView, inputs: readonly TableFile[]): OpenTable[][] {
  const isOutside = ({ file }: OpenTable): boolean => inputs.every(({ fileNumber }) => fileNumber !== file.fileNumber);
  // In this order of the inputs, the tables of each sorted level are found in row order.
  const ordered = inputs.toSorted((a, b) => compareBytes(a.smallestRow, b.smallestRow));
  return view.levels.map((_, level) =>
    [...new Set(ordered.flatMap((input) => tablesAround(view, level, input)))].filter(isOutside),
  );
}

export function shareOutside(levels: readonly OpenTable[][], store: TableStore, note: DamageNote): MergedTables {
  const [level0, ...sorted] = levels.map((tables) =>
    tables.map((table) => shareTable(table, store.path(table.file.fileNumber), note)),
  );
  return { overlapping: level0!, sorted: sorted.filter((tables) => tables.length > 0) };
}
