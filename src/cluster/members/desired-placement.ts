import { placePartitions } from './ring.js';
import type { ClusterMap } from './cluster-map.js';

/** Where a group's replicas belong. */
export interface DesiredPlacement {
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

export interface DesiredPlacements {
  /** The meta group has a replica on every node, also one that leaves, until the map drops it. */
  readonly meta: DesiredPlacement;
  /** The index is the partition. */
  readonly partitions: readonly DesiredPlacement[];
}

/** A pure function of the map, so that all leaders move towards the same goals. */
export function desiredPlacementsOf(
  { nodes }: ClusterMap,
  partitions: number,
  replicationFactor: number,
): DesiredPlacements {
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
