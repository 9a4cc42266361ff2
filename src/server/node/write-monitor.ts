import type { CairnError } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import type { Clock, Timer } from '../../ports/clock.js';
import { every } from '../../replication/cluster/jobs.js';

const POLL_INTERVAL_MS = 500;
/** Shorter stalls of the disk are not logged. */
const TIMEOUT_MS = 2000;
/**
 * The shortage is over when no write was refused for this long. On a nearly full disk, single
 * writes get through.
 */
const CALM_MS = 10_000;

export interface WriteMonitorOptions {
  /** Returns the error with which writes are currently rejected, or null. */
  readonly refusal: () => CairnError | null;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Logs when this node refuses writes for longer than a moment, and when it has accepted them again
 * for a while.
 */
export class WriteMonitor {
  readonly #options: WriteMonitorOptions;
  /** When rejections were first and last observed. Null while writes are accepted. */
  #refused: { readonly sinceMs: number; lastMs: number } | null = null;
  #isReported = false;
  readonly #timer: Timer;

  constructor(options: WriteMonitorOptions) {
    this.#options = options;
    const poll = (): void => this.#observe(options.refusal(), options.clock.monotonicMs());
    poll();
    this.#timer = every(options.clock, POLL_INTERVAL_MS, poll);
  }

  close(): void {
    this.#timer.cancel();
  }

  #observe(refusal: CairnError | null, nowMs: number): void {
    const { logger } = this.#options;
    if (refusal !== null) {
      this.#refused ??= { sinceMs: nowMs, lastMs: nowMs };
      this.#refused.lastMs = nowMs;
      if (this.#isReported || nowMs - this.#refused.sinceMs < TIMEOUT_MS) return;
      this.#isReported = true;
      logger.warn({ code: refusal.code, reason: refusal.message }, 'writes are refused');
      return;
    }
    if (this.#refused === null || nowMs - this.#refused.lastMs < CALM_MS) return;
    const elapsedMs = Math.round(this.#refused.lastMs - this.#refused.sinceMs);
    if (this.#isReported) logger.info({ elapsedMs }, 'writes are accepted again');
    this.#refused = null;
    this.#isReported = false;
  }
}
