import { assert, AssertionFailure } from '../../../base/assert.ts';
import { compareBytes, compareRanges } from '../../../base/bytes.ts';
import type { Revision } from '../../../base/times.ts';
import { REPLICA_ID_LIMIT } from '../row-key.ts';
import type { TableFile } from './table-file.ts';
import type { AddedTable, GroupState, RemovedTable, VersionEdit } from './version-edit.ts';

export const MAX_LEVELS = 7;

/**
 * One immutable state of the tree. Level 0 has flushed memtables, newest first, which may overlap.
 * In each deeper level the tables are in row order and no row is in two of them, because a
 * compaction always takes all versions of a row (rule versions-move-together). A read searches the
 * tables from the top, and the first version that it finds is the right one. A deeper table has only older versions of
 * a row, except that a repair may leave copies of newer versions there (engine/damage/patch-builder.ts).
 */
export interface Version {
  readonly levels: readonly (readonly TableFile[])[];
  /** For each level, the last row of its previous compaction. The next compaction starts after that row. */
  readonly pointers: readonly (Uint8Array | undefined)[];
  readonly nextFileNumber: number;
  readonly nextReplicaId: number;
  readonly clockBound: Revision;
  readonly historyFloor: Revision;
  readonly liveReplicas: ReadonlySet<number>;
  readonly groups: ReadonlyMap<number, GroupState>;
}

export const EMPTY_VERSION: Version = {
  levels: Array.from({ length: MAX_LEVELS }, () => []),
  pointers: Array.from({ length: MAX_LEVELS }, () => undefined),
  nextFileNumber: 1,
  nextReplicaId: 1,
  clockBound: 0,
  historyFloor: 0,
  liveReplicas: new Set(),
  groups: new Map(),
};

/** The state after `edit`. Throws an AssertionFailure when the edit contradicts the version. */
export function applyEdit(version: Version, edit: VersionEdit): Version {
  assert((edit.nextReplicaId ?? 0) <= REPLICA_ID_LIMIT, 'this data directory has used up its replica ids');
  return {
    levels: applyTables(version.levels, edit.added ?? [], edit.removed ?? []),
    pointers: applyPointers(version, edit),
    nextFileNumber: raised('next file number', version.nextFileNumber, edit.nextFileNumber),
    nextReplicaId: raised('next replica id', version.nextReplicaId, edit.nextReplicaId),
    clockBound: Math.max(version.clockBound, edit.clockBound ?? 0),
    historyFloor: raised('history floor', version.historyFloor, edit.historyFloor),
    liveReplicas: applyReplicas(version, edit),
    groups: applyGroups(version, edit),
  };
}

/** The live replicas that no group uses: the children of a split that has not finished. */
export function unusedReplicas({ liveReplicas, groups }: Version): number[] {
  const used = new Set(Array.from(groups.values(), ({ replicaId }) => replicaId));
  return [...liveReplicas].filter((replicaId) => !used.has(replicaId));
}

/** The edit from EMPTY_VERSION to `version`: the first record of a rewritten manifest. */
export function snapshotEdit(version: Version): VersionEdit {
  return {
    nextFileNumber: version.nextFileNumber,
    nextReplicaId: version.nextReplicaId,
    clockBound: version.clockBound,
    historyFloor: version.historyFloor,
    createdReplicas: [...version.liveReplicas],
    groups: [...version.groups.values()],
    added: version.levels.flatMap((tables, level) => tables.map((table) => ({ level, table }))),
    pointers: version.pointers.flatMap((row, level) => (row === undefined ? [] : [{ level, row }])),
  };
}

/**
 * Index of the first table of a sorted level whose last row is at or after the row key, or the
 * table count.
 */
