// A client must not hold locks on nodes while a program's function runs. So a transaction uses
// optimistic concurrency control: it reads at one read timestamp, buffers its writes, and commits
// them with a compare-and-swap on each key and each range that it has read. After a conflict the
// function runs again.

import { keyInQuotes, rangeText } from '../../base/key-text.ts';
import type { Timer } from '../../ports/clock.ts';
import type { ClientPorts } from '../client-ports.ts';
import { ConflictError, DeadlineError } from '../errors.ts';
import type { CallOptions } from '../options.ts';
import { stepOptions } from '../step-options.ts';
import { TransactionAttempt, type AttemptPlan, type Conflict, type TransactionCalls } from './transaction-attempt.ts';
import { TransactionTurn, type TransactionQueues } from './transaction-turn.ts';
import type { Transaction } from './transaction.ts';

export interface TransactionLimits {
  /** The limit for all attempts together. */
  readonly deadlineMs: number;
  readonly signal: AbortSignal | undefined;
  /** Undefined: the deadline ends the attempts. */
  readonly maxAttempts: number | undefined;
}

/**
 * The longest pause after the first conflict, unless the attempt took longer. It doubles with each
 * further one.
 */
const FIRST_PAUSE_MS = 4;
const LONGEST_PAUSE_MS = 1000;
/**
 * A pause takes at most this share of the time that is left, so the oldest transactions try most
 * often.
 */
const PAUSE_SHARE = 1 / 16;
/** The wait for a turn takes at most this share of the time that is left. */
const WAIT_SHARE = 1 / 2;
/** After this many conflicts, a missed deadline is reported as a ConflictError. */
const MANY_CONFLICTS = 10;
/** After many conflicts, no attempt begins this close to the deadline: a late commit has an unknown outcome. */
const LAST_ATTEMPT_MS = 100;

/**
 * Runs `work`, then commits what it wrote if nothing that it read has changed. Otherwise it runs
 * again. An error of `work` ends the transaction, and so does every error of the commit: when its
 * outcome is unknown, another attempt could write twice.
 *
 * The transactions of one client take turns on their keys, from the first commit on. Random pauses
 * keep those of different clients apart.
 */
export async function runTransaction<T>(
  work: (tx: Transaction) => Promise<T> | T,
  limits: TransactionLimits,
  calls: TransactionCalls,
  queues: TransactionQueues,
  ports: ClientPorts,
): Promise<T> {
  const time = new TransactionTime(limits, ports);
  const turn = new TransactionTurn(queues, ports.clock);
  let readsInSteps = false;
  try {
    for (;;) {
      const beganMs = ports.clock.monotonicMs();
      const plan: AttemptPlan = { readsInSteps, isLast: time.isLastAttempt };
      const attempt = new TransactionAttempt(calls, time.callOptions, ports.clock, plan);
      turn.limit(attempt);
      const outcome = await time.waitFor(() => attempt.run(work)).finally(() => attempt.end());
      let attemptMs = ports.clock.monotonicMs() - beganMs;
      let { conflict } = attempt;
      let isOutdated = false;
      if (outcome !== null) {
        const { changes } = attempt;
        if (changes === null) return outcome.result;
        // The last attempt does not let others go first.
        if (!turn.wasTaken && !time.isLastAttempt) {
          const waiting = turn.take(attempt, attemptMs, time.maxWaitMs);
          if (waiting !== null) await time.waitFor(() => waiting);
          conflict = waiting === null ? null : turn.conflictOf(attempt);
          isOutdated = conflict !== null;
        }
        if (!isOutdated) {
          turn.limitCommit();
          const sentMs = ports.clock.monotonicMs();
          conflict = await calls.commit(changes, time.commitOptions());
          if (conflict === null) {
            turn.committed(attempt);
            return outcome.result;
          }
          attemptMs += ports.clock.monotonicMs() - sentMs;
        }
      }
      readsInSteps ||= outcome === null || attempt.hasReadInSteps;
      time.countConflict(attemptMs, conflict);
      if (isOutdated) continue;
      turn.limit(null);
      await time.pause(attemptMs);
      const waiting = outcome === null || turn.hasTime ? null : turn.take(attempt, attemptMs, time.maxWaitMs);
      if (waiting !== null) await time.waitFor(() => waiting);
    }
  } finally {
    turn.end();
    time.stop();
  }
}

/** The deadline and the signal of a transaction, and the pauses between its attempts. */
class TransactionTime {
  /** Attempts that had to be given up. */
  #conflicts = 0;
  /** The last conflict that has named its key or its range. */
  #named: Conflict = {};
  readonly #limits: TransactionLimits;
  readonly #ports: ClientPorts;
  readonly #dueMs: number;
  readonly #deadline: Timer;
  readonly #over = new AbortController();
  readonly #isOver: Promise<never>;
  #pause: Timer | null = null;

