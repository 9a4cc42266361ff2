import { NodeClock } from '../../../src/platform/node-clock.ts';
import type { Timer } from '../../../src/ports/clock.ts';

const LONGEST_PAUSE_MS = 10_000;

/** Pauses between attempts take no time. Time limits end when the test says so. */
export class PromptClock extends NodeClock {
  readonly pausesMs: number[] = [];
  readonly #limits = new Set<() => void>();

  override setTimer(delayMs: number, callback: () => void): Timer {
    if (delayMs <= LONGEST_PAUSE_MS) {
      this.pausesMs.push(delayMs);
      const pause = setImmediate(callback);
      return { cancel: () => clearImmediate(pause) };
    }
    this.#limits.add(callback);
    return { cancel: () => void this.#limits.delete(callback) };
  }

  /** All time limits that are set now are exceeded. */
  exceedLimits(): void {
    const due = [...this.#limits];
    this.#limits.clear();
    for (const callback of due) callback();
  }
}
