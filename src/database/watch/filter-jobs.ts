import { SliceScheduler, type SchedulerClock } from '../../ports/slice-scheduler.ts';
import { SLICE_MS } from '../../ports/slice.ts';

/** After this time, a job goes to the end of the queue. */
const QUANTUM_MS = 1;
/** A filter is costly after this many full quanta in a row. A single one may be due to garbage collection. */
const COSTLY_QUANTA = 3;

/** The work of one filter on a list of values. */
export interface FilterJob {
  /** All jobs of a filter share this count, so a filter is known to be costly before its next job begins. */
  readonly filter: { fullQuanta: number };
  /** Tests the next value. Returns false when the job has ended, and never throws. */
  step(): boolean;
}

/** Runs the filters of all watches in one time slice of each loop turn. Costly filters have low priority. */
export class FilterJobs {
  readonly #clock: SchedulerClock;
  readonly #scheduler: SliceScheduler;

  constructor(clock: SchedulerClock) {
    this.#clock = clock;
    this.#scheduler = new SliceScheduler(clock, { budgetMs: SLICE_MS, accounting: 'charged' });
  }

  add(job: FilterJob): void {
    if (job.filter.fullQuanta >= COSTLY_QUANTA || this.#scheduler.isOver) this.#enqueue(job);
    else this.#runQuantum(job);
  }

  #enqueue(job: FilterJob): void {
    if (job.filter.fullQuanta >= COSTLY_QUANTA) this.#scheduler.enqueueBackground(() => this.#runQuantum(job));
    else this.#scheduler.enqueue(() => this.#runQuantum(job));
  }

  #runQuantum(job: FilterJob): void {
    const beganMs = this.#clock.monotonicMs();
    let spentMs = 0;
    let hasMore = true;
    while (hasMore && spentMs < QUANTUM_MS) {
      hasMore = job.step();
      spentMs = this.#clock.monotonicMs() - beganMs;
    }
    this.#scheduler.charge(spentMs);
    job.filter.fullQuanta = spentMs >= QUANTUM_MS ? job.filter.fullQuanta + 1 : 0;
    if (hasMore) this.#enqueue(job);
  }
}
