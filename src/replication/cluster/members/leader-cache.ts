import { AssertionFailure } from '../../../base/assert.ts';
import type { LedPartition, NodeReport } from '../../../encoding/codec/report-protocol.ts';
import type { Clock, Timer } from '../../../ports/clock.ts';

/** The polling interval while `isNeeded`, and the minimum interval between polls while a request waits for a leader. */
const ASK_EVERY_MS = 1000;
const ASK_AGAIN_MS = 20;
const ANSWER_MS = 1000;
/** A cached leader expires after this long without a report. Until then, a former leader can name its successor. */
const LEADER_TTL_MS = 3500;

/** A partition as its leader reported it. */
export interface HeardReport extends LedPartition {
  readonly leader: string;
  /** When the report arrived, by this node's monotonic clock. */
  readonly heardMs: number;
}

export interface LeaderCacheOptions {
  readonly clock: Clock;
  /** The other nodes of the cluster, as they are now. */
  readonly others: () => readonly string[];
  /** Rejects when the node does not answer. */
  readonly ask: (nodeId: string, timeoutMs: number) => Promise<NodeReport>;
}

interface Known {
  leader: string | null;
  /** When it was last heard of as the leader. */
  ledMs: number;
  /** The latest term that a leader reported. */
  term: number;
  report: HeardReport | null;
}

/**
 * Caches the leader, term and replica nodes of partitions that other nodes store, by polling those nodes. An outdated
 * entry is harmless: a node that no longer leads rejects the request, and the caller tries another node.
 */
export class LeaderCache {
  readonly #options: LeaderCacheOptions;
  readonly #clock: Clock;
  readonly #known = new Map<number, Known>();
  /** Maps each node to the partitions that it holds. */
  readonly #held = new Map<string, ReadonlySet<number>>();
  /** The requests that are in progress. */
  readonly #asking = new Map<string, Promise<void>>();
  #askedMs = -Infinity;
  #timer: Timer | null = null;
  #isNeeded: () => boolean = () => false;
  #isClosed = false;

  constructor(options: LeaderCacheOptions) {
    this.#options = options;
    this.#clock = options.clock;
  }

  /** Asks every second from now on, while `isNeeded`. */
  start(isNeeded: () => boolean): void {
    if (this.#isClosed) return;
    this.#isNeeded = isNeeded;
    if (isNeeded()) void this.refresh();
    this.#timer = this.#clock.setTimer(ASK_EVERY_MS, () => this.start(isNeeded));
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  // --- Lookups.

  /** Null when nobody is known to lead the partition. */
  leaderOf(partition: number): string | null {
    const known = this.#known.get(partition);
    return known !== undefined && this.#clock.monotonicMs() - known.ledMs < LEADER_TTL_MS ? known.leader : null;
  }

  /** The leader of the latest known term. `leader` is the leader that the local replica knows in `term`. */
  latestLeaderOf(partition: number, term: number, leader: string | null): string | null {
    const known = this.#known.get(partition);
    if (known === undefined || (leader !== null && known.term <= term)) return leader;
    return this.leaderOf(partition) ?? leader;
  }

  /** The last report of the partition by a node that led it, or null. */
  report(partition: number): HeardReport | null {
    return this.#known.get(partition)?.report ?? null;
  }

  /** The nodes that have a replica, as they said last. The leader is the first. */
  holdersOf(partition: number): readonly string[] {
    const leader = this.leaderOf(partition);
    const holders = leader === null ? [] : [leader];
    for (const [nodeId, held] of this.#held) if (nodeId !== leader && held.has(partition)) holders.push(nodeId);
    return holders;
  }

  // --- Updates.

  /**
   * Records that `nodeId` did not serve a request as leader. `leader` is its hint: '' for none, null for no response.
   */
  refused(partition: number, nodeId: string, leader: string | null): void {
    const known = this.#known.get(partition);
    if (known?.leader === nodeId && leader !== null) {
      known.leader = leader === '' || leader === nodeId ? null : leader;
      known.ledMs = this.#clock.monotonicMs();
    }
    this.hurry();
  }

  /** Polls again soon, because a request is waiting for a leader. */
  hurry(): void {
    if (this.#clock.monotonicMs() - this.#askedMs >= ASK_AGAIN_MS) void this.refresh();
  }

  /** The node can be asked from now on. */
  connected(nodeId: string): void {
    if (this.#isNeeded()) void this.#ask(nodeId);
  }

  /** Asks all other nodes; resolves when each has answered, or was silent for too long. */
  async refresh(): Promise<void> {
    if (this.#isClosed) return;
    this.#askedMs = this.#clock.monotonicMs();
    const others = this.#options.others();
    // Nodes that have left the cluster hold nothing any more.
    for (const nodeId of this.#held.keys()) if (!others.includes(nodeId)) this.#held.delete(nodeId);
    await Promise.all(others.map((nodeId) => this.#ask(nodeId)));
  }

  /** Only one request to a node is in progress at a time. */
  #ask(nodeId: string): Promise<void> {
    return this.#asking.getOrInsertComputed(nodeId, () =>
      this.#fetchReport(nodeId).finally(() => this.#asking.delete(nodeId)),
    );
  }

  async #fetchReport(nodeId: string): Promise<void> {
    try {
      this.heard(nodeId, await this.#options.ask(nodeId, ANSWER_MS));
    } catch (error) {
      if (error instanceof AssertionFailure) throw error;
    }
  }

  heard(nodeId: string, { led, held }: NodeReport): void {
    const heardMs = this.#clock.monotonicMs();
    this.#held.set(nodeId, new Set(held));
    for (const report of led) {
      const { partition, term } = report;
      // An old leader that is cut off does not know that it was replaced.
      if (term < (this.#known.get(partition)?.term ?? 0)) continue;
      this.#known.set(partition, {
        leader: nodeId,
        ledMs: heardMs,
        term,
        report: { ...report, leader: nodeId, heardMs },
      });
    }
  }
}
