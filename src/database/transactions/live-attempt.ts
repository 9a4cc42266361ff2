import type { Revision } from '../../base/times.js';
import type { Attempt } from './attempt.js';
import type { Age } from '../writes/step.js';
import type { Committed } from './resolve-step.js';

/** An attempt that this node coordinates. It exists only in memory, and ends with the term. */
export class LiveAttempt {
  readonly attempt: Attempt;
  readonly age: Age;
  /** The attempt can commit only above this revision. */
  above: Revision = 0;
  /** It may still commit. */
  isOpen = true;
  /** What its commit record says. The entry of that record may not be committed yet. */
  commitRecord: Committed | null = null;

  constructor(attempt: Attempt, age: Age) {
    this.attempt = attempt;
    this.age = age;
  }

  /** The commit record is in the log, so the attempt can't be aborted any more. */
  commits(commitRecord: Committed): void {
    this.isOpen = false;
    this.commitRecord = commitRecord;
  }

  /** From now on it can't commit. */
  end(): void {
    this.isOpen = false;
  }
}