  constructor(limits: TransactionLimits, ports: ClientPorts) {
    const { deadlineMs, signal } = limits;
    this.#limits = limits;
    this.#ports = ports;
    this.#isOver = new Promise((_, reject) => {
      this.#over.signal.addEventListener('abort', () => reject(this.#over.signal.reason as Error));
    });
    // Avoids an unhandled rejection if nothing awaits the promise.
    this.#isOver.catch(() => undefined);
    this.#dueMs = ports.clock.monotonicMs() + deadlineMs;
    this.#deadline = ports.clock.setTimer(deadlineMs, () => this.#over.abort(this.#late()));
    if (signal?.aborted) this.#onAbort();
    else signal?.addEventListener('abort', this.#onAbort);
  }

  get #leftMs(): number {
    return this.#dueMs - this.#ports.clock.monotonicMs();
  }

  /** How long it may wait for a turn. */
  get maxWaitMs(): number {
    return Math.max(0, this.#leftMs * WAIT_SHARE);
  }

  get isLastAttempt(): boolean {
    return this.#conflicts + 1 === this.#limits.maxAttempts;
  }

  get #isLostToConflicts(): boolean {
    return this.#limits.maxAttempts === undefined && this.#conflicts >= MANY_CONFLICTS;
  }

  /** Throws a ConflictError if no further attempt may follow the one that took `attemptMs`. */
  countConflict(attemptMs: number, conflict: Conflict | null): void {
    if (conflict?.key ?? conflict?.range) this.#named = conflict;
    const wasLast = this.isLastAttempt;
    this.#conflicts++;
    if (wasLast || (this.#isLostToConflicts && this.#leftMs < LAST_ATTEMPT_MS + 2 * attemptMs)) throw this.#conflict();
  }

  /** The options of the reads, which end with the transaction. */
  get callOptions(): CallOptions {
    return { deadlineMs: this.#limits.deadlineMs, signal: this.#over.signal };
  }

  /** Throws if no time is left. A function that blocks the event loop returns before the deadline's timer runs. */
  commitOptions(): CallOptions {
    const leftMs = Math.ceil(this.#leftMs);
    if (leftMs <= 0) throw this.#late();
    return stepOptions(this.#limits, leftMs);
  }

  async waitFor<T>(begin: () => Promise<T>): Promise<T> {
    this.#over.signal.throwIfAborted();
    return Promise.race([begin(), this.#isOver]);
  }

  /** Backs off for a random time, so that the same transactions do not conflict again. Slow attempts wait longer. */
  async pause(attemptMs: number): Promise<void> {
    const { clock, random } = this.#ports;
    const longest = Math.min(LONGEST_PAUSE_MS, Math.max(FIRST_PAUSE_MS, this.#leftMs * PAUSE_SHARE));
    const max = Math.min(longest, Math.max(FIRST_PAUSE_MS, attemptMs) * 2 ** (this.#conflicts - 1));
    await this.waitFor(
      () => new Promise<void>((resolve) => (this.#pause = clock.setTimer((max * random.uint32()) / 2 ** 32, resolve))),
    );
  }

  stop(): void {
    this.#deadline.cancel();
    this.#pause?.cancel();
    this.#limits.signal?.removeEventListener('abort', this.#onAbort);
  }

  #conflict(): ConflictError {
    const conflicts = this.#conflicts;
    const times = conflicts === 1 ? 'once' : `${conflicts} times`;
    const problem = `the transaction was tried ${times}, and each time something that it had read was changed by others`;
    const { key } = this.#named;
    const extra = { attempts: conflicts, ...(key && { key: Buffer.from(key).toString() }) };
    return new ConflictError('precondition_failed', problem + this.#lastConflict, 'refused', { extra });
  }

  get #lastConflict(): string {
    const { key, range } = this.#named;
    if (range !== undefined) return `; the last conflict was in the range of ${rangeText(range)}`;
    return key === undefined ? '' : `; the last conflict was on the key ${keyInQuotes(key)}`;
  }

  readonly #onAbort = (): void => this.#over.abort(this.#limits.signal!.reason);

  #late(): Error {
    if (this.#isLostToConflicts) return this.#conflict();
    const passed = `the deadline of ${this.#limits.deadlineMs} ms passed before the transaction was complete`;
    const attempts = this.#conflicts === 1 ? 'one earlier attempt' : `${this.#conflicts} earlier attempts`;
    const problem =
      this.#conflicts === 0 ? passed : `${passed}; ${attempts} conflicted with other writes${this.#lastConflict}`;
    return new DeadlineError('deadline_exceeded', problem, 'not_executed');
  }
}
