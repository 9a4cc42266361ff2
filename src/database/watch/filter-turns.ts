import { Fifo } from '../../base/fifo.js';
import type { Clock } from '../../ports/clock.js';
import { SLICE_MS } from '../../ports/slice.js';

/** A job that needs more than this lets the others go first. */
const QUANTUM_MS = 1;
/** A filter is costly after so many whole quanta in a row. One may be a garbage collection. */
const COSTLY_QUANTA = 3;

export type TurnClock = Pick<Clock, 'monotonicMs' | 'defer' | 'setTimer'>;

/** A filter's work on a list of values. */
export interface FilterJob {
  /** Jobs of one filter share this, so a filter is known to be costly before its next job begins. */
  readonly filter: { fullQuanta: number };
  /** Looks at the next value. Returns false when the job has ended, and never throws. */
  step(): boolean;
}

/**
 * Spreads the filters of all watches over loop turns. They have a slice of each turn together.
 * Costly filters wait in a queue of their own, which gets what the others leave of the slice, but
 * at least one value. If that value overruns the slice, the queue pauses for as long: a write or a
 * change takes many loop turns, and would otherwise wait for such a value in each.
 */
export class FilterTurns {
  readonly #clock: TurnClock;
  readonly #cheap = new Fifo<FilterJob>();
  readonly #costly = new Fifo<FilterJob>();
  /** The time that filters have taken in this loop turn. */
  #spentMs = 0;
  #isTurnDue = false;
  #isPaused = false;

  constructor(clock: TurnClock) {
    this.#clock = clock;
  }

  /** A cheap job runs at once if the turn has time left. */
  add(job: FilterJob): void {
    if (job.filter.fullQuanta >= COSTLY_QUANTA) this.#costly.push(job);
    else if (this.#spentMs < SLICE_MS) this.#run(job);
    else this.#cheap.push(job);
    this.#awaitTurn();
  }

  #run(job: FilterJob): void {
    const beganMs = this.#clock.monotonicMs();
    let spentMs = 0;
    let goesOn = true;
    while (goesOn && spentMs < QUANTUM_MS) {
      goesOn = job.step();
      spentMs = this.#clock.monotonicMs() - beganMs;
    }
    this.#spentMs += spentMs;
    const { filter } = job;
    filter.fullQuanta = spentMs >= QUANTUM_MS ? filter.fullQuanta + 1 : 0;
    if (goesOn) (filter.fullQuanta >= COSTLY_QUANTA ? this.#costly : this.#cheap).push(job);
  }

  #awaitTurn(): void {
    if (this.#isTurnDue) return;
    this.#isTurnDue = true;
    this.#clock.defer(() => this.#beginTurn());
  }

  #beginTurn(): void {
    this.#isTurnDue = false;
    this.#spentMs = 0;
    if (this.#cheap.length === 0 && (this.#costly.length === 0 || this.#isPaused)) return;
    while (this.#cheap.length > 0 && this.#spentMs < SLICE_MS) this.#run(this.#cheap.shift()!);
    if (!this.#isPaused) this.#runCostly();
    this.#awaitTurn();
  }

  #runCostly(): void {
    const beforeMs = this.#spentMs;
    while (this.#costly.length > 0) {
      this.#run(this.#costly.shift()!);
      if (this.#spentMs >= SLICE_MS) break;
    }
    const spentMs = this.#spentMs - beforeMs;
    if (spentMs <= SLICE_MS + QUANTUM_MS) return;
    this.#isPaused = true;
    this.#clock.setTimer(spentMs, () => {
      this.#isPaused = false;
      this.#awaitTurn();
    });
  }
}
