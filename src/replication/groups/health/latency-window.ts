import type { Clock } from '../../../ports/clock.ts';

const WINDOW_INTERVALS = 8;

/** Summarizes the recent latency of one resource. Each interval in which the resource is used yields one sample. */
export class LatencyWindow {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #samples: number[] = [];
  /** The latest sample at the end of each interval, including idle intervals. */
  readonly #latest: number[] = [];
  #sumMs = 0;
  #count = 0;
  /** When the operation that is being timed began. */
  #startedMs: number | null = null;

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
  }

  get isTiming(): boolean {
    return this.#startedMs !== null;
  }

  get latestMs(): number {
    return this.#samples.at(-1) ?? 0;
  }

  /** The latency that the latest sample and most other samples reach. A short stall does not raise it. */
  get sustainedMs(): number {
    const sorted = this.#samples.toSorted((a, b) => a - b);
    return Math.min(this.latestMs, sorted[(sorted.length - 1) >> 1] ?? 0);
  }

  get peakMs(): number {
    return Math.max(0, ...this.#latest);
  }

  add(latencyMs: number): void {
    this.#sumMs += latencyMs;
    this.#count++;
  }

  /** Times one operation at a time. Errors are ignored, because the resource's real users report them. */
  time(operation: Promise<unknown>): void {
    const startedMs = this.#clock.monotonicMs();
    this.#startedMs = startedMs;
    const ended = (): void => {
      this.#startedMs = null;
      this.add(this.#clock.monotonicMs() - startedMs);
    };
    operation.then(ended, ended);
  }

  /** An operation that hangs counts with its age, in every interval. */
  endInterval(): void {
    if (this.#count > 0) slide(this.#samples, this.#sumMs / this.#count);
    else if (this.#startedMs !== null) {
      const ageMs = this.#clock.monotonicMs() - this.#startedMs;
      // A younger operation does not show yet whether the latency has fallen.
      slide(this.#samples, Math.max(ageMs, this.latestMs));
    }
    slide(this.#latest, this.latestMs);
    this.#sumMs = 0;
    this.#count = 0;
  }
}

function slide(window: number[], value: number): void {
  if (window.push(value) > WINDOW_INTERVALS) window.shift();
}
