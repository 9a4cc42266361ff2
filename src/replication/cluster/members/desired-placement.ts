import { type ClusterMap, type MapNode } from './cluster-map.ts';
import { placePartitions } from './ring.ts';
import { chooseVoters, oddCount } from './voters.ts';
import { zonesApply, zonesOf } from './zones.ts';

/** Where a group's replicas belong. */
export interface DesiredPlacement {
  readonly nodes: readonly string[];
  /**
   * The nodes that may vote, and the maximum number of voters. The number of voters is odd, because one more voter
   * would enlarge the quorum without tolerating more failures.
   */
  readonly candidates: readonly string[];
  readonly maxVoters: number;
  /** Set if zones determined the candidates and their order. Otherwise the current voters are preferred. */
  readonly isByZones?: true;
  /** The preferred leader when all nodes are healthy and writes are spread evenly. Null for no preference. */
  readonly leader: string | null;
}

/** With more voters each change of the map would take longer. */
const META_VOTERS = 5;

export interface DesiredPlacements {
  /** The meta group has a replica on every node in the map, including nodes that are leaving. */
  readonly meta: DesiredPlacement;
  /** The index is the partition. */
  readonly partitions: readonly DesiredPlacement[];
  /** The active nodes of the leader zone. Empty if any node may lead. */
  readonly leaders: readonly string[];
}

/** A pure function of the map, so that all leaders move towards the same goals. */
export function desiredPlacementsOf(
  map: ClusterMap,
  partitions: number,
  replicationFactor: number,
  foundingPartitions: number = partitions,
  mayLevel: boolean = true,
): DesiredPlacements {
  const active = map.nodes.filter(({ state }) => state === 'active');
  const isSpread = zonesApply(map) && zonesOf({ nodes: active }).length > 1;
  const members = isSpread ? active : active.map(({ nodeId, weight }) => ({ nodeId, weight }));
  const leaders = isSpread && map.leaderZone !== undefined ? active.filter(({ zone }) => zone === map.leaderZone) : [];
  const leaderZone = leaders[0]?.zone;
  const isLevelled = mayLevel && active.length > replicationFactor;
  // Without a leader zone, nothing is gained by moving the votes of an even number of nodes.
  const chosen = (voters: readonly string[] | undefined): Partial<DesiredPlacement> | undefined =>
    voters && (voters.length % 2 === 1 || leaderZone !== undefined)
      ? { candidates: voters, isByZones: true }
      : undefined;
  return {
    meta: {
      nodes: idsOf(map.nodes),
      candidates: idsOf(active),
      maxVoters: META_VOTERS,
      leader: null,
      ...chosen(isSpread ? idsOf(chooseVoters(active, META_VOTERS, leaderZone)) : undefined),
    },
    partitions: placePartitions(members, partitions, replicationFactor, {
      leaderZone,
      foundingPartitions,
      isLevelled,
    }).map((placement) => ({
      nodes: placement.replicas,
      candidates: placement.replicas,
      maxVoters: replicationFactor,
      leader: placement.preferredLeader,
      ...chosen(placement.voters),
    })),
    leaders: idsOf(leaders),
  };
}

/**
 * The nodes that should vote, given those that do. If an even number is left and all of them vote,
 * none is demoted: what was written to two disks stays on both.
 */
export function wantedVoters(
  { candidates, maxVoters, isByZones }: DesiredPlacement,
  isVoter: (nodeId: string) => boolean,
): readonly string[] {
  const inOrder = isByZones ? candidates : [...candidates.filter(isVoter), ...candidates.filter((id) => !isVoter(id))];
  const first = inOrder.slice(0, maxVoters);
  return first.every(isVoter) ? first : first.slice(0, oddCount(first.length));
}

function idsOf(nodes: readonly MapNode[]): string[] {
  return nodes.map(({ nodeId }) => nodeId);
}
