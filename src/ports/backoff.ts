import type { Clock } from './clock.ts';
import type { Random } from './random.ts';

export function sleep(clock: Clock, delayMs: number): Promise<void> {
  return new Promise((resolve) => void clock.setTimer(delayMs, resolve));
}

/**
 * The delay after `failures` failed attempts in a row. It doubles from `firstMs` to `lastMs`, and is shortened by a
 * random part of up to a half. This jitter keeps callers that failed together from retrying together.
 */
export function backOffMs(random: Random, firstMs: number, lastMs: number, failures: number): number {
  // The power stays finite: 0 times Infinity is NaN.
  const delayMs = Math.min(lastMs, firstMs * 2 ** Math.min(failures - 1, 1000));
  return delayMs * (1 - random.uint32() / 0x2_0000_0000);
}

/** Attempts until a timeout. The pauses between them double from `firstMs` to `lastMs`. */
export class Backoff {
  readonly #clock: Clock;
  readonly #deadlineMs: number;
  readonly #lastMs: number;
  #pauseMs: number;

  constructor(clock: Clock, timeoutMs: number, firstMs: number, lastMs: number) {
    this.#clock = clock;
    this.#deadlineMs = clock.monotonicMs() + timeoutMs;
    this.#lastMs = lastMs;
    this.#pauseMs = firstMs;
  }

  /** True when the next attempt would come too late. */
  get areOver(): boolean {
    return this.#clock.monotonicMs() + this.#pauseMs >= this.#deadlineMs;
  }

  get leftMs(): number {
    return Math.max(0, this.#deadlineMs - this.#clock.monotonicMs());
  }

  /** Waits until the next attempt. */
  pause(): Promise<void> {
    const pauseMs = this.#pauseMs;
    this.#pauseMs = Math.min(2 * pauseMs, this.#lastMs);
    return sleep(this.#clock, pauseMs);
  }
}

/**
 * Whether the work has succeeded within `limitMs`. Resolves earlier if it has succeeded or failed.
 */
export function succeedsWithin(clock: Clock, work: Promise<unknown>, limitMs: number): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = clock.setTimer(limitMs, () => resolve(false));
    const end = (hasSucceeded: boolean): void => {
      timer.cancel();
      resolve(hasSucceeded);
    };
    work.then(
      () => end(true),
      () => end(false),
    );
  });
}
