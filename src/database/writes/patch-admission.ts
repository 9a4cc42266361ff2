import { CairnError } from '../../base/errors.ts';
import { Fifo } from '../../base/fifo.ts';
import { SliceScheduler, type SchedulerClock } from '../../ports/slice-scheduler.ts';
import { SLICE_MS } from '../../ports/slice.ts';
import type { QueuePool, QueueQuota } from '../../ports/queue-pool.ts';

/**
 * Admission control for patches. A patch of a value of 1 MiB takes 10 to 50 ms. So all patches share
 * one time slice of each loop turn, and the node sends heartbeats and serves other requests in between.
 */
export class PatchAdmission {
  readonly #clock: SchedulerClock;
  readonly #quota: QueueQuota;
  readonly #scheduler: SliceScheduler;
  /** When each waiting patch arrived, oldest first. */
  readonly #arrivalsMs = new Fifo<number>();
  #startedMs = 0;

  constructor(clock: SchedulerClock, queuePool: QueuePool) {
    this.#clock = clock;
    this.#quota = queuePool.quota('patches');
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
    const extra = { queuedMs: waitedMs };
    if (waitedMs >= maxWaitMs) {
      const problem = `the wait is ${waitedMs} ms, and its limit is ${Math.round(maxWaitMs)} ms`;
      throw new CairnError('overloaded', `the queue of patches is full: ${problem}; retry later`, { extra });
    }
    // A patch may enter while the queue has any room, so the last patch can exceed the limit.
    const refusal = this.#quota.refusal(1);
    if (refusal !== null) throw new CairnError(refusal.code, refusal.message, { extra });
    this.#arrivalsMs.push(nowMs);
    this.#quota.add(bytes);
    const admitted = this.#scheduler.wait();
    void admitted.then(() => {
      this.#arrivalsMs.shift();
      this.#quota.remove(bytes);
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
