// A node that has prepared a split can finish it from its own disk (rule all-prepare-before-commit). It stores in
// identity.json all that the new groups start with. One more write of that file, with the new partition count, commits
// this node. Each start repeats the remaining steps until the record is gone.

import { failpoint } from '../../../base/failpoints.ts';
import type { SyncDisk } from '../../../ports/disk.ts';
import type { Engine } from '../../../storage/engine/engine.ts';
import { emptyGroupState, type GroupState } from '../../../storage/lsm/version/version-edit.ts';
import { META_GROUP } from '../../groups/group-ids.ts';
import { keepRepairBoundOf } from '../../groups/recovery/repairs.ts';
import { encodeConfiguration } from '../../raft/configuration-codec.ts';
import { NO_CONFIGURATION } from '../../raft/configuration.ts';
import { NO_MEMBER } from '../../raft/entry.ts';
import { changeIdentity, foundingPartitionsOf, type NodeIdentity } from './node-identity.ts';
import type { PreparedSplit } from './split-state.ts';

/** Durably stores the record, or removes it with null. */
export function storePreparedSplit(disk: SyncDisk, dataDir: string, split: PreparedSplit | null): NodeIdentity {
  return changeIdentity(disk, dataDir, ({ split: _, ...identity }) => ({ ...identity, ...(split && { split }) }));
}

/** After this call, the directory opens only with the new partitions. */
export function commitPreparedSplit(disk: SyncDisk, dataDir: string, split: PreparedSplit): void {
  changeIdentity(disk, dataDir, (identity) => ({
    ...identity,
    partitions: split.to,
    foundingPartitions: foundingPartitionsOf(identity),
    split,
  }));
}

/** Returns the split that the identity has committed, if the manifest may not have the new groups yet. */
export function committedSplit({ split, partitions }: NodeIdentity): PreparedSplit | null {
  return split?.to === partitions ? split : null;
}

/** Replaces the parents by their children. Call it before the log is read. Returns the identity without the record. */
export async function finishSplit(
  engine: Engine,
  disk: SyncDisk,
  dataDir: string,
  split: PreparedSplit,
): Promise<NodeIdentity> {
  if (!engine.replicas.groupStates().has(split.to)) await engine.splits.replaceGroups(childStates(split));
  failpoint('split-groups-replaced');
  // The bounds of damaged parents name entries that the children with the same group ids never had.
  keepRepairBoundOf(disk, dataDir, META_GROUP);
  return storePreparedSplit(disk, dataDir, null);
}

/**
 * All replicas of a child start with the same log, which ends at the parent's seal. They need not inherit the parent's
 * votes, because nodes with different partition counts exchange no messages. They inherit its last term, because clients
 * of the etcd port reject a term that falls.
 */
export function childStates({ to, firstReplicaId, parents, lastTerms }: PreparedSplit): GroupState[] {
  const childrenPerParent = to / parents.length;
  // A write after the split gets a higher revision than any write before it, in whichever partition.
  const revision = Math.max(...parents.map((parent) => parent.revision));
  return Array.from({ length: to }, (_, partition) => {
    const parent = Math.floor(partition / childrenPerParent);
    const { memberId, index, term, configIndex, configuration } = parents[parent]!;
    const empty = emptyGroupState(partition + 1, firstReplicaId + partition);
    // Without a recorded configuration, a start would take the founders' first configuration for this partition.
    if (memberId === NO_MEMBER) return { ...empty, configuration: encodeConfiguration(NO_CONFIGURATION) };
    const log = { appliedIndex: index, appliedTerm: term, revision, term: Math.max(term, lastTerms?.[parent] ?? 0) };
    return { ...empty, ...log, memberId, configIndex, configuration: Buffer.from(configuration, 'base64') };
  });
}
