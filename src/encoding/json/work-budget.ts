// Nothing interrupts the evaluation of a write, and a leader that is silent for a second is replaced. Sizes do not bound
// that time: a MiB of small numbers costs a hundred times as much as a string of a MiB, and a short pattern more still.
//
// So the code in this folder counts its work in *steps* of some 50 ns, and a budget ends the work when the steps are used
// up. All of it is synchronous, so the thread has one counter, and no function has to pass a budget on.

import { CairnError } from '../../base/errors.ts';

/** The limit for a patch, and for a transaction in one partition. */
export const MAX_WORK_STEPS = 4_500_000;
/** A larger value raises the limit in proportion, so that a value of any allowed size can be patched. */
const MAX_USUAL_VALUE_BYTES = 4 << 20;

const counter = { steps: 0, maxSteps: Infinity };
/** `WorkBudget.run` replaces this error, and any error that a caller has made of it. */
const USED_UP = new CairnError('too_large', 'the work budget is used up');

/** Throws only within `WorkBudget.run`. */
export function spend(steps: number): void {
  if ((counter.steps += steps) > counter.maxSteps) throw USED_UP;
}

/** The difference of two results is the work between the calls, apart from that of whole runs of a budget. */
export function spentSteps(): number {
  return counter.steps;
}

export class WorkBudget {
  readonly #usualSteps: number;
  #maxSteps: number;
  #steps = 0;

  constructor(maxSteps: number = MAX_WORK_STEPS) {
    this.#usualSteps = this.#maxSteps = maxSteps;
  }

  get steps(): number {
    return this.#steps;
  }

  /** Call this before the `run` that works on the value. */
  allowFor(valueBytes: number): void {
    this.#maxSteps = Math.max(this.#maxSteps, Math.floor((this.#usualSteps * valueBytes) / MAX_USUAL_VALUE_BYTES));
  }

  /** Throws `too_large` as soon as all runs together exceed the limit. */
  run<T>(work: () => T): T {
    const { steps, maxSteps } = counter;
    counter.steps = this.#steps;
    counter.maxSteps = this.#maxSteps;
    try {
      return work();
    } catch (error) {
      throw counter.steps > counter.maxSteps ? tooMuchWork(this.#maxSteps) : error;
    } finally {
      this.#steps = counter.steps;
      counter.steps = steps;
      counter.maxSteps = maxSteps;
    }
  }
}

function tooMuchWork(maxSteps: number): CairnError {
  const problem = `the request needs more than ${maxSteps} steps of work, and would block the node`;
  const remedy = 'split it into several requests, or use fewer paths, conditions and patterns';
  return new CairnError('too_large', `${problem}; ${remedy}`, { extra: { maxSteps } });
}
