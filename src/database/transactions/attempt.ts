import type { KeyIdentity } from '../../base/small-map.ts';
import type { Revision } from '../../base/times.ts';
import type { Age } from '../writes/step.ts';

/**
 * One attempt of a transaction. Only the leader that `primary` had in `term` can commit it. No two attempts
 * have the same id, so a late message is never attributed to the wrong attempt.
 */
export interface Attempt {
  /** The primary partition. */
  readonly primary: number;
  readonly term: number;
  readonly number: number;
}

/** A committed transaction. */
export interface Committed {
  readonly revision: Revision;
  readonly succeeded: boolean;
}

export function isSameAttempt(a: Attempt, b: Attempt): boolean {
  return a.number === b.number && a.primary === b.primary && a.term === b.term;
}

/** Lets a `SmallMap` use attempts as its keys. */
export const ATTEMPTS: KeyIdentity<Attempt> = {
  isSame: isSameAttempt,
  nameOf: ({ primary, term, number }) => `${primary}.${term}.${number}`,
};

/** Whether `a` began after `b`. */
export function isYounger(a: Age, b: Age): boolean {
  return (a.timestamp - b.timestamp || a.primary - b.primary || a.number - b.number) > 0;
}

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
  /** How many of its parts have exceeded their share of the limits. */
  largeParts = 0;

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
