// All queries of a node together get SLICE_MS of each loop turn, so that other requests wait no
// longer beside 64 queries than beside one. Half of that time is for short queries, which therefore
// never queue behind long ones. A query counts as short until its work was interrupted twice. Long
// queries take their half in turn (round robin).

import { SliceScheduler, type SchedulerClock } from '../../ports/slice-scheduler.ts';
import { SLICE_MS, type TimeSlice } from '../../ports/slice.ts';

/** The first interruption may come at once, if other queries have used most of the time. */
const SHORT_INTERRUPTIONS = 2;

export class QuerySlices {
  readonly #short: SliceScheduler;
  readonly #long: SliceScheduler;

  constructor(clock: SchedulerClock) {
    const options = { budgetMs: SLICE_MS / 2, accounting: 'elapsed' } as const;
    this.#short = new SliceScheduler(clock, options);
    this.#long = new SliceScheduler(clock, { ...options, maxTasksPerTurn: 1 });
  }

  /** The time slice of one query. `isLong`: the query continues work that was too much for one step. */
  slice(isLong = false): TimeSlice {
    return new QuerySlice(isLong ? this.#long : this.#short, this.#long);
  }
}

class QuerySlice implements TimeSlice {
  #scheduler: SliceScheduler;
  readonly #long: SliceScheduler;
  #interruptions = 0;

  constructor(scheduler: SliceScheduler, long: SliceScheduler) {
    this.#scheduler = scheduler;
    this.#long = long;
  }

  get startedMs(): number {
    return this.#scheduler.startedMs;
  }

  get isOver(): boolean {
    return this.#scheduler.isOver;
  }

  /** Reads the clock each time: one large value or one `$regex` can take milliseconds. */
  step(): boolean {
    if (!this.#scheduler.isOver) return false;
    this.#interruptions++;
    return true;
  }

  turn(): Promise<void> {
    if (this.#interruptions >= SHORT_INTERRUPTIONS) this.#scheduler = this.#long;
    return this.#scheduler.wait();
  }
}

/** Cancels work that only knows its time slice: `turn` rejects as soon as `reason` returns an error. */
export class CancellableSlice implements TimeSlice {
  readonly #slice: TimeSlice;
  readonly #reason: () => Error | null;

  constructor(slice: TimeSlice, reason: () => Error | null) {
    this.#slice = slice;
    this.#reason = reason;
  }

  get startedMs(): number {
    return this.#slice.startedMs;
  }

  get isOver(): boolean {
    return this.#slice.isOver;
  }

  step(): boolean {
    return this.#reason() !== null || this.#slice.step();
  }

  async turn(): Promise<void> {
    await this.#slice.turn();
    const reason = this.#reason();
    if (reason !== null) throw reason;
  }
}
