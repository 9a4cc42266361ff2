// A transaction commits in its primary partition, and its values reach the other partitions later.
// A reader that meets an intent there can't tell from its own replica whether the old value is
// still the current one.
//
// So the reader asks the primary partition for the outcome (rule readers-ask-about-locks). An
// attempt that is still open is pushed to commit above the read timestamp, and the reader shows the
// old MVCC version without waiting. If the transaction has committed or is over, the reader has the
// intent resolved and reads again.

import { CairnError } from '../../base/errors.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { failpoint } from '../../base/failpoints.ts';
import type { Revision } from '../../base/times.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { Attempt } from './attempt.ts';
import type { OpenRecords } from './open-records.ts';
import type { Outcomes } from './outcomes.ts';
import type { AttemptOutcome, ResolveRequest } from './rpcs.ts';

export interface IntentGateOptions extends Pick<ClusterContext, 'clock' | 'requestTimeoutMs'> {
  readonly records: OpenRecords;
  readonly outcomes: Outcomes;
  /** Has the leader of a partition resolve an intent. */
  readonly resolve: (request: ResolveRequest) => Promise<boolean>;
}

export type Gate = Pick<IntentGate, 'pass'>;

const ASK_AGAIN_MS = 20;

/** An intent in the way of a reader. */
interface MetIntent {
  readonly partition: number;
  readonly attempt: Attempt;
}

export class IntentGate {
  readonly #options: IntentGateOptions;

  constructor(options: IntentGateOptions) {
    this.#options = options;
  }

  /**
   * Resolves when the local replicas show everything at or below `readTimestamp` for the keys that
   * are wanted. Returns null if no intent is in the way. Rejects with `unavailable` after
   * `maxWaitMs`. The caller's own replicas must have applied what the read needs.
   *
   * `shown` is the newest revision that the reader may show. That is LATEST for a get, which uses
   * `readTimestamp` only to judge expiry.
   */
  pass(
    groups: readonly Group[],
    readTimestamp: Revision,
    isWanted: (key: Uint8Array) => boolean,
    shown: Revision = readTimestamp,
    maxWaitMs: number = this.#options.requestTimeoutMs,
  ): Promise<void> | null {
    const { records, clock } = this.#options;
    if ((records.intentCount === 0 && records.unreadCount === 0) || bugPlanted('txn-reader-ignores-locks')) return null;
    const unread = groups.filter(({ partition }) => !records.isRead(partition));
    const deadlineMs = clock.monotonicMs() + maxWaitMs;
    if (unread.length > 0)
      return this.#passLater(unread, deadlineMs, this.pass.bind(this, groups, readTimestamp, isWanted, shown));
    const met = this.#meet(groups, shown, isWanted);
    return met.length === 0 ? null : this.#settleAll(met, readTimestamp, shown, deadlineMs);
  }

  /** Whether `pass` would return null. Unlike `pass`, it starts no request. */
  isClear(groups: readonly Group[], readTimestamp: Revision, isWanted: (key: Uint8Array) => boolean): boolean {
    const { records } = this.#options;
    if (records.intentCount === 0 && records.unreadCount === 0) return true;
    const areRead = groups.every(({ partition }) => records.isRead(partition));
    return areRead && this.#meet(groups, readTimestamp, isWanted).length === 0;
  }

  /** Returns the intents that may hide something from the reader. */
  #meet(groups: readonly Group[], shown: Revision, isWanted: (key: Uint8Array) => boolean): MetIntent[] {
    const met: MetIntent[] = [];
    for (const { partition } of groups) {
      for (const { attempt, revision, keys } of this.#options.records.of(partition).intents.values) {
        if (revision <= shown && keys.some(isWanted)) met.push({ partition, attempt });
      }
    }
    return met;
  }

  /** Waits while the intents of a snapshot that has just arrived are being read. */
  async #passLater(unread: readonly Group[], deadlineMs: number, pass: (leftMs: number) => unknown): Promise<void> {
    const { records, clock } = this.#options;
    for (const { partition } of unread) {
      while (!records.isRead(partition)) await this.#changeOr(partition, deadlineMs);
    }
    await pass(deadlineMs - clock.monotonicMs());
  }

  /** Asks about all intents at once, and again about those that are not settled by that. */
  async #settleAll(
    met: readonly MetIntent[],
    readTimestamp: Revision,
    shown: Revision,
    deadlineMs: number,
  ): Promise<void> {
    failpoint('txn-lock-met');
    const attempts = met.map(({ attempt }) => attempt);
    const outcomes = await this.#options.outcomes.of(attempts, readTimestamp, 'reader');
    await Promise.all(met.map((intent, i) => this.#settle(intent, readTimestamp, shown, outcomes[i]!, deadlineMs)));
  }

  /** Resolves when the reader may show the older version, or when the intent is resolved. */
  async #settle(
    { partition, attempt }: MetIntent,
    readTimestamp: Revision,
    shown: Revision,
    first: AttemptOutcome,
    deadlineMs: number,
  ): Promise<void> {
    const { records, outcomes, resolve } = this.#options;
    let outcome = first;
    let isResolving = false;
    // While a snapshot's intents are being read, this one may be among them.
    while (!records.isRead(partition) || records.of(partition).intents.has(attempt)) {
      if (!isResolving) {
        if (outcome === 'open' || (typeof outcome === 'object' && outcome.revision > shown)) return;
        // An attempt that is over may have been committed and cleaned up, so the rows must decide.
        if (outcome === 'over' && bugPlanted('txn-over-means-never')) return;
        if (outcome !== 'not-known') {
          isResolving = true;
          const committed = outcome === 'over' ? null : outcome;
          void resolve({ partition, attempt, committed, canWait: false }).then(
            (isResolved) => (isResolving = isResolved),
          );
        }
      }
      await this.#changeOr(partition, deadlineMs);
      if (!isResolving) [outcome = 'not-known'] = await outcomes.of([attempt], readTimestamp, 'reader');
    }
  }

  /** Resolves at the next change of the partition's intents, or after a short pause. */
  async #changeOr(partition: number, deadlineMs: number): Promise<void> {
    const { records, clock } = this.#options;
    if (clock.monotonicMs() >= deadlineMs) {
      throw new CairnError(
        'unavailable',
        `partition ${partition}: a key is locked by a transaction whose outcome is not known yet; retry`,
      );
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
