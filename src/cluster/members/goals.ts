import { placePartitions } from './ring.js';
import type { ClusterMap } from './cluster-map.js';

/** Where a group's replicas belong. */
export interface Goal {
  readonly nodes: readonly string[];
  /**
   * The nodes that may vote, and how many of them do at most. The number of voters is odd: one more
   * would have to confirm writes too, and the group could not bear the loss of more nodes.
   */
  readonly candidates: readonly string[];
  readonly maxVoters: number;
  /** The preferred leader when all nodes are well and writes come evenly; null if any will do. */
  readonly leader: string | null;
}

/** With more voters each change of the map would take longer. */
const META_VOTERS = 5;

export interface Goals {
  /** For the meta group. Every node has a replica, also one that leaves, until the map drops it. */
  readonly meta: Goal;
  /** By partition. */
  readonly partitions: readonly Goal[];
}

/** A pure function of the map, so that all leaders move towards the same goals. */
export function goalsOf({ nodes }: ClusterMap, partitions: number, replicationFactor: number): Goals {
  const active = nodes.filter(({ state }) => state === 'active');
  const placements = placePartitions(active, partitions, replicationFactor);
  return {
    meta: {
      nodes: nodes.map(({ nodeId }) => nodeId),
      candidates: active.map(({ nodeId }) => nodeId),
      maxVoters: META_VOTERS,
      leader: null,
    },
    partitions: placements.map(({ replicas, preferredLeader }) => ({
      nodes: replicas,
      candidates: replicas,
      maxVoters: replicationFactor,
      leader: preferredLeader,
    })),
  };
}
