import { CairnError } from '../base/errors.js';
import { bugPlanted } from '../base/mutations.js';
import type { Logger } from '../base/logger.js';
import type { GroupHost } from '../groups/group-host.js';
import type { Group } from '../groups/group.js';
import type { Clock, Timer } from '../ports/clock.js';
import type { Done } from '../commands/command.js';
import type { Txn } from '../commands/txn.js';
import type { Writer } from '../writes/writer.js';
import type { Attempt } from './attempt.js';
import { ResolveStep, type Committed } from './resolve-step.js';
import { CleanupStep } from './cleanup-step.js';
import { CleanupQueue } from './cleanup-queue.js';
import type { LeaderCalls } from '../cluster/leader-rpc.js';
import type { LeaderLocks } from './leader-locks.js';
import type { LiveAttempt } from './live-attempt.js';
import { PrepareStep, type LockedPart } from './prepare-step.js';
import type { OpenCommitRecord, OpenIntent } from './open-record.js';
import type { OpenRecords } from './open-records.js';
import type { Outcomes } from './outcomes.js';
import { END_LOCK, LOCK, type EndRequest, type LockRequest } from './rpcs.js';
import { txnFields, txnOf } from '../commands/txn-codec.js';
import type { TxnPart } from '../commands/txn-parts.js';

/** How often locks and decisions are looked at, while there are some. */
const POLL_INTERVAL_MS = 20;
/**
 * The end of a lock waits for an entry to share, this many times as long as the lock is old. So it
 * waits longer on busy nodes, where transactions take long anyway and each entry counts.
 */
const WAITS_PER_AGE = 3;
const SHORTEST_WAIT_MS = 10;
const LONGEST_WAIT_MS = 50;
/** The home has told its partitions long before. */
const OLD_LOCK_MS = 100;
/** The same when a write waits for the lock. */
const OLD_WAIT_MS = 20;
/** Then its partitions are told of a decision again. */
const OLD_DECISION_MS = 1_000;
const TELL_MS = 5_000;
/** Decisions that are not needed get an entry of their own if no other decision has deleted them by then. */
const FORGET_AFTER_MS = 500;
/** A write that waits for a lock is answered before its client has given it up. */
const TIMEOUT_SHARE = 0.8;

export interface ParticipantsOptions {
  readonly host: GroupHost;
  readonly writer: Writer;
  readonly records: OpenRecords;
  readonly locks: LeaderLocks;
  readonly calls: LeaderCalls;
  readonly outcomes: Outcomes;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * Locks keys for transactions that are decided in other partitions, and ends the locks. Makes sure
 * that no lock and no decision stays: whoever leads a partition asks about old locks, and tells of
 * old decisions again (rule no-lock-stays).
 */
export class Participants {
  readonly forgettable = new CleanupQueue();
  readonly #options: ParticipantsOptions;
  /** Null while there is nothing to look at. */
  #timer: Timer | null = null;
  #isClosed = false;

  constructor(options: ParticipantsOptions) {
    this.#options = options;
    options.records.onChanged = (partition) => {
      options.locks.changed(options.host.groups[partition]!);
      this.#lookLater();
    };
    options.locks.onWait = () => this.#lookLater();
    this.#lookLater();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    const { host, writer } = this.#options;
    for (const group of host.groups) writer.endLocks(group);
  }

  // --- For the coordinator.

  /** Locks the keys of a part. Rejects with `key_locked` if an older transaction has one. */
  lock({ attempt, age }: LiveAttempt, { partition, txn }: TxnPart, deadlineMs: number): Promise<LockedPart> {
    const { calls, clock } = this.#options;
    const question = { partition, attempt, age, txn: txnFields(txn) };
    const lockHere = (): Promise<LockedPart> => this.#lockHere(question, txn, deadlineMs - clock.monotonicMs());
    return calls.ask(partition, LOCK, question, lockHere, deadlineMs);
  }

  /** Tells partitions what became of an attempt. Null: it is over. */
  tell(attempt: Attempt, committed: Committed | null, partitions: readonly number[]): void {
    const { records, clock } = this.#options;
    const decision = committed === null ? undefined : records.of(attempt.home).decisions.get(attempt);
    if (decision !== undefined) decision.toldMs = Infinity;
    let waiting = partitions.length;
    let isNeeded = false;
    const told = (hasEnded: boolean): void => {
      isNeeded ||= !hasEnded && !bugPlanted('txn-forgotten-early');
      if (--waiting > 0 || committed === null) return;
      const nowMs = clock.monotonicMs();
      if (decision !== undefined) decision.toldMs = nowMs;
      if (!isNeeded) this.forgettable.add(attempt, nowMs);
    };
    for (const partition of partitions) void this.end({ partition, attempt, committed, canWait: true }).then(told);
  }

  /** Has the leader of a partition end a lock. False if it could not be reached. */
  end(question: EndRequest): Promise<boolean> {
    const { calls, clock, logger } = this.#options;
    return calls.ask(question.partition, END_LOCK, question, this.#answerEnd, clock.monotonicMs() + TELL_MS).then(
      () => true,
      (error: unknown) => {
        if (!(error instanceof CairnError)) throw error;
        logger.debug({ partition: question.partition, reason: error.message }, 'a lock could not be ended yet');
        return false;
      },
    );
  }

  // --- Answers, also to other nodes.

  /** Fails with `key_locked`, or with what is wrong with this part of the transaction. */
  answerLock(question: LockRequest, timeoutMs: number): Promise<LockedPart> {
    return this.#lockHere(question, txnOf(question.txn, this.#options.host.groups.length), timeoutMs);
  }

