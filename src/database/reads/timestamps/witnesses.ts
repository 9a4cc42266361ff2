// A read of several partitions is only current if each leader still led its partition after all commit fences were set.
// A ReadIndex round proves that, but in a large cluster these rounds make every node call most other nodes.
//
// The reading node already sends two requests, Fence and Confirm, to each node that leads a partition (README.md).
// Those nodes also have followers of the other partitions, and these followers act as *witnesses*:
// 1. In its response to Fence, a node reports the Raft term of each follower (`localWitnesses`).
// 2. Confirm passes the reports to the leaders. A leader that forms a quorum with witnesses of its own term skips its
//    ReadIndex round (`isWitnessed`).
// 3. A node rejects Confirm if one of its witnesses has left the reported term (`isStillInTerm`).
//
// If every Confirm succeeds, a quorum was still in the leader's term, so no other leader can have been elected (rule
// witnesses-confirm-scans).

import { CairnError } from '../../../base/errors.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import type { Revision } from '../../../base/times.ts';
import type { Witness } from '../../../encoding/codec/timestamp-protocol.ts';
import type { Group } from '../../../replication/groups/group.ts';
import type { GroupHost } from '../../../replication/groups/group-host.ts';
import { isQuorum } from '../../../replication/raft/quorum.ts';

/** Returns this node's followers of these partitions, each with its current term. */
export function localWitnesses(groups: readonly Group[], partitions: readonly number[]): Witness[] {
  const witnesses: Witness[] = [];
  for (const partition of partitions) {
    const group = groups[partition];
    // A member that has lost a part of its log may have forgotten a later term.
    if (group?.role !== 'follower' || group.raft.repairing) continue;
    witnesses.push({ partition, term: group.raft.term, member: group.raft.id });
  }
  return witnesses;
}

/** Whether the local replica is still the same Raft member, in the term that it has reported. */
export function isStillInTerm(groups: readonly Group[], { partition, term, member }: Witness): boolean {
  const { raft } = groups[partition]!;
  return raft.id === member && raft.term === term;
}

/**
 * Ensures that the reading node's own witnesses vote in a later term only with a clock at or above `revision`. A later
 * leader then writes only above the read timestamp. Resolves when the clock bound is durable, or returns null if it
 * already is. Throws `unavailable` if a witness has left its term, because it may already have voted.
 */
export function bindWitnesses(
  host: Pick<GroupHost, 'groups' | 'raiseClockDurably'>,
  witnesses: readonly Witness[],
  revision: Revision,
): Promise<void> | null {
  if (witnesses.every((witness) => isStillInTerm(host.groups, witness))) return host.raiseClockDurably(revision);
  throw leaderChanged();
}

export function leaderChanged(): CairnError {
  return new CairnError('unavailable', 'the leader of a partition has changed since the scan began; retry');
}

/** Whether the local leader and the witnesses of its term form a quorum. */
export function isWitnessed({ partition, raft }: Group, witnesses: readonly Witness[]): boolean {
  const ofTerm = witnesses.filter(
    (witness) =>
      witness.partition === partition && (witness.term === raft.term || bugPlanted('cluster-witness-any-term')),
  );
  if (ofTerm.length === 0) return false;
  return isQuorum(raft.configuration, (voter) => voter === raft.id || ofTerm.some(({ member }) => member === voter));
}
