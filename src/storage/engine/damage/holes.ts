import { readReplicaId, REPLICA_ID_BYTES } from '../../lsm/row-key.js';
import type { TableIndex } from '../../lsm/table/table-index.js';
import type { OpenTable } from '../tree/table-store.js';

/** Adjacent blocks of a table that cannot be read: those in [start, end). */
export interface Hole {
  readonly start: number;
  readonly end: number;
}

/**
 * Whether a read of the replica may need a block of the hole. The replicas of the rows directly before and after the
 * hole count too, because a cursor finds the end of a replica by reading one row further.
 */
export function touchesReplica({ file, reader }: OpenTable, { start, end }: Hole, replicaId: number): boolean {
  const { index } = reader.meta;
  // A separator shares all bytes but its last with the previous row, so only a long separator names that row's replica.
  const before = start > 0 && index.separator(start).length <= REPLICA_ID_BYTES ? start - 1 : start;
  const lowest = new Uint8Array(REPLICA_ID_BYTES);
  lowest.set(index.separator(before).subarray(0, REPLICA_ID_BYTES));
  let after = end;
  while (after < index.count && index.separator(after).length < REPLICA_ID_BYTES) after++;
  const first = Math.max(readReplicaId(lowest, 0), readReplicaId(file.smallestRow, 0));
  const last = readReplicaId(after < index.count ? index.separator(after) : file.largestRow, 0);
  return replicaId >= first && replicaId <= last;
}

/** Whether each of the inner holes lies within an outer hole. */
export function coversHoles(outer: readonly Hole[], inner: readonly Hole[]): boolean {
  return inner.every((hole) => outer.some(({ start, end }) => start <= hole.start && hole.end <= end));
}

/** An index for each run of blocks between the holes, which must be in ascending order. */
export function intactRuns(index: TableIndex, holes: readonly Hole[]): TableIndex[] {
  const runs: TableIndex[] = [];
  let next = 0;
  for (const { start, end } of holes) {
    if (start > next) runs.push(index.slice(next, start));
    next = end;
  }
  if (next < index.count) runs.push(index.slice(next, index.count));
  return runs;
}
