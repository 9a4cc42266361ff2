import type { GroupHost } from '../groups/group-host.ts';
import type { PeerTransport } from '../peers/transport.ts';
import { NO_MEMBER } from '../raft/entry.ts';
import type { LeaderCache } from './members/leader-cache.ts';

/** What routing needs to know of the cluster. Answers at once from what this node knows. */
export interface PartitionMap {
  /** There is no other node, so the local service can serve everything. */
  readonly isAlone: boolean;
  /**
   * The leader of the partition, or null if none is known. This node counts only while it can
   * evaluate a write at once: not before the first entry of its term is applied, and not during a
   * hand-over. Another node does not count while it is suspected (rule silent-leader-is-avoided), nor
   * for the moment in which this node learns which of its last entries as leader were discarded.
   */
  leaderOf(partition: number): PartitionLeader | null;
  /** Whether some node is known to lead the partition, even if it can't write at the moment. */
  isLed(partition: number): boolean;
  /**
   * Whether this node has a replica that is not far behind, so that the local service can answer
   * reads.
   */
  hasReplica(partition: number): boolean;
  /** Whether this node has any state of the partition, however far behind. */
  hasData(partition: number): boolean;
  /** Whether this node's replica is being repaired, or is intact and can take over from a damaged leader. */
  mayOutlastDamage(partition: number): boolean;
  /** The other nodes that are known to have a replica, the leader first. */
  holdersOf(partition: number): readonly string[];
  /**
   * Records that a node rejected a request. `leader` is its hint: '' for none, null for no response. This is how a node
   * without a replica learns of new leaders.
   */
  refused(partition: number, nodeId: string, leader: string | null): void;
}

/** Valid during the call only, as a map may use the same object again. */
export interface PartitionLeader {
  readonly nodeId: string;
  readonly isLocal: boolean;
}

/** Answers from this node's replicas, and from the leader cache for the other partitions. */
export function partitionMap(
  nodeId: string,
  host: GroupHost,
  directory: LeaderCache,
  peers: Pick<PeerTransport, 'isSuspected'>,
): PartitionMap {
  return {
    get isAlone() {
      return host.isAlone;
    },
    leaderOf: (partition) => {
      const group = host.groups[partition]!;
      const known = host.leaderOf(group);
      // A write that is sent to a silent leader has an unknown outcome. A write that waits can go to the next leader.
      const leader = known !== null && known !== nodeId && peers.isSuspected(known) ? null : known;
      if (leader === null && !group.isCurrent) directory.hurry();
      // New writes must not pass the writes that this node may have to repeat.
      if (group.awaitsDiscards && !host.isLogHanging) return null;
      const cannotWrite = !group.isServing || group.raft.transferee !== NO_MEMBER;
      if (leader === null || (leader === nodeId && cannotWrite)) return null;
      return { nodeId: leader, isLocal: leader === nodeId };
    },
    isLed: (partition) => host.leaderOf(host.groups[partition]!) !== null,
    hasReplica: (partition) => host.groups[partition]!.isCurrent,
    hasData: (partition) => host.groups[partition]!.isPresent && host.groups[partition]!.appliedRevision > 0,
    mayOutlastDamage: (partition) => {
      const { hasTemporaryDamage, isCurrent, raft } = host.groups[partition]!;
      const mayTakeOver = isCurrent && !raft.isDamaged && raft.role !== 'leader';
      return hasTemporaryDamage || (mayTakeOver && raft.configuration.voters.includes(raft.id));
    },
    holdersOf: (partition) => directory.holdersOf(partition),
    refused: (partition, refusedBy, leader) => {
      if (!host.groups[partition]!.isCurrent) directory.refused(partition, refusedBy, leader);
    },
  };
}
