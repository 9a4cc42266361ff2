import type { KeyIdentity } from '../../base/small-map.js';
import type { Age } from '../writes/step.js';

/**
 * One attempt of a transaction. Only the leader that `primary` had in `term` can commit it. No two attempts
 * have the same id, so a late message is never attributed to the wrong attempt.
 */
export interface Attempt {
  /** The primary partition. proto/peer.proto calls it `home`. */
  readonly primary: number;
  readonly term: number;
  readonly number: number;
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
