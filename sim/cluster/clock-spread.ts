import { MIN_STEP_MS } from '../../src/base/clock-steps.ts';
import type { Scheduler } from '../ports/scheduler.ts';
import type { Host } from './host.ts';

/** Covers how far a healthy revision clock is ahead of the wall clocks. */
const MARGIN_MS = 5000;

/** Tells whether the faults so far could have put any revision a whole clock step ahead of any wall clock. */
export class ClockSpread {
  static readonly #spreads = new WeakMap<Scheduler, ClockSpread>();
  readonly #scheduler: Scheduler;
  readonly #clusters: { readonly hosts: readonly Host[] }[] = [];
  /** The extremes of all wall clocks, relative to the world's time. */
  #lowestMs = Infinity;
  #highestMs = -Infinity;
  #leadMs = MARGIN_MS;

  private constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /** The clusters of a world share one spread, because a promoted standby continues the revisions of its source. */
  static join(scheduler: Scheduler, cluster: { readonly hosts: readonly Host[] }): ClockSpread {
    const spread = ClockSpread.#spreads.getOrInsertComputed(scheduler, () => new ClockSpread(scheduler));
    spread.#clusters.push(cluster);
    return spread;
  }

  crashed(leadMs: number): void {
    this.#leadMs += leadMs;
  }

  /** Once true, it stays true. */
  allowsStep(): boolean {
    for (const { hosts } of this.#clusters) {
      for (const { machine } of hosts) {
        const offsetMs = machine.clock.wallMs() - this.#scheduler.nowMs;
        this.#lowestMs = Math.min(this.#lowestMs, offsetMs);
        this.#highestMs = Math.max(this.#highestMs, offsetMs);
      }
    }
    // The spread counts twice, because a drifting node can carry the highest time further while its own clock is low.
    return 2 * (this.#highestMs - this.#lowestMs) + this.#leadMs >= MIN_STEP_MS;
  }
}
