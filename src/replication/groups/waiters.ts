import type { CairnError } from '../../base/errors.ts';

/**
 * Called once: with null and a number whose meaning depends on the caller, or with the error that
 * ends the wait.
 */
export type Done = (error: CairnError | null, value: number) => void;

interface Waiter {
  /** Called when this number is reached. */
  readonly target: number;
  /** Infinity if it may wait for ever. */
  readonly sinceMs: number;
  readonly done: Done;
}

/** Callers that wait until an increasing value, such as an index or a timestamp, reaches their target. */
export class Waiters {
  #waiting: Waiter[] = [];

  get count(): number {
    return this.#waiting.length;
  }

  /** When the oldest waiter began to wait. */
  get oldestMs(): number {
    return this.#waiting.reduce((oldest, { sinceMs }) => Math.min(oldest, sinceMs), Infinity);
  }

  add(target: number, sinceMs: number, done: Done): void {
    this.#waiting.push({ target, sinceMs, done });
  }

  settleUpTo(reached: number, error: CairnError | null): void {
    if (this.#waiting.length === 0) return;
    this.#take(
      ({ target }) => target <= reached,
      () => error,
      reached,
    );
  }

  settleAll(error: CairnError | null, value: number): void {
    this.#take(
      () => true,
      () => error,
      value,
    );
  }

  failBefore(latestMs: number, why: () => CairnError): void {
    if (this.#waiting.some(({ sinceMs }) => sinceMs <= latestMs))
      this.#take(({ sinceMs }) => sinceMs <= latestMs, why, 0);
  }

  /** Removes the waiters before it calls them, as they may add new ones. */
  #take(isDue: (waiter: Waiter) => boolean, error: () => CairnError | null, value: number): void {
    const due = this.#waiting.filter(isDue);
    if (due.length === 0) return;
    this.#waiting = this.#waiting.filter((waiter) => !isDue(waiter));
    for (const { done } of due) done(error(), value);
  }
}

export function settling(resolve: () => void, reject: (error: CairnError) => void): Done {
  return (error) => {
    if (error === null) resolve();
    else reject(error);
  };
}
