import type { Revision } from '../lsm/row-key.js';
import type { Age, Attempt } from './attempt.js';
import type { Committed } from './resolve-step.js';

/** An attempt that this node coordinates. It exists only in memory, and ends with the term. */
export class LiveAttempt {
  readonly attempt: Attempt;
  readonly age: Age;
  /** The attempt can only be decided above this. */
  above: Revision = 0;
  /** It may still be decided. */
  isOpen = true;
  /** What the entry that decides says, which may not be committed yet. */
  decision: Committed | null = null;

  constructor(attempt: Attempt, age: Age) {
    this.attempt = attempt;
    this.age = age;
  }

  /** The entry that decides is in the log, so nothing can be given up any more. */
  decides(decision: Committed): void {
    this.isOpen = false;
    this.decision = decision;
  }

  /** From now on it can't be decided. */
  end(): void {
    this.isOpen = false;
  }
}
