// A leader must prove that it still led its partition when all commit fences were set. A ReadIndex round proves that,
// but in a large cluster those rounds make every node exchange messages with most other nodes. The reader already
// calls those nodes, because they lead other partitions. So their followers act as *witnesses*: each reports its term
// at Fence, and its node rejects Confirm if that term has ended (rule witnesses-confirm-scans).

import { CairnError } from '../../../base/errors.js';
import { bugPlanted } from '../../../base/mutations.js';
import type { Revision } from '../../../base/times.js';
import type { Witness } from '../../../encoding/codec/timestamp-protocol.js';
import type { Group } from '../../../replication/groups/group.js';
import type { GroupHost } from '../../../replication/groups/group-host.js';
import { isQuorum } from '../../../replication/raft/quorum.js';

/** The local followers of these partitions. */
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

export function isStillInTerm(groups: readonly Group[], { partition, term, member }: Witness): boolean {
  const { raft } = groups[partition]!;
  return raft.id === member && raft.term === term;
}

/**
 * Keeps the promise of a reader's own witnesses: they vote in a later term only with a clock at or above `revision`.
 * Resolves when that is durable; null if it already is. Throws `unavailable` if a witness may already have voted.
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
