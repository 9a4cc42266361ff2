import type { KeyIdentity } from '../base/small-map.js';
import type { Revision } from '../lsm/row-key.js';

/**
 * One try of a transaction. Only the leader that `home` had in `term` can decide it. No two
 * attempts have the same name, so a late message of one can't be taken for another's.
 */
export interface Attempt {
  /** A partition. */
  readonly home: number;
  readonly term: number;
  readonly number: number;
}

export function isSameAttempt(a: Attempt, b: Attempt): boolean {
  return a.number === b.number && a.home === b.home && a.term === b.term;
}

/** For a `SmallMap` by attempt. */
export const ATTEMPTS: KeyIdentity<Attempt> = {
  isSame: isSameAttempt,
  nameOf: ({ home, term, number }) => `${home}.${term}.${number}`,
};

/** Stays the same when a transaction is tried again, so that it becomes the oldest some time. */
export interface Age {
  /** The clock of the home at the first attempt. */
  readonly instant: Revision;
  readonly home: number;
  /** Of the first attempt. */
  readonly number: number;
}

/** Whether `a` began after `b`. */
export function isYounger(a: Age, b: Age): boolean {
  return (a.instant - b.instant || a.home - b.home || a.number - b.number) > 0;
}
