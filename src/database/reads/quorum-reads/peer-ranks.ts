// Either follower can confirm the reads of a partition. If each partition asked its fastest follower, a node of a large
// cluster would contact nearly every other node in each round, and a packet costs more than ten reads. So a round
// chooses few nodes that cover its partitions (set-cover.ts). A partition gives up its fastest follower only for
// a follower that is equally near and responsive.

import { bugPlanted } from '../../../base/mutations.ts';
import type { RoundTrips } from '../../../replication/peers/round-trips.ts';
import type { Clock } from '../../../ports/clock.ts';
import { SAME_ZONE_MS } from '../set-cover.ts';

/** A node that is silent for this long delays no more reads: they take another path. */
export const CONFIRM_TIMEOUT_MS = 250;
/** A response that takes this long is late. Shorter delays are normal for a busy node. */
export const LATE_MS = 10;
/**
 * A rank is recent for this long. Otherwise one late response of the nearest node would send all later reads to a
 * distant node.
 */
const RANK_MS = 1000;
/** A node that has failed is not chosen to save a packet for this long. By then, a silent connection is closed. */
const FAILURE_MS = 10_000;

/** Another node, as the reads of this node have experienced it. */
export interface RankedPeer {
  readonly nodeId: string;
  /** The last round trip in ms. A failure ranks behind all round trips, and behind earlier failures. */
  rank: number;
  rankedMs: number;
}

export interface PeerRanksOptions {
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly roundTrips: RoundTrips;
  readonly host: { readonly health: { isHealthy(nodeId: string): boolean; isResponding(nodeId: string): boolean } };
}

export class PeerRanks {
  readonly #options: PeerRanksOptions;
  readonly #peers = new Map<string, RankedPeer>();
  #failures = 0;

  constructor(options: PeerRanksOptions) {
    this.#options = options;
  }

  /** The number of nodes that reads have considered since the start. */
  get count(): number {
    return this.#peers.size;
  }

  of(nodeId: string): RankedPeer {
    let peer = this.#peers.get(nodeId);
    if (peer === undefined) this.#peers.set(nodeId, (peer = { nodeId, rank: 0, rankedMs: -Infinity }));
    return peer;
  }

  responded(peer: RankedPeer, tookMs: number): void {
    peer.rank = Math.min(tookMs, CONFIRM_TIMEOUT_MS);
    peer.rankedMs = this.#options.clock.monotonicMs();
  }

  failed(peer: RankedPeer): void {
    peer.rank = CONFIRM_TIMEOUT_MS + ++this.#failures;
    peer.rankedMs = this.#options.clock.monotonicMs();
  }

  /** Whether the node is healthy, and has not just failed. */
  isAvailable(peer: RankedPeer): boolean {
    const hasJustFailed = peer.rank > CONFIRM_TIMEOUT_MS && this.#ageMs(peer) < RANK_MS;
    return !hasJustFailed && this.#options.host.health.isHealthy(peer.nodeId);
  }

  /** Whether the node is in this zone, and its last response was not late. */
  isPrompt({ nodeId, rank }: RankedPeer): boolean {
    return rank < LATE_MS && this.#options.roundTrips.fastestMs(nodeId) < SAME_ZONE_MS;
  }

  /** The followers that may confirm a partition: the fastest follower, and then the other if it is nearly as good. */
  candidates(first: RankedPeer, second: RankedPeer | undefined): readonly RankedPeer[] {
    if (second === undefined) return [first];
    const best = this.#rankOf(second) < this.#rankOf(first) ? second : first;
    const other = best === first ? second : first;
    return this.#mayReplace(other, best) ? [best, other] : [best];
  }

  #mayReplace(other: RankedPeer, best: RankedPeer): boolean {
    const { roundTrips, host } = this.#options;
    if (!host.health.isHealthy(other.nodeId) || !host.health.isResponding(other.nodeId)) return false;
    if (roundTrips.fastestMs(other.nodeId) > roundTrips.fastestMs(best.nodeId) + SAME_ZONE_MS) return false;
    if (other.rank > CONFIRM_TIMEOUT_MS) return this.#ageMs(other) >= FAILURE_MS;
    return other.rank < best.rank + LATE_MS || this.#ageMs(other) >= RANK_MS;
  }

  #rankOf(peer: RankedPeer): number {
    const { roundTrips, host } = this.#options;
    const { nodeId, rank } = peer;
    // A new leader has not asked its predecessor yet, which may be frozen.
    if (!host.health.isResponding(nodeId)) return Infinity;
    // A slow node is asked only if the other follower has failed.
    if (!host.health.isHealthy(nodeId)) return Math.max(CONFIRM_TIMEOUT_MS, rank);
    if (roundTrips.longestMs === 0 || bugPlanted('latency-pair-read-stays-far')) return rank;
    return this.#ageMs(peer) < RANK_MS ? rank : roundTrips.toMs(nodeId);
  }

  #ageMs({ rankedMs }: RankedPeer): number {
    return this.#options.clock.monotonicMs() - rankedMs;
  }
}
