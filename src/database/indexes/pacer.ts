import { Semaphore } from '../../base/semaphore.js';
import type { Clock, Timer } from '../../ports/clock.js';

/** This many steps share a commit. More steps would only make the loop turn longer. */
export const MAX_RUNNING = 4;
/**
 * The scan before a step and the applying after it take longer than its evaluation. With this factor,
 * steps get about two thirds of the main thread.
 */
const TIME_PER_EVALUATION = 4;
/** A longer time means that the process was paused, which is no reason to pause further. */
const MAX_EVALUATION_MS = 10;

/** Throttles the index builds and removals of all partitions, to leave time for clients. */
export class Pacer {
  readonly #clock: Clock;
  readonly #permits = new Semaphore(MAX_RUNNING);
  readonly #sleeping = new Map<Timer, () => void>();
  /** No step begins before this. */
  #nextMs = -Infinity;
  #isClosed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get #pauseMs(): number {
    return this.#nextMs - this.#clock.monotonicMs();
  }

  /** Runs `work` when a permit is available and the pause after earlier steps is over. */
  run<T>(work: () => Promise<T>): Promise<T> {
    return this.#permits.run(async () => {
      // Another step may begin first, which extends the pause.
      while (this.#pauseMs >= 1 && !this.#isClosed) await this.sleep(this.#pauseMs);
      // The step's time counts from here, because TIME_PER_EVALUATION includes the scan.
      this.#nextMs = Math.max(this.#nextMs, this.#clock.monotonicMs());
      return work();
    });
  }

  /** Runs the evaluation of a step, and delays later steps by `weight` times the time that it takes. */
  timed(evaluate: () => void, weight = 1): void {
    const startedMs = this.#clock.monotonicMs();
    evaluate();
    const tookMs = Math.min(MAX_EVALUATION_MS, this.#clock.monotonicMs() - startedMs);
    this.#nextMs += TIME_PER_EVALUATION * weight * tookMs;
  }

  /** Resolves after the delay, or at `close`. */
  sleep(delayMs: number): Promise<void> {
    if (this.#isClosed) return Promise.resolve();
    return new Promise((resolve) => {
      const timer = this.#clock.setTimer(delayMs, () => {
        this.#sleeping.delete(timer);
        resolve();
      });
      this.#sleeping.set(timer, resolve);
    });
  }

  close(): void {
    this.#isClosed = true;
    for (const [timer, resolve] of this.#sleeping) {
      timer.cancel();
      resolve();
    }
    this.#sleeping.clear();
  }
}
