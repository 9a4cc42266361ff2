import { KeyLatches, type LatchRequest } from '../../base/key-latches.ts';
import type { Clock, Timer } from '../../ports/clock.ts';
import type { Conflict, TransactionAttempt } from './transaction-attempt.ts';

/** A turn lasts for the duration of this many attempts, within the bounds below. */
const ATTEMPTS_OF_TURN = 4;
const SHORTEST_TURN_MS = 100;
/**
 * This also limits reads and a commit, which may wait for a partition that the others do not need.
 */
const LONGEST_TURN_MS = 1000;

/** The queues in which the transactions of one client wait for their keys. */
export class TransactionQueues {
  readonly latches = new KeyLatches();
  /** For each key that has a queue: the newest revision that a transaction of this client has overwritten. */
  readonly overwritten = new Map<string, number>();
}

/**
 * The turn of one transaction among the transactions of its client that use the same keys. If 200 such transactions
 * commit at once, one succeeds and 199 run again. If they take turns, each runs only once more, and no commit is sent
 * in vain.
 *
 * Turns only save work: isolation comes from the comparisons of the commit. So a turn may end while its function still
 * runs. That is necessary, because the function may never return, or may wait for another transaction on the same keys.
 * Likewise, a transaction runs without a turn if its queue makes no progress for too long.
 */
export class TransactionTurn {
  /** The transaction has waited for a turn, or has had one. */
  wasTaken = false;
  readonly #queues: TransactionQueues;
  readonly #clock: Clock;
  #turn: LatchRequest | null = null;
  #timer: Timer | null = null;
  #turnMs = 0;
  #beganMs = 0;
  #wake: (() => void) | null = null;

  constructor(queues: TransactionQueues, clock: Clock) {
    this.#queues = queues;
    this.#clock = clock;
  }

  /** Whether another attempt may begin in this turn. */
  get hasTime(): boolean {
    return this.#turn !== null && this.#clock.monotonicMs() - this.#beganMs < this.#turnMs;
  }

  /**
   * Returns null if the turn begins at once. Otherwise resolves when the turn begins, or when no earlier turn has
   * committed for `maxWaitMs`. `attemptMs` is the duration of an attempt. Call `limit` or `limitCommit` next.
   */
  take({ readKeys }: TransactionAttempt, attemptMs: number, maxWaitMs: number): Promise<void> | null {
    this.end();
    this.wasTaken = true;
    this.#turnMs = Math.min(LONGEST_TURN_MS, Math.max(SHORTEST_TURN_MS, ATTEMPTS_OF_TURN * attemptMs));
    this.#turn = this.#queues.latches.acquire(readKeys, () => this.#begin());
    if (this.#turn.missingKeys === 0) {
      this.#begin();
      return null;
    }
    this.#waitFor(maxWaitMs, this.#turn);
    return new Promise((resolve) => (this.#wake = resolve));
  }

  /** Bounds the pause or the run of the function that follows. */
  limit(attempt: TransactionAttempt | null): void {
    this.#after(this.#turnMs, () => {
      const isYoung = this.#clock.monotonicMs() - this.#beganMs < LONGEST_TURN_MS;
      if (attempt?.isReading === true && isYoung) this.limit(attempt);
      else this.end();
    });
  }

  limitCommit(): void {
    this.#after(LONGEST_TURN_MS, () => this.end());
  }

  /** Whether an earlier turn has overwritten something that the attempt has read. */
  conflictOf(attempt: TransactionAttempt): Conflict | null {
    const { overwritten } = this.#queues;
    if (overwritten.size === 0) return null;
    for (const name of attempt.readKeys.keys()) {
      if (attempt.revisionOf(name) <= (overwritten.get(name) ?? -1)) return attempt.conflictOn(name);
    }
    return null;
  }

  /** Ends the turn, and tells those who wait what the attempt has overwritten. */
  committed(attempt: TransactionAttempt): void {
    this.end();
    const { latches, overwritten } = this.#queues;
    if (latches.isEmpty) return;
    for (const [name, isWritten] of attempt.readKeys) {
      if (!isWritten || !latches.has(name)) continue;
      // After a deletion, revision 0 is up to date.
      if (attempt.puts(name)) overwritten.set(name, attempt.revisionOf(name));
      else overwritten.delete(name);
    }
  }

  end(): void {
    const turn = this.#turn;
    if (turn === null) return;
    this.#turn = null;
    this.#timer?.cancel();
    const { latches, overwritten } = this.#queues;
    latches.release(turn);
    if (overwritten.size > 0) for (const name of turn.keys.keys()) if (!latches.has(name)) overwritten.delete(name);
    this.#wake?.();
  }

  #begin(): void {
    this.#beganMs = this.#clock.monotonicMs();
    this.#wake?.();
  }

  /** Keeps waiting while the queue makes progress, because running without a turn would only slow the queue down. */
  #waitFor(maxWaitMs: number, turn: LatchRequest): void {
    const { overwritten } = this.#queues;
    const progress = (): string => Array.from(turn.keys.keys(), (name) => overwritten.get(name)).join();
    const before = progress();
    this.#after(maxWaitMs, () => {
      if (progress() === before) this.end();
      else this.#waitFor(Math.max(LONGEST_TURN_MS, maxWaitMs / 2), turn);
    });
  }

  #after(ms: number, callback: () => void): void {
    if (this.#turn === null) return;
    this.#timer?.cancel();
    this.#timer = this.#clock.setTimer(ms, callback);
  }
}
