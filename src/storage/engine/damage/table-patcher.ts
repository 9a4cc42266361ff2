// A hole has lost a few versions, which the other replicas still have. This file fetches the key range of each hole
// into temporary tables, the *patch*. One compaction then merges the patch with the intact blocks of the damaged table,
// and its manifest edit is the only commit point. After a crash before that edit, the next start removes the patch.
//
// The replica applies entries all the while. The patch has only versions that this node has flushed, so the memtables
// and the log know nothing of it.

import { CairnError } from '../../../base/errors.ts';
import type { Revision } from '../../../base/times.ts';
import type { Clock } from '../../../ports/clock.ts';
import { Slice } from '../../../ports/slice.ts';
import type { Cursor } from '../../lsm/cursor.ts';
import { MergingCursor } from '../../lsm/cursors/merging-cursor.ts';
import { LATEST, rowOfReplica } from '../../lsm/row-key.ts';
import type { GroupState } from '../../lsm/version/version-edit.ts';
import { unusedReplicas } from '../../lsm/version/version.ts';
import { openTables } from '../range-cursors.ts';
import type { ReplicaImporter } from '../snapshot/replica-importer.ts';
import type { ReplicaTransfers } from '../snapshot/replica-transfers.ts';
import type { Compactor } from '../tree/compactor.ts';
import type { OpenTable } from '../tree/table-store.ts';
import type { TreeView, VersionSet } from '../tree/version-set.ts';
import { keyRangeOf, widenToRows, type Hole, type KeyRange } from './holes.ts';
import { PatchBuilder } from './patch-builder.ts';
import type { VersionPage, VersionRange } from './version-page.ts';

/** The other replicas of this node's groups. */
export interface RepairSource {
  /** Reads a page from a replica that has applied at least the entries that `flushed` covers. */
  read(flushed: GroupState, range: VersionRange): Promise<VersionPage>;
  /** Resolves when this node has applied and flushed every entry that those replicas had applied. */
  catchUp(): Promise<void>;
}

export interface TablePatcherContext {
  readonly versions: VersionSet;
  readonly transfers: ReplicaTransfers;
  readonly compactor: Compactor;
  readonly clock: Clock;
}

/** Replaces the table by tables without holes. All older tables must be readable in the key ranges of the holes. */
export async function patchTable(
  context: TablePatcherContext,
  table: OpenTable,
  foundHoles: readonly Hole[],
  source: RepairSource,
): Promise<void> {
  const { versions, transfers, compactor } = context;
  const holes = widenToRows(table.reader.meta.index, foundHoles);
  // No other node has the children of a split under their ids, and the patch would drop their rows.
  const isInHole = (replicaId: number): boolean => holes.some((hole) => keyRangeOf(table, hole, replicaId) !== null);
  if (unusedReplicas(versions.current.version).some(isInHole)) {
    throw new CairnError('unavailable', 'the table has rows of a split, which must end first');
  }
  const importers: ReplicaImporter[] = [];
  try {
    let floor = versions.current.version.historyFloor;
    for (const flushed of flushedReplicas(versions.current)) {
      const ranges = holes.flatMap((hole) => keyRangeOf(table, hole, flushed.replicaId) ?? []);
      if (ranges.length === 0) continue;
      const importer = transfers.beginPatch(flushed.replicaId);
      importers.push(importer);
      const builder = new PatchBuilder(importer, table.file.smallestRevision, new Slice(context.clock));
      for (const range of ranges) floor = await fetchRange(versions, { table, flushed, builder, source }, range, floor);
      await builder.finish();
      await importer.prepare(floor);
    }
    await source.catchUp();
    await versions.commit((version) => ({
      historyFloor: Math.max(version.historyFloor, floor),
      clockBound: floor + 1,
    }));
    await compactor.mergePatch({ table, holes, tables: importers.flatMap(({ tables }) => tables) });
  } finally {
    // The compaction has copied the rows of the patch, or has failed.
    for (const importer of importers) await importer.abort();
  }
}

/** The replicas that have rows in tables, in the order of their rows. */
function flushedReplicas({ version }: TreeView): GroupState[] {
  return [...version.groups.values()]
    .filter(({ replicaId, appliedIndex }) => appliedIndex > 0 && version.liveReplicas.has(replicaId))
    .sort((a, b) => a.replicaId - b.replicaId);
}

interface ReplicaPatch {
  readonly table: OpenTable;
  readonly flushed: GroupState;
  readonly builder: PatchBuilder;
  readonly source: RepairSource;
}

/** Returns the highest floor of the pages. */
async function fetchRange(
  versions: VersionSet,
  { table, flushed, builder, source }: ReplicaPatch,
  { startKey, endKey }: KeyRange,
  floor: Revision,
): Promise<Revision> {
  const { replicaId, revision: maxRevision } = flushed;
  let range: VersionRange = { after: { key: startKey, revision: LATEST }, endKey, maxRevision, floor };
  for (;;) {
    const page = await source.read(flushed, range);
    // Each page pins its own view, so that a long repair keeps no obsolete table on the disk.
    const view = versions.pin();
    const cursors: Cursor[] = [];
    const bounds = { lower: rowOfReplica(replicaId, range.after.key), upper: rowOfReplica(replicaId, endKey) };
    try {
      openTables(olderTables(view, table), bounds, cursors);
      await builder.addPage(range, page, new MergingCursor(cursors));
    } finally {
      for (const cursor of cursors) cursor.close();
      versions.unpin(view);
    }
    if (page.last === null) return page.floor;
    range = { ...range, after: page.last, floor: page.floor };
  }
}

/** The tables that a read searches after this table, by level. */
function olderTables({ levels }: TreeView, { file: { fileNumber } }: OpenTable): (readonly OpenTable[])[] {
  const ownLevel = levels.findIndex((tables) => tables.some(({ file }) => file.fileNumber === fileNumber));
  if (ownLevel < 0) throw new CairnError('unavailable', 'the damaged table was removed during its repair');
  return levels.map((tables, level) => {
    if (level > ownLevel) return tables;
    return ownLevel === 0 ? tables.filter(({ file }) => file.fileNumber < fileNumber) : [];
  });
}
