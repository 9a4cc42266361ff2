import { MAX_PARTITIONS } from '../../../base/split-json.js';
import type { ClusterMap } from './cluster-map.js';
import { desiredPlacementsOf } from './desired-placement.js';
import { byZone, zonesApply } from './zones.js';

/** The fullest node may hold this many times its share of the replicas. */
const MAX_IMBALANCE = 1.35;
/** If weights allow no such balance, a count must come this close to the balance of the highest count. */
const NEAR_BEST = 1.15;

export interface CurrentLayout {
  readonly partitions: number;
  readonly foundingPartitions?: number;
  readonly replicationFactor: number;
}

/**
 * The lowest partition count, from the current count on, that gives each active node a partition to lead and spreads
 * the replicas evenly. While every node stores every key, more partitions only cost.
 */
export function balancedPartitionCount(map: ClusterMap, layout: CurrentLayout): number {
  const activeCount = map.nodes.filter(({ state }) => state === 'active').length;
  if (activeCount <= layout.replicationFactor) return layout.partitions;
  const limit = Math.max(MAX_IMBALANCE, NEAR_BEST * imbalanceOf(map, MAX_PARTITIONS, layout));
  let count = layout.partitions;
  while (count < MAX_PARTITIONS && (count < activeCount || imbalanceOf(map, count, layout) > limit)) count *= 2;
  return count;
}

/** The replicas of the fullest node, divided by its weighted share of the replicas in its zone. */
function imbalanceOf(map: ClusterMap, count: number, layout: CurrentLayout): number {
  const { partitions } = desiredPlacementsOf(map, count, layout.replicationFactor, layout.foundingPartitions);
  const replicasOf = (nodeId: string): number => partitions.filter(({ nodes }) => nodes.includes(nodeId)).length;
  const active = map.nodes.filter(({ state }) => state === 'active');
  let imbalance = 0;
  for (const nodes of zonesApply(map) ? byZone(active).values() : [active]) {
    const replicas = nodes.reduce((sum, { nodeId }) => sum + replicasOf(nodeId), 0);
    const weights = nodes.reduce((sum, { weight }) => sum + weight, 0);
    for (const { nodeId, weight } of nodes) {
      if (replicas > 0) imbalance = Math.max(imbalance, replicasOf(nodeId) / ((replicas * weight) / weights));
    }
  }
  return imbalance;
}
