import { SmallMap } from '../base/small-map.js';
import { ATTEMPTS, type Attempt } from './attempt.js';

interface OfHome {
  readonly attempts: SmallMap<Attempt, Attempt>;
  readonly sinceMs: number;
}

const NONE: readonly Attempt[] = [];

/**
 * Decisions that no partition needs any more, until an entry of their home deletes them. If that entry
 * is lost, their partitions are told again, and they come back here.
 */
export class CleanupQueue {
  readonly #byHome: (OfHome | undefined)[] = [];

  add(attempt: Attempt, nowMs: number): void {
    const own = (this.#byHome[attempt.home] ??= { attempts: new SmallMap(ATTEMPTS), sinceMs: nowMs });
    own.attempts.set(attempt, attempt);
  }

  of(home: number): readonly Attempt[] {
    return this.#byHome[home]?.attempts.values ?? NONE;
  }

  /** When the first of them came; Infinity if there is none. */
  sinceMs(home: number): number {
    return this.#byHome[home]?.sinceMs ?? Infinity;
  }

  /** The list that `of` has returned stays as it is. */
  clear(home: number): void {
    this.#byHome[home] = undefined;
  }
}
