// A histogram of `perf_hooks` forgets old samples only when it is reset. If a scrape reset it, each
// of two scrapers would miss the stalls that the other has seen. So two histograms record the same
// delays, a timer resets them in turns, and a scrape reads the older one.
import type { Clock, Timer } from '../../ports/clock.ts';
import { every } from '../../replication/cluster/jobs.ts';
import type { FinishedSample } from './durations.ts';

export const LOOP_DELAY_METRIC = 'cairn_event_loop_delay_seconds';

/**
 * How often the event loop's delay is sampled. Each sample wakes the process, so a shorter interval
 * costs an idle node noticeable CPU time.
 */
export const LOOP_DELAY_RESOLUTION_MS = 20;

/** Prometheus scrapes once a minute by default, and must see every stall. */
const ROTATION_MS = 60_000;
const QUANTILES = [0.5, 0.9, 0.99, 0.999];

/** Event-loop delay in nanoseconds, as `perf_hooks` measures it. */
export interface LoopDelay {
  readonly count: number;
  /** NaN without a sample. */
  readonly mean: number;
  readonly max: number;
  percentile(percentile: number): number;
  reset(): void;
}

export class LoopDelaySummary {
  #older: LoopDelay;
  #newer: LoopDelay;
  /** The totals up to the last reset of the newer histogram. */
  #before = { sum: 0, count: 0 };
  #highestSum = 0;
  readonly #timer: Timer;

  constructor(clock: Pick<Clock, 'setTimer'>, startHistogram: () => LoopDelay) {
    this.#older = startHistogram();
    this.#newer = startHistogram();
    this.#timer = every(clock, ROTATION_MS, () => {
      this.#before = this.#totals();
      [this.#older, this.#newer] = [this.#newer, this.#older];
      this.#newer.reset();
    });
  }

  /** As in every summary, sum and count cover the whole life of the process. */
  samples(): FinishedSample[] {
    const { sum, count } = this.#totals();
    return [
      ...QUANTILES.map((quantile) => ({
        labels: { quantile },
        value: delaySeconds(this.#older.percentile(quantile * 100)),
      })),
      { labels: { quantile: 1 }, value: delaySeconds(this.#older.max) },
      { metricName: `${LOOP_DELAY_METRIC}_sum`, labels: {}, value: sum },
      { metricName: `${LOOP_DELAY_METRIC}_count`, labels: {}, value: count },
    ];
  }

  close(): void {
    this.#timer.cancel();
  }

  #totals(): { sum: number; count: number } {
    const { count, mean } = this.#newer;
    // A timer that fires early lowers the sum, which Prometheus would take for a restart.
    if (count > 0) this.#highestSum = Math.max(this.#highestSum, this.#before.sum + count * delaySeconds(mean));
    return { sum: this.#highestSum, count: this.#before.count + count };
  }
}

/** `perf_hooks` measures the time between ticks of a timer, so each sample includes its period. */
export function delaySeconds(nanoseconds: number): number {
  return Math.max(0, nanoseconds / 1e9 - LOOP_DELAY_RESOLUTION_MS / 1000);
}