export function findTable(
  tables: readonly Pick<TableFile, 'largestRow'>[],
  row: Uint8Array,
  start: number,
  length: number,
): number {
  let low = 0;
  let high = tables.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const largest = tables[middle]!.largestRow;
    if (compareRanges(largest, 0, largest.length, row, start, length) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Tables of a sorted level that hold rows in [smallest, largest], both inclusive. */
export function overlapping(
  tables: readonly TableFile[],
  smallest: Uint8Array,
  largest: Uint8Array,
): readonly TableFile[] {
  const first = findTable(tables, smallest, 0, smallest.length);
  let end = first;
  while (end < tables.length && compareBytes(tables[end]!.smallestRow, largest) <= 0) end++;
  return tables.slice(first, end);
}

function applyTables(
  levels: Version['levels'],
  added: readonly AddedTable[],
  removed: readonly RemovedTable[],
): Version['levels'] {
  if (added.length === 0 && removed.length === 0) return levels;
  return levels.map((tables, level) => {
    const gone = new Set(removed.filter((table) => table.level === level).map((table) => table.fileNumber));
    const fresh = added.filter((table) => table.level === level).map((entry) => entry.table);
    if (gone.size === 0 && fresh.length === 0) return tables;
    const kept = tables.filter((table) => !gone.delete(table.fileNumber));
    if (gone.size !== 0)
      throw new AssertionFailure(`edit removes tables ${[...gone].join()} that level ${level} does not hold`);
    return level === 0 ? newestFirst([...kept, ...fresh]) : inRowOrder([...kept, ...fresh], level);
  });
}

/**
 * Flushes get their file numbers in the order in which their memtables were filled, so a newer
 * table has a higher number.
 */
function newestFirst(tables: TableFile[]): TableFile[] {
  tables.sort((a, b) => b.fileNumber - a.fileNumber);
  for (let i = 1; i < tables.length; i++) {
    if (tables[i]!.fileNumber === tables[i - 1]!.fileNumber)
      throw new AssertionFailure(`table ${tables[i]!.fileNumber} is twice in level 0`);
  }
  return tables;
}

function inRowOrder(tables: TableFile[], level: number): TableFile[] {
  tables.sort((a, b) => compareBytes(a.smallestRow, b.smallestRow));
  for (let i = 1; i < tables.length; i++) {
    if (!(compareBytes(tables[i - 1]!.largestRow, tables[i]!.smallestRow) < 0))
      throw new AssertionFailure(
        `tables ${tables[i - 1]!.fileNumber} and ${tables[i]!.fileNumber} of level ${level} hold a row in common`,
      );
  }
  return tables;
}

function applyPointers(version: Version, edit: VersionEdit): Version['pointers'] {
  if (edit.pointers === undefined || edit.pointers.length === 0) return version.pointers;
  const pointers = [...version.pointers];
  for (const { level, row } of edit.pointers) pointers[level] = row;
  return pointers;
}

function raised(what: string, current: number, next: number | undefined): number {
  if (next === undefined) return current;
  if (!(next >= current)) throw new AssertionFailure(`${what} goes back from ${current} to ${next}`);
  return next;
}

function applyReplicas(version: Version, edit: VersionEdit): ReadonlySet<number> {
  const created = edit.createdReplicas ?? [];
  const dropped = edit.droppedReplicas ?? [];
  if (created.length === 0 && dropped.length === 0) return version.liveReplicas;
  const live = new Set(version.liveReplicas);
  for (const replicaId of created) {
    if (live.has(replicaId)) throw new AssertionFailure(`replica ${replicaId} is created twice`);
    live.add(replicaId);
  }
  for (const replicaId of dropped)
    if (!live.delete(replicaId)) throw new AssertionFailure(`replica ${replicaId} is dropped but not alive`);
  return live;
}

function applyGroups(version: Version, edit: VersionEdit): ReadonlyMap<number, GroupState> {
  const changed = edit.groups ?? [];
  const removed = edit.removedGroups ?? [];
  if (changed.length === 0 && removed.length === 0) return version.groups;
  const groups = new Map(version.groups);
  for (const state of changed) groups.set(state.groupId, state);
  for (const groupId of removed) groups.delete(groupId);
  return groups;
}
