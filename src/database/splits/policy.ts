// A split cannot be undone, and makes transactions and ranges more expensive. So an automatic split needs lasting
// growth (rule splits-follow-growth): more nodes than the count has ever sufficed for, or mostly large partitions. The
// leader of the meta group decides from the reports of all nodes. It times the waits on its monotonic clock, so a new
// leader begins them again.

import { MAX_PARTITIONS } from '../../base/split-json.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import type { ClusterMap, MapNode } from '../../replication/cluster/members/cluster-map.ts';
import { balancedPartitionCount } from '../../replication/cluster/members/partition-count.ts';
import type { SplitPlan, SplitState } from '../../replication/cluster/members/split-state.ts';
import type { NodeReport } from './requests.ts';
import type { SplitTuning } from './tuning.ts';

const MAX_CACHED_COUNTS = 8;

export interface SplitPolicyOptions extends Pick<ClusterContext, 'host' | 'clock'> {
  readonly replicationFactor: number;
  readonly foundingPartitions: number;
  readonly splitTuning: SplitTuning;
}

/** The next values of two members of the cluster map, and the split that must begin now. */
export interface Decision extends Pick<ClusterMap, 'plannedSplit' | 'balancedNodes'> {
  readonly due?: Pick<SplitState, 'to' | 'nodes'>;
}

export class SplitPolicy {
  readonly #options: SplitPolicyOptions;
  /** When each silent node first failed to respond. */
  #silentSinceMs = new Map<string, number>();
  #silentInTerm = 0;
  /** Caches `balancedPartitionCount`, which places all replicas several times. */
  readonly #counts = new Map<string, number>();
  /** Since when the term, the counted nodes and the wanted count have been the same. */
  #unchanged: { readonly key: string; readonly sinceMs: number; readonly sinceWallMs: number } | null = null;

  constructor(options: SplitPolicyOptions) {
    this.#options = options;
  }

