import { compareBytes } from '../../../base/bytes.ts';
import { LATEST, replicaStart } from '../../lsm/row-key.ts';
import type { TableIndex } from '../../lsm/table/table-index.ts';
import type { OpenTable } from '../tree/table-store.ts';
import type { TreeView } from '../tree/version-set.ts';

/** The tables of each level that may have rows of the replica after the row `after`. */
export function tablesOfReplica(
  { levels }: TreeView,
  replicaId: number,
  after: Uint8Array = replicaStart(replicaId),
): OpenTable[][] {
  const end = replicaStart(replicaId + 1);
  return levels.map((tables) =>
    tables.filter(({ file }) => compareBytes(file.largestRow, after) > 0 && compareBytes(file.smallestRow, end) < 0),
  );
}

/** The first and the last block that may have rows between two row keys. */
export function blocksBetween(index: TableIndex, start: Uint8Array, end: Uint8Array): [number, number] {
  return [Math.max(0, index.find(start, 0, start.length, LATEST)), index.find(end, 0, end.length, LATEST)];
}

/** The size of the blocks that have rows of the replica after the row `after`. */
export function replicaBytes(view: TreeView, replicaId: number, after: Uint8Array = replicaStart(replicaId)): number {
  const end = replicaStart(replicaId + 1);
  let bytes = 0;
  for (const { reader } of tablesOfReplica(view, replicaId, after).flat()) {
    const { index } = reader.meta;
    const [first, last] = blocksBetween(index, after, end);
    const { offsets } = index.arrays;
    bytes += (offsets[last + 1] ?? 0) - (offsets[first] ?? 0);
  }
  return bytes;
}
