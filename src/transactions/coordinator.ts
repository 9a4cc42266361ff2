// A transaction may name keys in several partitions, and each partition is a Raft group with its
// own log. The transaction must take effect in all of them or in none, whichever node dies.
//
// This is two-phase commit with a replicated coordinator. The leader of the primary partition has
// each other partition prepare: it writes an intent, which locks the keys and holds the new values.
// Then one entry in the primary partition stores its own changes and the commit record. That entry
// is the commit point, and its revision is the MVCC timestamp of all changes. The intents are
// resolved after the client has its answer. An attempt that has no commit record and no live
// coordinator is aborted (presumed abort). Wait-die prevents deadlocks. README.md has the details.

import { assert } from '../base/assert.js';
import { CairnError, isVerdict } from '../base/errors.js';
import { bugPlanted } from '../base/mutations.js';
import { failpoint } from '../base/failpoints.js';
import type { Revision } from '../base/times.js';
import type { GroupHost } from '../groups/group-host.js';
import type { Group } from '../groups/group.js';
import { TRANSACTIONS } from '../lsm/row-key.js';
import { sleep } from '../ports/backoff.js';
import type { Clock } from '../ports/clock.js';
import type { Random } from '../ports/random.js';
import type { Done, Outcome, Retry } from '../commands/command.js';
import { commandBytes } from '../commands/command-table.js';
import type { Txn } from '../commands/txn.js';
import type { Writer } from '../writes/writer.js';
import { AnswerStep, NOT_ANSWERED } from './answer-step.js';
import { isSameAttempt, type Attempt } from './attempt.js';
import type { Age } from '../writes/step.js';
import { CommitStep, type PreparedTxnPart } from './commit-step.js';
import { LiveAttempt } from './live-attempt.js';
import { keyLocked } from '../writes/lock-table.js';
import type { OpenRecords } from './open-records.js';
import type { Participants } from './participants.js';
import { recordKey } from './records.js';
import type { AttemptOutcome } from './rpcs.js';
import { partsOf, type TxnPart } from '../commands/txn-parts.js';

/** The longest pause before a transaction is retried. It doubles each time. */
const FIRST_PAUSE_MS = 10;
const LAST_PAUSE_MS = 100;
/** How long a partition may take to prepare, if nobody else has the keys. */
const PREPARE_TIMEOUT_MS = 2_000;
/**
 * The share of the request timeout that attempts get, so that a refusal still reaches the client.
 */
const TIME_SHARE = 0.9;
/** The limit for all transactions that run or wait. They stay in memory until they are answered. */
const MAX_RUNNING_BYTES = 64 << 20;

export interface CoordinatorOptions {
  readonly host: GroupHost;
  readonly writer: Writer;
  readonly records: OpenRecords;
  readonly participants: Participants;
  readonly clock: Clock;
  readonly random: Random;
  readonly requestTimeoutMs: number;
}

/** Runs two-phase commit on the leader of the primary partition. */
export class Coordinator {
  readonly #options: CoordinatorOptions;
  /** The attempts that are running, by their numbers. */
  readonly #live = new Map<number, LiveAttempt>();
  #lastNumber = 0;
  #runningBytes = 0;
  /** The number of attempts since the node started. */
  attempts = 0;
  readonly results = { committed: 0, refused: 0, failed: 0, unknown: 0 };
  /** Gets how long each transaction took. */
  onEnded: (durationMs: number) => void = () => undefined;

  constructor(options: CoordinatorOptions) {
    this.#options = options;
  }

