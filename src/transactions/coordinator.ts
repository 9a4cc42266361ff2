import { assert } from '../base/assert.js';
import { CairnError, isVerdict } from '../base/errors.js';
import { bugPlanted } from '../base/mutations.js';
import { failpoint } from '../base/failpoints.js';
import type { GroupHost } from '../groups/group-host.js';
import type { Group } from '../groups/group.js';
import { TRANSACTIONS, type Revision } from '../lsm/row-key.js';
import { sleep } from '../ports/backoff.js';
import type { Clock } from '../ports/clock.js';
import type { Random } from '../ports/random.js';
import type { Done, Outcome, Retry } from '../commands/command.js';
import { commandBytes } from '../commands/command-table.js';
import type { Txn } from '../commands/txn.js';
import type { Writer } from '../writes/writer.js';
import { AnswerStep, NOT_ANSWERED } from './answer-step.js';
import { isSameAttempt, type Age, type Attempt } from './attempt.js';
import { CommitStep, type LockedTxnPart } from './commit-step.js';
import type { Committed } from './resolve-step.js';
import { LiveAttempt } from './live-attempt.js';
import { keyLocked } from './leader-locks.js';
import type { OpenRecords } from './open-records.js';
import type { Participants } from './participants.js';
import { recordKey } from './records.js';
import type { AttemptOutcome } from './rpcs.js';
import { partsOf, type TxnPart } from '../commands/txn-parts.js';

/** Before a transaction is tried again. Doubles each time. */
const FIRST_PAUSE_MS = 10;
const LAST_PAUSE_MS = 100;
/** How long a partition may take to lock the keys, if nobody else has them. */
const LOCK_MS = 2_000;
/** Of the request timeout, so that the answer "nothing was written" still reaches the client. */
const TIME_SHARE = 0.9;
/** Of all transactions that run or wait. They stay in memory until their partitions answer. */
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

/**
 * Runs transactions over several partitions on the leader of their home. README.md describes the
 * steps.
 */
export class Coordinator {
  readonly #options: CoordinatorOptions;
  /** By the number of the attempt. */
  readonly #live = new Map<number, LiveAttempt>();
  readonly #latestTrusted = (): Revision => this.#options.host.latestTrusted;
  #lastNumber = 0;
  #runningBytes = 0;
  /** Since the start. */
  attempts = 0;
  readonly results = { committed: 0, refused: 0, failed: 0, unknown: 0 };
  /** Gets how long each transaction took. */
  onEnded: (durationMs: number) => void = () => undefined;

  constructor(options: CoordinatorOptions) {
    this.#options = options;
  }

