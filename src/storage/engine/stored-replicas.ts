import { assert } from '../../base/assert.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { emptyGroupState, type GroupState, type VersionEdit } from '../lsm/version/version-edit.ts';
import type { Version } from '../lsm/version/version.ts';
import type { EngineParts } from './engine-parts.ts';
import type { ShortLivedRows } from './memtables/short-lived-rows.ts';
import type { ReplicaImporter } from './snapshot/replica-importer.ts';
import type { ReplicaSnapshot, ReplicaSnapshotRequest } from './snapshot/replica-snapshot.ts';
import type { ReplicaImportOptions } from './snapshot/replica-transfers.ts';

/** The replicas whose rows an engine stores, and their groups. Each change is durable when its promise resolves. */
export class StoredReplicas {
  readonly #parts: EngineParts;
  readonly #shortLived: ShortLivedRows;

  constructor(parts: EngineParts, shortLived: ShortLivedRows) {
    this.#parts = parts;
    this.#shortLived = shortLived;
  }

  /** The durable state of each group, by groupId. */
  groupStates(): ReadonlyMap<number, GroupState> {
    return this.#parts.versions.current.version.groups;
  }

  /**
   * The index up to which each live replica's entries are in tables; 0 when no flush has covered
   * the replica yet. Dropped replicas are missing.
   */
  flushedIndexes(): Map<number, number> {
    const { groups, liveReplicas } = this.#parts.versions.current.version;
    const indexes = new Map([...liveReplicas].map((replicaId) => [replicaId, 0]));
    for (const { replicaId, appliedIndex } of groups.values()) {
      if (liveReplicas.has(replicaId)) indexes.set(replicaId, appliedIndex);
    }
    return indexes;
  }

  /** Creates a replica for each group, with an id that no replica had before. */
  async createAll(groupIds: readonly number[]): Promise<number[]> {
    let replicaIds: number[] = [];
    await this.#parts.versions.commit((version) => {
      const first = version.nextReplicaId;
      replicaIds = groupIds.map((_, i) => first + i);
      const groups = groupIds.flatMap((groupId, i) =>
        version.groups.has(groupId) ? [] : [emptyGroupState(groupId, first + i)],
      );
      return { nextReplicaId: first + groupIds.length, createdReplicas: replicaIds, groups };
    });
    return replicaIds;
  }

  async create(groupId: number): Promise<number> {
    const [replicaId] = await this.createAll([groupId]);
    assert(replicaId !== undefined, 'a replica was asked for');
    return replicaId;
  }

  /**
   * Gives the group a new, empty replica and drops the one that it had. `installed` is called in
   * the turn in which readers find the new one.
   */
  async replace(stateOf: (replicaId: number) => GroupState, installed: () => void): Promise<void> {
    const edit = (version: Version): VersionEdit => {
      const replicaId = version.nextReplicaId;
      const state = stateOf(replicaId);
      const former = version.groups.get(state.groupId)?.replicaId;
      return {
        nextReplicaId: replicaId + 1,
        createdReplicas: [replicaId],
        droppedReplicas: former !== undefined && version.liveReplicas.has(former) ? [former] : [],
        groups: [state],
      };
    };
    await this.#parts.versions.commit(edit, [], installed);
    this.#parts.compactor.wake();
  }

  /**
   * A snapshot of a replica as of the last applied entry, read in chunks. Call it between two
   * entries. Must be closed.
   */
  openSnapshot(request: ReplicaSnapshotRequest): ReplicaSnapshot {
    if (!bugPlanted('engine-snapshot-without-short-lived')) this.#shortLived.moveToMemtable();
    return this.#parts.transfers.open(request);
  }

  /** Turns such chunks into a new replica. Must be finished or aborted. */
  beginImport(options: ReplicaImportOptions = {}): Promise<ReplicaImporter> {
    return this.#parts.transfers.begin(options);
  }
}