  /** Call it periodically, or else call `restartWait`. */
  decide(map: ClusterMap, reports: readonly NodeReport[]): Decision {
    const { host, clock, replicationFactor, splitTuning } = this.#options;
    const { length: from } = host.groups;
    const { term } = host.meta.raft;
    const inherited = map.balancedNodes === undefined ? this.#inheritedNodes(map) : null;
    if (inherited !== null) return { balancedNodes: inherited };
    const nodes = this.#countedNodes(map, reports);
    const wanted = this.#wanted(map, nodes, reports);
    const key = JSON.stringify([term, wanted, nodes.map(({ incarnation }) => incarnation)]);
    if (this.#unchanged?.key !== key)
      this.#unchanged = { key, sinceMs: clock.monotonicMs(), sinceWallMs: clock.wallMs() };
    const waitedMs = clock.monotonicMs() - this.#unchanged.sinceMs;
    const isStable = waitedMs >= splitTuning.stableMs;

    let { balancedNodes } = map;
    if ((isStable || balancedNodes === undefined) && this.#countForNodes(map, nodes) === from) {
      balancedNodes = Math.max(balancedNodes ?? replicationFactor, nodes.length);
    }
    if (wanted === null) return { balancedNodes };
    // Without a record, the cluster may have had as many nodes as its count can suffice for.
    const furtherNodes = nodes.length - (balancedNodes ?? Math.max(from, replicationFactor));
    const waitMs = wanted.reason === 'nodes' && furtherNodes > 1 ? splitTuning.stableMs : splitTuning.lastingMs;
    if (waitedMs >= waitMs) return { balancedNodes, due: { to: wanted.to, nodes: nodes.length } };
    // A node that is down may still count at first, so an early announcement could be wrong.
    if (!isStable && nodes.some(({ nodeId }) => this.#silentSinceMs.has(nodeId))) return { balancedNodes };
    return {
      balancedNodes,
      plannedSplit: { ...wanted, beginsAtMs: Math.floor(this.#unchanged.sinceWallMs + waitMs), term },
    };
  }

  restartWait(): void {
    this.#unchanged = null;
  }

  /**
   * Whether the cluster still wants exactly this automatic split. If it wants more partitions, one later split is cheaper
   * than two. A split that release 0.5.0 began has skipped the wait, and is never due.
   */
  isStillDue(map: ClusterMap, split: SplitState, reports: readonly NodeReport[]): boolean {
    const nodes = this.#countedNodes(map, reports);
    return nodes.length >= (split.nodes ?? Infinity) && this.#wanted(map, nodes, reports)?.to === split.to;
  }

  /**
   * Release 0.5.0 does not record `balancedNodes`. Returns the number of nodes for which that release would not split,
   * if possible with the nodes that are down or drained for the upgrade. The stricter bounds apply only to more nodes.
   */
  #inheritedNodes(map: ClusterMap): number | null {
    const { host, replicationFactor } = this.#options;
    const staying = map.nodes.filter(({ state }) => state !== 'leaving');
    const active = staying.filter(({ state }) => state === 'active');
    const sufficed = [staying.map((node): MapNode => ({ ...node, state: 'active' })), active].find(
      (nodes) => this.#countForNodes(map, nodes, true) === host.groups.length,
    );
    return sufficed === undefined ? null : Math.max(sufficed.length, replicationFactor);
  }

  /** The nodes that respond and are staying. A node that is silent for less than `problemMs` still counts. */
  #countedNodes(map: ClusterMap, reports: readonly NodeReport[]): MapNode[] {
    const { host, clock, splitTuning } = this.#options;
    // The nodes may have responded to another leader meanwhile.
    if (this.#silentInTerm !== host.meta.raft.term) this.#silentSinceMs.clear();
    this.#silentInTerm = host.meta.raft.term;
    const nowMs = clock.monotonicMs();
    const silent = reports.filter(({ state }) => state === 'not_reached');
    this.#silentSinceMs = new Map(silent.map(({ id }) => [id, this.#silentSinceMs.get(id) ?? nowMs]));
    const responds = (id: string): boolean => nowMs - (this.#silentSinceMs.get(id) ?? nowMs) < splitTuning.problemMs;
    return map.nodes.filter(({ nodeId, state }) => state === 'active' && responds(nodeId));
  }

  #wanted(
    map: ClusterMap,
    nodes: readonly MapNode[],
    reports: readonly NodeReport[],
  ): Pick<SplitPlan, 'to' | 'reason'> | null {
    const { host, replicationFactor } = this.#options;
    const { length: from } = host.groups;
    if (nodes.length <= replicationFactor || reports.some(({ hasFixedCount }) => hasFixedCount)) return null;
    const to = this.#countForNodes(map, nodes);
    if (to > from) return { to, reason: 'nodes' };
    const counted = reports.filter(({ id }) => nodes.some(({ nodeId }) => nodeId === id));
    const large = new Set(counted.flatMap(({ largePartitions = [] }) => largePartitions));
    return large.size > from / 2 && from < MAX_PARTITIONS ? { to: 2 * from, reason: 'size' } : null;
  }

  /** The balance also depends on the names of the nodes, and can get worse when a node leaves. Neither is growth. */
  #countForNodes(map: ClusterMap, nodes: readonly MapNode[], isUnlevelled = false): number {
    const partitions = this.#options.host.groups.length;
    if (nodes.length <= (map.balancedNodes ?? 0)) return partitions;
    const key = JSON.stringify([isUnlevelled, map.leaderZone, nodes]);
    const cached = this.#counts.get(key);
    if (cached !== undefined) return cached;
    if (this.#counts.size === MAX_CACHED_COUNTS) this.#counts.clear();
    const count = balancedPartitionCount({ ...map, nodes }, { ...this.#options, partitions, isUnlevelled });
    this.#counts.set(key, count);
    return count;
  }
}
