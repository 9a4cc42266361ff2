import { CairnError } from '../../base/errors.js';
import { Fifo } from '../../base/fifo.js';
import { SliceScheduler, type SchedulerClock } from '../../ports/slice-scheduler.js';
import { SLICE_MS } from '../../ports/slice.js';

/**
 * Admission control for patches. A patch of a value of 1 MiB takes 10 to 50 ms. So all patches share
 * one time slice of each loop turn, and the node sends heartbeats and serves other requests in between.
 */
export class PatchAdmission {
  readonly #clock: SchedulerClock;
  readonly #maxBytes: number;
  readonly #scheduler: SliceScheduler;
  /** When each waiting patch arrived, oldest first. */
  readonly #arrivalsMs = new Fifo<number>();
  #waitingBytes = 0;
  #startedMs = 0;

  constructor(clock: SchedulerClock, maxBytes: number) {
    this.#clock = clock;
    this.#maxBytes = maxBytes;
    this.#scheduler = new SliceScheduler(clock, { budgetMs: SLICE_MS, accounting: 'charged' });
  }

  /** Whether a patch may be evaluated now. Otherwise it has to `wait`. */
  get hasTime(): boolean {
    return !this.#scheduler.isOver && this.#arrivalsMs.length === 0;
  }

  /** See `SliceScheduler.wait`. Throws `overloaded` if the queue is full, or its head has waited for `maxWaitMs`. */
  wait(bytes: number, maxWaitMs: number): Promise<void> {
    const nowMs = this.#clock.monotonicMs();
    const waitedMs = Math.round(nowMs - (this.#arrivalsMs.peek() ?? nowMs));
    if (waitedMs >= maxWaitMs || this.#waitingBytes >= this.#maxBytes) {
      const expected = `the queue of patches is full (its limits are ${Math.round(maxWaitMs)} ms and ${this.#maxBytes} bytes)`;
      throw new CairnError(
        'overloaded',
        `${expected}: the wait is ${waitedMs} ms, with ${this.#waitingBytes} bytes queued; retry`,
        { extra: { queuedMs: waitedMs } },
      );
    }
    this.#arrivalsMs.push(nowMs);
    this.#waitingBytes += bytes;
    const admitted = this.#scheduler.wait();
    void admitted.then(() => {
      this.#arrivalsMs.shift();
      this.#waitingBytes -= bytes;
    });
    return admitted;
  }

  beginEvaluation(): void {
    this.#startedMs = this.#clock.monotonicMs();
  }

  endEvaluation(): void {
    this.#scheduler.charge(this.#clock.monotonicMs() - this.#startedMs);
  }
}
