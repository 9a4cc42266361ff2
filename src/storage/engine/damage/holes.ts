import { compareBytes } from '../../../base/bytes.ts';
import { LATEST, readReplicaId, REPLICA_ID_BYTES, rowOfReplica } from '../../lsm/row-key.ts';
import type { TableIndex } from '../../lsm/table/table-index.ts';
import type { OpenTable } from '../tree/table-store.ts';

/** Keys before and after all namespaces of a replica. */
const FIRST_KEY = Uint8Array.of(0);
const END_KEY = Uint8Array.of(255);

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

/** Extends each hole over the following blocks that continue its last row, so that the hole ends between two rows. */
export function widenToRows(index: TableIndex, holes: readonly Hole[]): Hole[] {
  const { revisions } = index.arrays.separators;
  const widened: Hole[] = [];
  for (const hole of holes) {
    const start = hole.start <= (widened.at(-1)?.end ?? -1) ? widened.pop()!.start : hole.start;
    let { end } = hole;
    while (end < index.count && revisions[end] !== LATEST) end++;
    widened.push({ start, end });
  }
  return widened;
}

/** Row keys without the replica id, in [startKey, endKey). */
export interface KeyRange {
  readonly startKey: Uint8Array;
  readonly endKey: Uint8Array;
}

/** The rows of the replica that a hole may contain, or null. The hole must end between two rows. */
export function keyRangeOf({ file, reader }: OpenTable, { start, end }: Hole, replicaId: number): KeyRange | null {
  const { index } = reader.meta;
  const lower = start === 0 ? file.smallestRow : index.separator(start);
  const upper = end === index.count ? Buffer.concat([file.largestRow, Uint8Array.of(0)]) : index.separator(end);
  const [startKey, endKey] = [clampToReplica(lower, replicaId), clampToReplica(upper, replicaId)];
  return compareBytes(startKey, endKey) < 0 ? { startKey, endKey } : null;
}

function clampToReplica(bound: Uint8Array, replicaId: number): Uint8Array {
  const first = rowOfReplica(replicaId, FIRST_KEY);
  if (compareBytes(bound, first) <= 0) return FIRST_KEY;
  return compareBytes(bound, rowOfReplica(replicaId, END_KEY)) < 0 ? bound.subarray(REPLICA_ID_BYTES) : END_KEY;
}