  #lockHere({ partition, attempt, age }: LockRequest, txn: Txn, timeoutMs: number): Promise<LockedPart> {
    return new Promise((resolve, reject) => {
      const { records, locks, host, writer } = this.#options;
      this.#checkPartition(partition);
      const patienceMs = Math.max(0, timeoutMs * TIMEOUT_SHARE);
      const step = new PrepareStep({ group: host.groups[partition]!, attempt, age, txn, patienceMs, records, locks });
      if (bugPlanted('txn-lock-counts-early')) step.onAppended = () => resolve(step.found!);
      const done: Done = (outcome) => (outcome instanceof CairnError ? reject(outcome) : resolve(step.found!));
      const refusal = writer.write(partition, step, done);
      if (refusal !== null) reject(refusal);
    });
  }

  answerEnd(question: EndRequest): Promise<null> {
    return new Promise((resolve, reject) => {
      const refusal = this.#beginEnd(question, (outcome) =>
        outcome instanceof CairnError ? reject(outcome) : resolve(null),
      );
      if (refusal !== null) reject(refusal);
    });
  }

  readonly #answerEnd = (question: EndRequest): Promise<null> => this.answerEnd(question);
  readonly #latestTrusted = (): number => this.#options.host.latestTrusted;

  /** As `Writer.write`. */
  #beginEnd({ partition, attempt, committed, canWait }: EndRequest, done: Done): CairnError | null {
    const { host, locks, records, writer, clock } = this.#options;
    this.#checkPartition(partition);
    const group = host.groups[partition]!;
    const refusal = host.refusalFor(group);
    if (refusal !== null) return refusal;
    const partitionCount = host.groups.length;
    const step = new ResolveStep({
      group,
      attempt,
      committed,
      partitionCount,
      latestTrusted: this.#latestTrusted,
      locks,
    });
    if (!canWait || locks.oldestWaitMs(partition) < Infinity) {
      // The same end may be among them.
      writer.endLocks(group);
      return writer.write(partition, step, done);
    }
    const nowMs = clock.monotonicMs();
    const lock = records.of(partition).locks.get(attempt);
    const ageMs = nowMs - (lock?.sinceMs ?? nowMs);
    const waitMs = Math.min(LONGEST_WAIT_MS, Math.max(SHORTEST_WAIT_MS, WAITS_PER_AGE * ageMs));
    const dueMs = nowMs + waitMs;
    if (lock !== undefined) lock.endDueMs = dueMs;
    writer.ends.add(partition, { step, done, dueMs });
    this.#lookLater();
    return null;
  }

  #checkPartition(partition: number): void {
    const { host, records } = this.#options;
    if (host.groups[partition] === undefined) {
      throw new CairnError('protocol_error', `expected a partition below ${host.groups.length}, found ${partition}`);
    }
    if (!records.isRead(partition)) throw new CairnError('not_ready', 'the locks of the partition are being read');
  }

  // --- Old locks and decisions.

  #lookLater(): void {
    const { records, locks, clock, writer } = this.#options;
    if (this.#timer !== null || this.#isClosed) return;
    if (!locks.isUsed && records.decisionCount === 0 && writer.ends.isEmpty) return;
    this.#timer = clock.setTimer(POLL_INTERVAL_MS, () => {
      this.#timer = null;
      this.#lookAtAll();
      this.#lookLater();
    });
  }

  #lookAtAll(): void {
    const { locks, host, writer, clock } = this.#options;
    const nowMs = clock.monotonicMs();
    for (const group of host.groups) {
      const { partition } = group;
      if (writer.ends.isDue(partition, nowMs)) writer.endLocks(group);
      locks.changed(group);
      if (group.isServing) this.#look(group, nowMs);
      if (nowMs - this.forgettable.sinceMs(partition) >= FORGET_AFTER_MS) this.#forget(partition);
    }
  }

  #look({ partition, raft }: Group, nowMs: number): void {
    const { records, locks } = this.#options;
    const isWaitedFor = nowMs - locks.oldestWaitMs(partition) >= OLD_WAIT_MS;
    for (const lock of records.of(partition).locks.values) {
      const isOld = nowMs - lock.sinceMs >= (isWaitedFor ? OLD_WAIT_MS : OLD_LOCK_MS);
      if (!isOld || lock.isAskedAbout || bugPlanted('txn-orphan-lock-stays')) continue;
      const isEnding = lock.endingTerm === raft.term || nowMs < lock.endDueMs;
      if (!isEnding) this.#askAbout(partition, lock);
    }
    for (const decision of records.of(partition).decisions.values) {
      if (nowMs - decision.toldMs >= OLD_DECISION_MS) this.#tellAgain(decision);
    }
  }

  #askAbout(partition: number, lock: OpenIntent): void {
    const { attempt } = lock;
    lock.isAskedAbout = true;
    void this.#options.outcomes
      .of([attempt], 0, 'leader')
      .then(async ([outcome]) => {
        if (outcome === undefined || outcome === 'open' || outcome === 'not-known') return;
        await this.answerEnd({ partition, attempt, committed: outcome === 'over' ? null : outcome, canWait: false });
      })
      .catch((error: unknown) => {
        if (!(error instanceof CairnError)) throw error;
      })
      .finally(() => (lock.isAskedAbout = false));
  }

  #tellAgain(decision: OpenCommitRecord): void {
    const { attempt, revision } = decision;
    const { succeeded, partitions } = decision.read();
    this.tell(attempt, { revision, succeeded }, partitions);
  }

  /** One entry deletes all decisions that no lock needs. */
  #forget(home: number): void {
    const step = new CleanupStep(this.forgettable.of(home));
    this.forgettable.clear(home);
    this.#options.writer.write(home, step, () => undefined);
  }
}
