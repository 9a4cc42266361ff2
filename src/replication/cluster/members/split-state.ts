// The state of a split is a member of the cluster map, so that one compare-and-swap covers both the split and the
// nodes that take part in it. database/splits/README.md describes the steps.

import { invalidRequest, splitRefused } from '../../../base/errors.ts';
import { MAX_PARTITIONS, type PlannedSplitJson } from '../../../base/split-json.ts';
import type { Revision } from '../../../base/times.ts';
import type { MemberId } from '../../raft/entry.ts';

const STAGES = ['waiting', 'copying', 'sealing', 'committed', 'cancelled'] as const;

/** The latest split. It stays in the map after it has ended. */
export interface SplitState {
  readonly from: number;
  readonly to: number;
  readonly stage: (typeof STAGES)[number];
  /** The epoch of the latest map in which the stage became `sealing`, or 0. */
  readonly attempt: number;
  readonly isAutomatic: boolean;
  readonly requestedAtMs: number;
  readonly problem?: string | undefined;
  /** The number of nodes that counted when an automatic split began. Absent in release 0.5.0. */
  readonly nodes?: number;
}

/** Announces an automatic split. Only the status reads it. */
export interface SplitPlan extends Pick<PlannedSplitJson, 'reason'> {
  readonly to: number;
  readonly beginsAtMs: number;
  /** The plan holds only in this term of the meta group, because a new leader begins the wait again. */
  readonly term: number;
}

/** A committed entry of a partition, after which the partition's log has no rows. */
export interface Seal {
  readonly partition: number;
  readonly index: number;
  readonly term: number;
  readonly revision: Revision;
  readonly configIndex: number;
  /** The Raft configuration at `index`, in base64. */
  readonly configuration: string;
}

/** What a node stores in identity.json when it has prepared a split (prepared-split.ts). */
export interface PreparedSplit {
  readonly attempt: number;
  readonly to: number;
  /** The replica id of the new partition 0. The other partitions have the following ids. */
  readonly firstReplicaId: number;
  /** By parent partition. `memberId` is NO_MEMBER if this node has no replica of the parent. */
  readonly parents: readonly (Seal & { readonly memberId: MemberId })[];
  /** Set at the commit, if this node leads the meta group. */
  readonly leadsMeta?: boolean;
  /** Set at the commit: the current Raft term of each parent on this node. */
  readonly lastTerms?: readonly number[];
}

export function isSplitState({ from, to, stage, attempt, requestedAtMs }: SplitState): boolean {
  return [from, to, attempt, requestedAtMs].every(Number.isSafeInteger) && STAGES.includes(stage);
}

/** Returns the split unless a node with `partitions` partitions has finished it, or it was cancelled. */
export function pendingSplit(split: SplitState | undefined, partitions: number): SplitState | null {
  return split?.from === partitions && split.stage !== 'cancelled' ? split : null;
}

/** Replicas stay where they are while nodes copy them (rule children-keep-their-voters). */
export function holdsMoves(split: SplitState | undefined, partitions: number): boolean {
  const stage = pendingSplit(split, partitions)?.stage;
  return stage !== undefined && stage !== 'waiting';
}

/** All attempts up to the returned number are aborted. A later attempt may have committed. */
export function abortedUpTo(split: SplitState | undefined, partitions: number): number {
  if (split?.from !== partitions) return 0;
  return split.stage === 'sealing' || split.stage === 'committed' ? split.attempt - 1 : split.attempt;
}

/** The cluster's partition count. A node that has not switched yet still has a lower count. */
export function committedCount(split: SplitState | undefined, partitions: number): number {
  return split?.stage === 'committed' ? Math.max(split.to, partitions) : partitions;
}

/** Throws `invalid_request` unless a cluster with `from` partitions can split into `to`. */
export function checkSplitTarget(from: number, to: number): void {
  if (!Number.isInteger(to) || to < 1 || to > MAX_PARTITIONS || (to & (to - 1)) !== 0) {
    throw invalidRequest(`partitions: expected a power of two up to ${MAX_PARTITIONS}, found ${to}`);
  }
  if (to >= from) return;
  throw splitRefused(
    `the cluster has ${from} partitions, and partitions cannot be merged into ${to}; ` +
      'to get fewer partitions, restore a backup into a new cluster, or promote a standby',
  );
}
