import { tablesOverlap, type TableFile } from '../../lsm/version/table-file.js';
import type { DamageNote } from '../damage/read-errors.js';
import type { MergedTables } from '../jobs/compaction-slice.js';
import { shareTable } from '../shared-scan.js';
import type { OpenTable, TableStore } from './table-store.js';
import type { TreeView } from './version-set.js';

/** The other tables that may have rows of `inputs`, level by level. */
export function tablesOutside({ levels }: TreeView, inputs: readonly TableFile[]): OpenTable[][] {
  const isOutside = ({ file }: OpenTable): boolean =>
    inputs.every(({ fileNumber }) => fileNumber !== file.fileNumber) &&
    inputs.some((input) => tablesOverlap(input, file));
  return levels.map((tables) => tables.filter(isOutside));
}

export function shareOutside(levels: readonly OpenTable[][], store: TableStore, note: DamageNote): MergedTables {
  const [level0, ...sorted] = levels.map((tables) =>
    tables.map((table) => shareTable(table, store.path(table.file.fileNumber), note)),
  );
  return { overlapping: level0!, sorted: sorted.filter((tables) => tables.length > 0) };
}
