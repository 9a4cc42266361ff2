import { CairnError } from '../base/errors.js';
import { bugPlanted } from '../base/mutations.js';
import { failpoint } from '../base/failpoints.js';
import type { Group } from '../groups/group.js';
import type { Revision } from '../lsm/row-key.js';
import type { Clock } from '../ports/clock.js';
import type { Attempt } from './attempt.js';
import type { OpenRecords } from './open-records.js';
import type { Outcomes } from './outcomes.js';
import type { AttemptOutcome, EndRequest } from './rpcs.js';

export interface LockGateOptions {
  readonly records: OpenRecords;
  readonly outcomes: Outcomes;
  /** Has the leader of a partition end a lock. */
  readonly end: (question: EndRequest) => Promise<boolean>;
  readonly clock: Clock;
  readonly requestTimeoutMs: number;
}

export type Gate = Pick<LockGate, 'pass'>;

const ASK_AGAIN_MS = 20;

/** A lock in the way of a reader. */
interface MetLock {
  readonly partition: number;
  readonly attempt: Attempt;
}

/**
 * What a reader does about locked keys: the transaction may have been committed, and its rows are not
 * stored yet. So the reader asks what became of it (rule readers-ask-about-locks).
 */
export class LockGate {
  readonly #options: LockGateOptions;

  constructor(options: LockGateOptions) {
    this.#options = options;
  }

  /**
   * Resolves when the replicas here show everything at or below `instant` for the keys that are
   * wanted; null if no lock is in the way. Rejects with `unavailable` after the request timeout. The
   * caller's own replicas must have applied what the read needs.
   *
   * `shown`: the newest revision that the reader may show. That is LATEST for a get, which uses
   * `instant` only to judge expiry. `patienceMs`: instead of the request timeout.
   */
  pass(
    groups: readonly Group[],
    instant: Revision,
    isWanted: (key: Uint8Array) => boolean,
    shown: Revision = instant,
    patienceMs: number = this.#options.requestTimeoutMs,
  ): Promise<void> | null {
    const { records, clock } = this.#options;
    if ((records.lockCount === 0 && records.unreadCount === 0) || bugPlanted('txn-reader-ignores-locks')) return null;
    const unread = groups.filter(({ partition }) => !records.isRead(partition));
    const deadlineMs = clock.monotonicMs() + patienceMs;
    if (unread.length > 0) return this.#readFirst(unread, groups, instant, isWanted, shown, deadlineMs);
    const met = this.#meet(groups, shown, isWanted);
    return met.length === 0 ? null : this.#settleAll(met, instant, shown, deadlineMs);
  }

  /** The locks that may hide something from the reader. */
  #meet(groups: readonly Group[], shown: Revision, isWanted: (key: Uint8Array) => boolean): MetLock[] {
    const met: MetLock[] = [];
    for (const { partition } of groups) {
      for (const { attempt, revision, keys } of this.#options.records.of(partition).locks.values) {
        if (revision <= shown && keys.some(isWanted)) met.push({ partition, attempt });
      }
    }
    return met;
  }

  /** A snapshot has just come, and its locks are being read. */
  async #readFirst(
    unread: readonly Group[],
    groups: readonly Group[],
    instant: Revision,
    isWanted: (key: Uint8Array) => boolean,
    shown: Revision,
    deadlineMs: number,
  ): Promise<void> {
    const { records, clock } = this.#options;
    for (const { partition } of unread) {
      while (!records.isRead(partition)) await this.#changeOr(partition, deadlineMs);
    }
    await this.pass(groups, instant, isWanted, shown, deadlineMs - clock.monotonicMs());
  }

  /** Asks about all locks at once, and about those that are not settled by that again. */
  async #settleAll(met: readonly MetLock[], instant: Revision, shown: Revision, deadlineMs: number): Promise<void> {
    failpoint('txn-lock-met');
    const attempts = met.map(({ attempt }) => attempt);
    const outcomes = await this.#options.outcomes.of(attempts, instant, 'reader');
    await Promise.all(met.map((lock, i) => this.#settle(lock, instant, shown, outcomes[i]!, deadlineMs)));
  }

  /** Resolves when the older version counts, or the lock is gone and the rows tell. */
  async #settle(
    { partition, attempt }: MetLock,
    instant: Revision,
    shown: Revision,
    first: AttemptOutcome,
    deadlineMs: number,
  ): Promise<void> {
    const { records, outcomes, end } = this.#options;
    let outcome = first;
    let isEnding = false;
    // While a snapshot's locks are being read, this one may be among them.
    while (!records.isRead(partition) || records.of(partition).locks.has(attempt)) {
      if (!isEnding) {
        if (outcome === 'open' || (typeof outcome === 'object' && outcome.revision > shown)) return;
        // An attempt that is over may have been committed and forgotten, so the rows must tell.
        if (outcome === 'over' && bugPlanted('txn-over-means-never')) return;
        if (outcome !== 'not-known') {
          isEnding = true;
          const committed = outcome === 'over' ? null : outcome;
          void end({ partition, attempt, committed, canWait: false }).then((hasEnded) => (isEnding = hasEnded));
        }
      }
      await this.#changeOr(partition, deadlineMs);
      if (!isEnding) [outcome = 'not-known'] = await outcomes.of([attempt], instant, 'reader');
    }
  }

  /** Resolves at the next change of the partition's locks, or after a moment. */
  async #changeOr(partition: number, deadlineMs: number): Promise<void> {
    const { records, clock } = this.#options;
    if (clock.monotonicMs() >= deadlineMs) {
      throw new CairnError('unavailable', `partition ${partition}: what became of a transaction is not known`);
    }
    await new Promise<void>((resolve) => {
      const change = records.onNextChange(partition, () => {
        timer.cancel();
        resolve();
      });
      const timer = clock.setTimer(ASK_AGAIN_MS, () => {
        change.forget();
        resolve();
      });
    });
  }
}
