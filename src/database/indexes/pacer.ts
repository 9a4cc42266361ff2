import { Semaphore } from '../../base/semaphore.ts';
import type { Clock, Timer } from '../../ports/clock.ts';

/** This many steps share a commit. More steps would only make the loop turn longer. */
export const MAX_RUNNING = 4;
/**
 * The scan before a step and the applying after it take longer than its evaluation. With this factor,
 * steps get about two thirds of the main thread.
 */
const TIME_PER_EVALUATION = 4;
/**
 * The factors for a step that only copies rows from a worker. That worker and the more frequent flushes use other
 * cores, so the build leaves more time while the node serves clients.
 */
const TIME_PER_COPY = { alone: 10, besideClients: 32 };
/** The node serves clients if its count of requests has changed in such a period. */
const REQUEST_POLL_MS = 100;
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
  readonly #requestCount: () => number;
  #requests = { polledMs: -Infinity, count: 0, hasChanged: false };

  /** `requestCount` returns how many reads and writes the node has served. */
  constructor(clock: Clock, requestCount: () => number) {
    this.#clock = clock;
    this.#requestCount = requestCount;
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

  /** Runs the evaluation of a step, and delays later steps in proportion to the time that it takes. */
  timed(evaluate: () => void, onlyCopies = false): void {
    const startedMs = this.#clock.monotonicMs();
    evaluate();
    const tookMs = Math.min(MAX_EVALUATION_MS, this.#clock.monotonicMs() - startedMs);
    this.#nextMs += tookMs * (onlyCopies ? this.#timePerCopy(startedMs) : TIME_PER_EVALUATION);
  }

  #timePerCopy(nowMs: number): number {
    if (nowMs - this.#requests.polledMs >= REQUEST_POLL_MS) {
      const count = this.#requestCount();
      this.#requests = { polledMs: nowMs, count, hasChanged: count !== this.#requests.count };
    }
    return this.#requests.hasChanged ? TIME_PER_COPY.besideClients : TIME_PER_COPY.alone;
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
