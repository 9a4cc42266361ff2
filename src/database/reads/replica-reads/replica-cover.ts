// Each node that takes part in a range costs a request, a response and a scan, and in a large cluster nearly every
// node leads a partition. But at a read timestamp, followers return the same data as the leader. So a range reads from
// a few nodes that together have all its partitions: a *cover*, which the greedy algorithm for set cover chooses. Among
// equally useful nodes, each reader prefers the nodes whose names follow its own, so that readers choose different nodes.

import { preferring } from '../../../base/preferring.ts';
import type { ClusterContext } from '../../../replication/cluster/context.ts';
import { cover, SAME_ZONE_MS } from '../set-cover.ts';

export interface ReplicaCoverOptions extends Pick<ClusterContext, 'nodeId' | 'clock' | 'roundTrips'> {
  /** False for a node that is disconnected, silent or slow. */
  readonly isResponsive: (nodeId: string) => boolean;
}

export type PartitionsByNode = ReadonlyMap<string, readonly number[]>;
/** The nodes that may serve a partition, the leader first. */
type HoldersOf = (partition: number) => readonly string[];

/** After a failed read, other nodes are preferred for this long. Otherwise a lagging replica would delay every read. */
export const AVOID_MS = 5000;
/** Choosing a cover costs as much as a part of the read, so reads of the same partitions reuse it for this long. */
export const REUSE_MS = 100;

export class ReplicaCover {
  readonly #options: ReplicaCoverOptions;
  readonly #failedMs = new Map<string, number>();
  #last: { partitions: readonly number[]; cover: PartitionsByNode; chosenMs: number } | null = null;

  constructor(options: ReplicaCoverOptions) {
    this.#options = options;
  }

  /** The last cover, if it is recent and has exactly these partitions. */
  recent(partitions: readonly number[]): PartitionsByNode | null {
    const last = this.#last;
    if (last?.partitions.length !== partitions.length) return null;
    if (this.#options.clock.monotonicMs() - last.chosenMs >= REUSE_MS) return null;
    return partitions.every((partition, i) => partition === last.partitions[i]) ? last.cover : null;
  }

  /** Each partition must have a holder. */
  choose(partitions: readonly number[], holdersOf: HoldersOf): PartitionsByNode {
    const nowMs = this.#options.clock.monotonicMs();
    for (const [nodeId, failedMs] of this.#failedMs) if (nowMs - failedMs >= AVOID_MS) this.#failedMs.delete(nodeId);
    const candidates = partitions.map((partition) => this.#fromOwnPosition(this.#best(holdersOf(partition))));
    const nodeOf = new Map(cover(candidates, new Set()).map((nodeId, i) => [partitions[i]!, nodeId]));
    const byNode = Map.groupBy(partitions, (partition) => nodeOf.get(partition)!);
    this.#last = { partitions, cover: byNode, chosenMs: nowMs };
    return byNode;
  }

  failed(nodeId: string): void {
    this.#failedMs.set(nodeId, this.#options.clock.monotonicMs());
    this.#last = null;
  }

  #best(holders: readonly string[]): readonly string[] {
    const { isResponsive, roundTrips } = this.#options;
    const working = preferring(preferring(holders, isResponsive), (nodeId) => !this.#failedMs.has(nodeId));
    // A follower replaces the leader only if the follower is not farther away.
    const maxMs = roundTrips.fastestMs(working[0]!) + SAME_ZONE_MS;
    return working.filter((nodeId) => roundTrips.fastestMs(nodeId) <= maxMs);
  }

  /** Sorts the nodes in a circle that begins after this node. */
  #fromOwnPosition(nodes: readonly string[]): string[] {
    const sorted = nodes.toSorted((a, b) => (a < b ? -1 : 1));
    const before = sorted.filter((nodeId) => nodeId <= this.#options.nodeId);
    return [...sorted.slice(before.length), ...before];
  }
}
