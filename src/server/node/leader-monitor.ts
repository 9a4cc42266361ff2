import type { Logger } from '../../base/logger.js';
import type { Clock, Timer } from '../../ports/clock.js';
import { every } from '../../replication/cluster/jobs.js';

const POLL_INTERVAL_MS = 500;
/** An election should be over by then (rule recovery-within-5-s). */
const TIMEOUT_MS = 5000;

export interface LeaderMonitorOptions {
  readonly partitions: number;
  /** How many partitions have no known leader now. */
  readonly leaderless: () => number;
  /** The other nodes of the cluster that this one has no connection to. */
  readonly silentNodes: () => readonly string[];
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Logs when partitions have no leader for longer than an election takes, and when all have one
 * again. It warns again only when the number of leaderless partitions has doubled. So an outage of
 * 64 partitions logs at most seven warnings.
 */
export class LeaderMonitor {
  readonly #options: LeaderMonitorOptions;
  /** When the current outage began. Null while every partition has a leader. */
  #sinceMs: number | null = null;
  /** How many leaderless partitions the last warning of this outage named. */
  #reported = 0;
  readonly #timer: Timer;

  constructor(options: LeaderMonitorOptions) {
    this.#options = options;
    const poll = (): void => this.#observe(options.leaderless(), options.clock.monotonicMs());
    poll();
    this.#timer = every(options.clock, POLL_INTERVAL_MS, poll);
  }

  close(): void {
    this.#timer.cancel();
  }

  #observe(leaderless: number, nowMs: number): void {
    const { partitions, silentNodes, logger } = this.#options;
    if (leaderless > 0) {
      this.#sinceMs ??= nowMs;
      if (nowMs - this.#sinceMs < TIMEOUT_MS || leaderless < Math.max(1, 2 * this.#reported)) return;
      this.#reported = leaderless;
      logger.warn(
        { leaderless, partitions, notHeard: silentNodes() },
        'partitions have no leader: their requests fail until a majority of their nodes is connected',
      );
      return;
    }
    if (this.#reported > 0) {
      const elapsedMs = Math.round(nowMs - this.#sinceMs!);
      logger.info({ partitions, elapsedMs }, 'all partitions have a leader again');
    }
    this.#sinceMs = null;
    this.#reported = 0;
  }
}
