import { Fifo } from '../../base/fifo.js';
import type { Clock, Timer } from '../../ports/clock.js';

/** So many steps share a commit. More would only make the loop turn longer. */
const MAX_RUNNING = 4;
/**
 * The scan before a step and the applying after it take longer than its evaluation. With this factor,
 * steps get about two thirds of the main thread.
 */
const TIME_PER_EVALUATION = 4;
/** A longer time means that the process was paused, which is no reason to pause further. */
const MAX_EVALUATION_MS = 10;

/** Lets the builds and removals of all partitions take turns, and leaves time for clients. */
export class Pacer {
  readonly #clock: Clock;
  readonly #waiting = new Fifo<() => void>();
  readonly #sleeping = new Map<Timer, () => void>();
  #runningCount = 0;
  /** No step begins before this. */
  #nextMs = -Infinity;
  #isClosed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get #pauseMs(): number {
    return this.#nextMs - this.#clock.monotonicMs();
  }

  /** Runs `work` when it is its turn. */
  async run<T>(work: () => Promise<T>): Promise<T> {
    if (this.#runningCount < MAX_RUNNING) this.#runningCount++;
    else await new Promise<void>((resume) => this.#waiting.push(resume));
    try {
      // Another step may begin first, and then the pause goes on.
      while (this.#pauseMs >= 1 && !this.#isClosed) await this.sleep(this.#pauseMs);
      return await work();
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#runningCount--;
      else next();
    }
  }

  /** Runs the evaluation of a step, and delays later steps by the time that it takes. */
  timed(evaluate: () => void): void {
    const startedMs = this.#clock.monotonicMs();
    evaluate();
    const tookMs = Math.min(MAX_EVALUATION_MS, this.#clock.monotonicMs() - startedMs);
    this.#nextMs = Math.max(this.#nextMs, startedMs) + TIME_PER_EVALUATION * tookMs;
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
