// Every voter of a partition serves linearizable reads from its own replica, with one round trip to another voter.
// A read goes to its *preferred* node until this client keeps that node busy. Then the read goes to the least busy
// voter that is about as fast as the preferred node (see replica-probes.ts).
//
// A get prefers the leader. A *scan*, which is a range or a query, prefers the node of the client's endpoint if that
// node is a voter, because users list the nearest endpoint first. Otherwise a scan prefers the leader too.

import type { Channels } from './pool.ts';
import type { Alternative, ReplicaNode } from './replica-probes.ts';

/** With fewer calls in flight, gets cost less at the leader alone, where they share one confirmation. */
export const BUSY_CALLS = 16;
/**
 * A node that serves gets as a follower needs more peers to confirm its reads, which costs more than a small imbalance.
 * So a leader is relieved only if its demand exceeds this multiple of the mean.
 */
const EXCESS_DEMAND = 1.17;
/** A follower relieves a leader only if the follower's own demand is below this share of the leader's. */
const RELIEVING_DEMAND = 0.85;
/** A scan costs as much as dozens of gets. */
export const BUSY_SCANS = 2;

/** The route of a scan. */
export interface ScanRoute {
  readonly route: Channels;
  /** Counts the scan as load of its node until the page arrives. A scan whose consumer is slow is thus no load. */
  waitFor<T>(page: Promise<T>): Promise<T>;
}

/** Chooses the node for each read of one partition. */
export class ReplicaSet {
  readonly leader: ReplicaNode;
  /** Empty if the map does not name the voters. */
  readonly #voters: readonly ReplicaNode[];
  #followers: readonly Alternative[] | null = null;

  constructor(leader: ReplicaNode, voters: readonly ReplicaNode[]) {
    this.leader = leader;
    this.#voters = voters;
  }

  /** `meanDemand` is the mean of `demand` over all nodes. */
  ofGet(key: Uint8Array, meanDemand: number): Channels {
    let route: Channels = this.leader.route;
    const demand = ++this.leader.demand;
    let fewest = this.leader.callCount;
    if (fewest < BUSY_CALLS || demand <= EXCESS_DEMAND * meanDemand) return route;
    this.#followers ??= this.#alternativesTo(this.leader);
    for (const follower of this.#followers) {
      if (follower.node.demand >= RELIEVING_DEMAND * demand) continue;
      follower.requestProbe(key);
      const { callCount } = follower.node;
      if (callCount > fewest || follower.trustedChannel === null) continue;
      fewest = callCount;
      route = follower;
    }
    return route;
  }

  /**
   * `key` is a key of the scan. Scans avoid the connections that a stall closes: a scan would lose its work, and could
   * not resume if its read timestamp has left the history window.
   */
  ofScan(key: Uint8Array, endpoints: Channels): ScanRoute | null {
    if (this.#voters.length === 0) return null;
    const endpointId = endpoints.ready?.server.nodeId;
    const endpoint = this.#voters.find(({ route }) => route.name.nodeId === endpointId);
    const node = this.#withFewestScans(endpoint ?? this.leader, key);
    return {
      route: node === endpoint ? endpoints : node.route,
      waitFor: (page) => {
        node.scanCount++;
        return page.finally(() => node.scanCount--);
      },
    };
  }

  #withFewestScans(preferred: ReplicaNode, key: Uint8Array): ReplicaNode {
    if (preferred.scanCount < BUSY_SCANS) return preferred;
    let best = preferred;
    for (const alternative of this.#alternativesTo(preferred)) {
      alternative.requestProbe(key);
      const { node, trustedChannel } = alternative;
      if (node.scanCount <= best.scanCount && trustedChannel !== null && node.route.own !== null) best = node;
    }
    return best;
  }

  #alternativesTo(preferred: ReplicaNode): Alternative[] {
    return this.#voters.filter((node) => node !== preferred).map((node) => node.alternativeTo(preferred.route));
  }
}
