import { MAX_PARTITIONS } from '../../../base/split-json.ts';
import { firstMap, type ClusterMap, type MapNode } from './cluster-map.ts';
import { desiredPlacementsOf } from './desired-placement.ts';
import { REPLICA_TOLERANCE } from './levelling.ts';
import { byZone, zonesApply } from './zones.ts';

/** The highest load of a node, as a multiple of its share. */
interface Imbalance {
  readonly replicas: number;
  readonly leaders: number;
}

const MAX_IMBALANCE: Imbalance = { replicas: REPLICA_TOLERANCE, leaders: 1.35 };
const MAX_UNLEVELLED_IMBALANCE = 1.35;
/** If weights allow no such balance, a count must come this close to the balance of the highest count. */
const NEAR_BEST = 1.15;

export interface CurrentLayout {
  readonly partitions: number;
  readonly foundingPartitions?: number;
  readonly replicationFactor: number;
  /** Judges the balance as release 0.5.0 did, which has chosen the count of some stored clusters. */
  readonly isUnlevelled?: boolean;
}

/**
 * The lowest partition count, from the current count on, that gives each active node a partition to lead and spreads
 * the load evenly. While every node stores every key, more partitions only cost.
 */
export function balancedPartitionCount(map: ClusterMap, layout: CurrentLayout): number {
  const activeCount = map.nodes.filter(({ state }) => state === 'active').length;
  if (activeCount <= layout.replicationFactor) return layout.partitions;
  const limit = limitOf(layout, imbalanceOf(map, MAX_PARTITIONS, layout));
  const isEven = ({ replicas, leaders }: Imbalance): boolean => replicas <= limit.replicas && leaders <= limit.leaders;
  let count = layout.partitions;
  while (count < MAX_PARTITIONS && (count < activeCount || !isEven(imbalanceOf(map, count, layout)))) count *= 2;
  return count;
}

/** The count that these founders compute. It must never change, because founders of different releases compare it. */
export function countOfFounders(nodeIds: readonly string[], replicationFactor: number): number {
  const nodes = nodeIds.map((nodeId) => ({ nodeId, incarnation: '', host: '', port: 0, clientPort: 0 }));
  return balancedPartitionCount(firstMap(nodes), { partitions: 1, replicationFactor });
}

function limitOf({ isUnlevelled }: CurrentLayout, best: Imbalance): Imbalance {
  if (isUnlevelled)
    return { replicas: Math.max(MAX_UNLEVELLED_IMBALANCE, NEAR_BEST * best.replicas), leaders: Infinity };
  const limit = (kind: keyof Imbalance): number =>
    best[kind] <= MAX_IMBALANCE[kind] ? MAX_IMBALANCE[kind] : NEAR_BEST * best[kind];
  return { replicas: limit('replicas'), leaders: limit('leaders') };
}

/** A node's replicas are compared within its zone, and its leaderships among the nodes that may lead. */
function imbalanceOf(map: ClusterMap, count: number, layout: CurrentLayout): Imbalance {
  const { replicationFactor, foundingPartitions, isUnlevelled } = layout;
  const { partitions, leaders } = desiredPlacementsOf(map, count, replicationFactor, foundingPartitions, !isUnlevelled);
  const storedBy = (nodeId: string): number => partitions.filter(({ nodes }) => nodes.includes(nodeId)).length;
  const ledBy = (nodeId: string): number => partitions.filter(({ leader }) => leader === nodeId).length;
  const active = map.nodes.filter(({ state }) => state === 'active');
  const zones = zonesApply(map) ? [...byZone(active).values()] : [active];
  const leading = active.filter(({ nodeId }) => leaders.length === 0 || leaders.includes(nodeId));
  return {
    replicas: Math.max(...zones.map((nodes) => highestLoad(nodes, storedBy))),
    leaders: highestLoad(leading, ledBy),
  };
}

/** The load of the busiest node, divided by its weighted share of the load of these nodes. */
function highestLoad(nodes: readonly MapNode[], loadOf: (nodeId: string) => number): number {
  const total = nodes.reduce((sum, { nodeId }) => sum + loadOf(nodeId), 0);
  const weights = nodes.reduce((sum, { weight }) => sum + weight, 0);
  if (total === 0) return 0;
  return Math.max(...nodes.map(({ nodeId, weight }) => loadOf(nodeId) / ((total * weight) / weights)));
}
