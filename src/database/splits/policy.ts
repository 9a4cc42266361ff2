import { MAX_PARTITIONS } from '../../base/split-json.js';
import type { ClusterContext } from '../../replication/cluster/context.js';
import type { ClusterMap } from '../../replication/cluster/members/cluster-map.js';
import { balancedPartitionCount } from '../../replication/cluster/members/partition-count.js';
import type { SplitTuning } from './tuning.js';

export interface SplitPolicyOptions extends Pick<ClusterContext, 'host' | 'engine' | 'clock'> {
  readonly replicationFactor: number;
  readonly foundingPartitions: number;
  readonly splitTuning: SplitTuning;
}

/** Decides when a cluster has outgrown its partitions: by the number of its nodes, or by the size of a partition. */
export class SplitPolicy {
  readonly #options: SplitPolicyOptions;
  /** The active nodes, and since when this node has known them. `count` is computed once they are stable. */
  #nodes: { readonly description: string; readonly sinceMs: number; count?: number } | null = null;

  constructor(options: SplitPolicyOptions) {
    this.#options = options;
  }

  /** The partition count that this node asks for. It is the current count if no split is due. */
  wantedCount(map: ClusterMap): number {
    return Math.max(this.#countForNodes(map), this.#countForSize());
  }

  #countForNodes(map: ClusterMap): number {
    const { host, clock, splitTuning } = this.#options;
    const active = map.nodes.filter(({ state }) => state === 'active');
    const description = JSON.stringify(active.map(({ nodeId, weight, zone }) => [nodeId, weight, zone]));
    if (this.#nodes?.description !== description) this.#nodes = { description, sinceMs: clock.monotonicMs() };
    const isStable = clock.monotonicMs() - this.#nodes.sinceMs >= splitTuning.stableMs;
    if (!isStable || !host.meta.isServing) return host.groups.length;
    return (this.#nodes.count ??= balancedPartitionCount(map, { ...this.#options, partitions: host.groups.length }));
  }

  /** The median counts, because no split would shrink a partition whose keys share one hash tag. */
  #countForSize(): number {
    const { host, engine, splitTuning } = this.#options;
    const { length } = host.groups;
    const sizes = host.groups
      .filter(({ isPresent }) => isPresent)
      .map(({ replicaId }) => engine.replicaBytes(replicaId));
    const isTooLarge = sizes.length > 0 && lowerMedian(sizes) > splitTuning.maxPartitionBytes;
    return isTooLarge ? Math.min(2 * length, MAX_PARTITIONS) : length;
  }
}

function lowerMedian(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[(values.length - 1) >>> 1]!;
}