  /**
   * Takes a transaction whose primary partition this node leads. Returns null if `done` will be
   * called, otherwise why nothing was executed.
   */
  begin(group: Group, txn: Txn, done: Done): CairnError | null {
    const bytes = commandBytes(txn);
    if (this.#runningBytes + bytes > MAX_RUNNING_BYTES) {
      const expected = `expected transactions of at most ${MAX_RUNNING_BYTES} bytes together to wait for their partitions`;
      return new CairnError('overloaded', `${expected}, found more; retry`);
    }
    this.#runningBytes += bytes;
    const { clock } = this.#options;
    const startedMs = clock.monotonicMs();
    void this.#run(group, txn).then((outcome) => {
      this.#runningBytes -= bytes;
      this.results[resultOf(outcome)]++;
      this.onEnded(clock.monotonicMs() - startedMs);
      done(outcome);
    });
    return null;
  }

  /**
   * Returns the outcome of an attempt. If it is open, it will commit only above `readTimestamp`. No
   * ReadIndex round is needed: only this leader, or the one whose log it has taken over, can have
   * committed it.
   */
  async outcomeOf(attempt: Attempt, readTimestamp: Revision): Promise<AttemptOutcome> {
    const { host, records } = this.#options;
    for (;;) {
      const group = host.groups[attempt.primary];
      if (group === undefined) throw new CairnError('protocol_error', `there is no partition ${attempt.primary}`);
      const isLeader = group.isServing && group.raft.term >= attempt.term;
      if ((!isLeader && !bugPlanted('txn-earlier-leader-answers')) || !records.isRead(attempt.primary))
        return 'not-known';
      const commitRecord = records.of(attempt.primary).commitRecords.get(attempt);
      if (commitRecord !== undefined)
        return { revision: commitRecord.revision, succeeded: commitRecord.read().succeeded };
      const numbered = this.#live.get(attempt.number);
      const live = numbered !== undefined && isSameAttempt(numbered.attempt, attempt) ? numbered : undefined;
      if (live?.isOpen === true) {
        if (!bugPlanted('txn-question-binds-nothing')) live.above = Math.max(live.above, readTimestamp);
        return 'open';
      }
      // The client may have been told that the outcome is unknown, but the entry can still commit.
      const isComing = group.findUnapplied(TRANSACTIONS, recordKey('decision', attempt.primary, attempt));
      if (!isComing || bugPlanted('txn-given-up-after-deciding')) return 'over';
      if (bugPlanted('txn-outcome-before-commit') && live?.commitRecord) return live.commitRecord;
      const isApplied = await host.whenApplied(group).then(
        () => true,
        () => false,
      );
      if (!isApplied) return 'not-known';
    }
  }

  async #run(group: Group, txn: Txn): Promise<Outcome> {
    const { clock, random, requestTimeoutMs, host } = this.#options;
    const deadlineMs = clock.monotonicMs() + requestTimeoutMs * TIME_SHARE;
    if (txn.retry?.by === 'session' && txn.retry.isRepeated) {
      const before = await this.#answerOf(group, txn, txn.retry, null);
      if (before !== NOT_ANSWERED) return before;
    }
    const parts = partsOf(txn);
    const others = parts.slice(1);
    assert(others.length > 0, 'a coordinated transaction has keys outside of its primary partition');
    const age = { timestamp: host.now(), primary: group.partition, number: ++this.#lastNumber };
    for (let longestMs = FIRST_PAUSE_MS; ; longestMs = Math.min(2 * longestMs, LAST_PAUSE_MS)) {
      const outcome = await this.#attempt(group, txn, parts[0]!, others, age, deadlineMs);
      if (!(outcome instanceof CairnError) || isVerdict(outcome.code) || isUnknown(outcome)) return outcome;
      // Nothing was written now, but perhaps by an earlier request with the same key.
      if (txn.retry?.by === 'key') {
        const before = await this.#answerOf(group, txn, txn.retry, null);
        if (before !== NOT_ANSWERED) return before;
      }
      if (outcome.code !== 'key_locked') return outcome;
      const pauseMs = 1 + (random.uint32() / 2 ** 32) * (longestMs - 1);
      if (clock.monotonicMs() + pauseMs >= deadlineMs) return outcome;
      await sleep(clock, pauseMs);
    }
  }

  /** After the error `key_locked` nothing was written, and another attempt may succeed. */
  async #attempt(
    group: Group,
    txn: Txn,
    primary: TxnPart,
    others: readonly TxnPart[],
    age: Age,
    deadlineMs: number,
  ): Promise<Outcome> {
    const { host, records, participants } = this.#options;
    const refusal = host.refusalFor(group) ?? records.refusal(group.partition);
    if (refusal !== null) return refusal;
    this.attempts++;
    const attempt = { primary: group.partition, term: group.raft.term, number: ++this.#lastNumber };
    const live = new LiveAttempt(attempt, age);
    this.#live.set(attempt.number, live);
    try {
      const prepared = await this.#prepareAll(live, others, deadlineMs);
      failpoint('txn-locked');
      const outcome =
        prepared instanceof CairnError
          ? await this.#refused(group, txn, prepared)
          : await this.#commit(group, txn, live, primary, prepared, deadlineMs);
      // The attempt can't commit any more, so the participants may learn its outcome.
      live.end();
      this.#live.delete(attempt.number);
      // An answer without a commit record is that of an earlier request with the same idempotency
      // key.
      if (!(outcome instanceof CairnError) && live.commitRecord !== null) {
        failpoint('txn-committed');
        const { revision, succeeded = false } = outcome;
        participants.resolveAll(attempt, { revision, succeeded }, others);
      } else if (!(prepared instanceof CairnError) && !(outcome instanceof CairnError && isUnknown(outcome))) {
        participants.resolveAll(attempt, null, others);
      }
      // If the outcome is unknown, the participants ask for it later.
      return outcome;
    } finally {
      live.end();
      this.#live.delete(attempt.number);
    }
  }

  /** Prepares all other partitions, or returns the first error. */
  #prepareAll(
    live: LiveAttempt,
    others: readonly TxnPart[],
    deadlineMs: number,
  ): Promise<readonly PreparedTxnPart[] | CairnError> {
    const { participants, clock } = this.#options;
    // The request has to end in time, also when all partitions wait for other transactions.
    const untilMs = Math.min(deadlineMs, clock.monotonicMs() + PREPARE_TIMEOUT_MS);
    return new Promise((resolve, reject) => {
      const all: PreparedTxnPart[] = [];
      let missing = others.length;
      let hasFailed = false;
      const refused = (part: TxnPart, error: unknown): void => {
        if (!(error instanceof CairnError)) {
          reject(error);
          return;
        }
        // The attempt must be unable to commit before any participant aborts it.
        live.end();
        if (isUnknown(error)) participants.resolveAll(live.attempt, null, [part]);
        if (hasFailed) return;
        hasFailed = true;
        all.forEach((each) => participants.resolveAll(live.attempt, null, [each.part]));
        const hasNoAnswer = isUnknown(error) || error.code === 'unavailable';
        resolve(hasNoAnswer ? keyLocked(`a partition of the transaction did not answer (${error.message})`) : error);
      };
      others.forEach((part, i) => {
        participants.prepare(live, part, untilMs).then(
          (prepared) => {
            all[i] = { part, prepared };
            if (hasFailed) participants.resolveAll(live.attempt, null, [part]);
            else if (--missing === 0) resolve(all);
          },
          (error: unknown) => refused(part, error),
        );
      });
    });
  }

  /** A participant has refused the transaction. If it is a repeat, its recorded answer counts. */
  async #refused(group: Group, txn: Txn, refusal: CairnError): Promise<Outcome> {
    const { retry } = txn;
    const mayBeRepeated = retry?.by === 'key' || retry?.isRepeated === true;
    return mayBeRepeated && isVerdict(refusal.code) ? this.#answerOf(group, txn, retry, refusal) : refusal;
  }

  #answerOf(group: Group, txn: Txn, retry: Retry, refusal: CairnError | null): Promise<Outcome> {
    const { writer } = this.#options;
    return writer.execute(group.partition, new AnswerStep({ txn, retry, refusal, idempotency: writer.idempotency }));
  }

  #commit(
    group: Group,
    txn: Txn,
    live: LiveAttempt,
    primary: TxnPart,
    others: readonly PreparedTxnPart[],
    deadlineMs: number,
  ): Promise<Outcome> {
    const { writer, clock, host, participants } = this.#options;
    const maxWaitMs = Math.max(0, deadlineMs - clock.monotonicMs());
    const { cleanupQueue } = participants;
    const options = { txn, live, primary, others, maxWaitMs, host, cleanupQueue, idempotency: writer.idempotency };
    return writer.execute(group.partition, new CommitStep(options));
  }
}

function resultOf(outcome: Outcome): keyof Coordinator['results'] {
  if (!(outcome instanceof CairnError)) return outcome.succeeded === true ? 'committed' : 'refused';
  return isUnknown(outcome) ? 'unknown' : 'failed';
}

function isUnknown({ extra }: CairnError): boolean {
  return extra?.['outcome'] === 'unknown';
}