  /** Takes a transaction whose home this node leads. As `LocalService.write`. */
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
   * What became of an attempt. If it is open, it will be decided above `instant`. No round is needed:
   * only this leader, or the one whose log it has taken over, can have decided.
   */
  async outcomeOf(attempt: Attempt, instant: Revision): Promise<AttemptOutcome> {
    const { host, records } = this.#options;
    for (;;) {
      const group = host.groups[attempt.home];
      if (group === undefined) throw new CairnError('protocol_error', `there is no partition ${attempt.home}`);
      const isLeader = group.isServing && group.raft.term >= attempt.term;
      if ((!isLeader && !bugPlanted('txn-earlier-leader-answers')) || !records.isRead(attempt.home)) return 'not-known';
      const decision = records.of(attempt.home).decisions.get(attempt);
      if (decision !== undefined) return { revision: decision.revision, succeeded: decision.read().succeeded };
      const numbered = this.#live.get(attempt.number);
      const live = numbered !== undefined && isSameAttempt(numbered.attempt, attempt) ? numbered : undefined;
      if (live?.isOpen === true) {
        if (!bugPlanted('txn-question-binds-nothing')) live.above = Math.max(live.above, instant);
        return 'open';
      }
      // The client may have been told that the outcome is unknown, but the entry can still commit.
      const isComing = group.findUnapplied(TRANSACTIONS, recordKey('decision', attempt.home, attempt));
      if (!isComing || bugPlanted('txn-given-up-after-deciding')) return 'over';
      if (bugPlanted('txn-outcome-before-commit') && live?.decision) return live.decision;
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
    assert(others.length > 0, 'a coordinated transaction has keys outside of its home');
    const age = { instant: host.now(), home: group.partition, number: ++this.#lastNumber };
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

  /** The error `key_locked`: nothing was written, and another attempt may succeed. */
  async #attempt(
    group: Group,
    txn: Txn,
    home: TxnPart,
    others: readonly TxnPart[],
    age: Age,
    deadlineMs: number,
  ): Promise<Outcome> {
    const { host, records } = this.#options;
    const refusal = host.refusalFor(group);
    if (refusal !== null) return refusal;
    if (!records.isRead(group.partition))
      return new CairnError('not_ready', 'the locks of the partition are being read');
    this.attempts++;
    const attempt = { home: group.partition, term: group.raft.term, number: ++this.#lastNumber };
    const live = new LiveAttempt(attempt, age);
    this.#live.set(attempt.number, live);
    try {
      const locked = await this.#lockAll(live, others, deadlineMs);
      failpoint('txn-locked');
      const outcome =
        locked instanceof CairnError
          ? await this.#refused(group, txn, locked)
          : await this.#decide(group, txn, live, home, locked, deadlineMs);
      // It can't be decided any more, so the others may be told.
      live.end();
      this.#live.delete(attempt.number);
      // An answer without a decision is that of an earlier request with the same idempotency key.
      if (!(outcome instanceof CairnError) && live.decision !== null) {
        failpoint('txn-committed');
        const { revision, succeeded = false } = outcome;
        this.#tell(attempt, { revision, succeeded }, others);
      } else if (!(locked instanceof CairnError) && !(outcome instanceof CairnError && isUnknown(outcome))) {
        this.#tell(attempt, null, others);
      }
      // Who has a lock of a decision without an outcome asks for it.
      return outcome;
    } finally {
      live.end();
      this.#live.delete(attempt.number);
    }
  }

  /** Locks the keys in all other partitions, or returns the first error. */
  #lockAll(
    live: LiveAttempt,
    others: readonly TxnPart[],
    deadlineMs: number,
  ): Promise<readonly LockedTxnPart[] | CairnError> {
    const { participants, clock } = this.#options;
    // Also when all wait for others, the request has to end in time.
    const untilMs = Math.min(deadlineMs, clock.monotonicMs() + LOCK_MS);
    return new Promise((resolve, reject) => {
      const all: LockedTxnPart[] = [];
      let missing = others.length;
      let hasFailed = false;
      const refused = (part: TxnPart, error: unknown): void => {
        if (!(error instanceof CairnError)) {
          reject(error);
          return;
        }
        // Before anybody is told that it is over.
        live.end();
        if (isUnknown(error)) this.#tell(live.attempt, null, [part]);
        if (hasFailed) return;
        hasFailed = true;
        all.forEach((each) => this.#tell(live.attempt, null, [each.part]));
        const hasNoAnswer = isUnknown(error) || error.code === 'unavailable';
        resolve(hasNoAnswer ? keyLocked(`a partition of the transaction did not answer (${error.message})`) : error);
      };
      others.forEach((part, i) => {
        participants.lock(live, part, untilMs).then(
          (locked) => {
            all[i] = { part, locked };
            if (hasFailed) this.#tell(live.attempt, null, [part]);
            else if (--missing === 0) resolve(all);
          },
          (error: unknown) => refused(part, error),
        );
      });
    });
  }

  /** Another partition has refused a transaction, which may have come before. */
  async #refused(group: Group, txn: Txn, refusal: CairnError): Promise<Outcome> {
    const { retry } = txn;
    const mayBeRepeated = retry?.by === 'key' || retry?.isRepeated === true;
    return mayBeRepeated && isVerdict(refusal.code) ? this.#answerOf(group, txn, retry, refusal) : refusal;
  }

  #answerOf(group: Group, txn: Txn, retry: Retry, refusal: CairnError | null): Promise<Outcome> {
    const { writer } = this.#options;
    return new Promise((resolve) => {
      const step = new AnswerStep({ group, txn, retry, refusal, retries: writer.retries });
      const failure = writer.write(group.partition, step, resolve);
      if (failure !== null) resolve(failure);
    });
  }

  #decide(
    group: Group,
    txn: Txn,
    live: LiveAttempt,
    home: TxnPart,
    others: readonly LockedTxnPart[],
    deadlineMs: number,
  ): Promise<Outcome> {
    const { writer, clock, participants } = this.#options;
    return new Promise((resolve) => {
      const patienceMs = Math.max(0, deadlineMs - clock.monotonicMs());
      const step = new CommitStep({
        group,
        txn,
        live,
        home,
        others,
        patienceMs,
        latestTrusted: this.#latestTrusted,
        forgettable: participants.forgettable,
        retries: writer.retries,
      });
      const refusal = writer.write(group.partition, step, resolve);
      if (refusal !== null) resolve(refusal);
    });
  }

  #tell(attempt: Attempt, committed: Committed | null, parts: readonly TxnPart[]): void {
    const partitions = parts.map(({ partition }) => partition);
    this.#options.participants.tell(attempt, committed, partitions);
  }
}

function resultOf(outcome: Outcome): keyof Coordinator['results'] {
  if (!(outcome instanceof CairnError)) return outcome.succeeded === true ? 'committed' : 'refused';
  return isUnknown(outcome) ? 'unknown' : 'failed';
}

function isUnknown({ extra }: CairnError): boolean {
  return extra?.['outcome'] === 'unknown';
}
