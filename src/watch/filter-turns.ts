import { Fifo } from '../base/fifo.js';
import type { Clock } from '../ports/clock.js';
import { SLICE_MS } from '../ports/slice.js';

/** A job that needs more than this lets the others go first. */
const QUANTUM_MS = 1;

/** A filter's work on a list of values. */
export interface FilterJob {
  /** Jobs of one filter share this, so a filter is known to be costly before its next job begins. */
  readonly filter: { isCostly: boolean };
  /** Looks at the next value. Returns false when the job has ended, and never throws. */
  step(): boolean;
}

/**
 * Spreads the filters of all watches over loop turns. They have a slice of each turn together.
 * Costly filters wait in a queue of their own, which gets what the others leave of the slice, but
 * at least one value. So they delay only each other.
 */
export class FilterTurns {
  readonly #clock: Pick<Clock, 'monotonicMs' | 'defer'>;
  readonly #cheap = new Fifo<FilterJob>();
  readonly #costly = new Fifo<FilterJob>();
  /** The time that filters have taken in this loop turn. */
  #spentMs = 0;
  #isTurnDue = false;

  constructor(clock: Pick<Clock, 'monotonicMs' | 'defer'>) {
    this.#clock = clock;
  }

  /** A cheap job runs at once if the turn has time left. */
  add(job: FilterJob): void {
    if (job.filter.isCostly) this.#costly.push(job);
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
    job.filter.isCostly = spentMs >= QUANTUM_MS;
    if (goesOn) this.#costly.push(job);
  }

  #awaitTurn(): void {
    if (this.#isTurnDue) return;
    this.#isTurnDue = true;
    this.#clock.defer(() => this.#beginTurn());
  }

  #beginTurn(): void {
    this.#isTurnDue = false;
    this.#spentMs = 0;
    if (this.#cheap.length + this.#costly.length === 0) return;
    while (this.#cheap.length > 0 && this.#spentMs < SLICE_MS) this.#run(this.#cheap.shift()!);
    while (this.#costly.length > 0) {
      this.#run(this.#costly.shift()!);
      if (this.#spentMs >= SLICE_MS) break;
    }
    this.#awaitTurn();
  }
}
