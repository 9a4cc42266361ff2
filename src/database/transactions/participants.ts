// An intent locks its keys until somebody resolves it, and the coordinator may die before it has
// told anybody the outcome. No key may stay locked for that reason.
//
// This is the participant's side of two-phase commit: it prepares, and it resolves intents. It also
// recovers. The leader of each partition asks the primary partition about its old intents, repeats
// the outcome of its old commit records, and cleans a commit record up once all its intents are
// resolved (rule no-lock-stays).

import { CairnError, errorOrThrow } from '../../base/errors.ts';
import { bugPlanted } from '../../base/mutations.ts';
import type { ClusterContext } from '../../replication/cluster/context.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { Timer } from '../../ports/clock.ts';
import type { Done, Retry, Txn } from '../commands/command.ts';
import type { Writer } from '../writes/writer.ts';
import { withAllowance } from './allowance.ts';
import type { Attempt, Committed, LiveAttempt } from './attempt.ts';
import { ResolveStep } from './resolve-step.ts';
import { CleanupStep, CleanupQueue } from './cleanup-queue.ts';
import type { LeaderCalls } from '../../replication/cluster/leader-rpc.ts';
import { TIMEOUT_SHARE, type LeaderLocks } from './leader-locks.ts';
import { PrepareStep, type Vote } from './prepare-step.ts';
import type { OpenCommitRecord, OpenIntent } from './open-record.ts';
import type { OpenRecords } from './open-records.ts';
import type { Outcomes } from './outcomes.ts';
import { RESOLVE, PREPARE, type ResolveRequest, type PrepareRequest } from './rpcs.ts';
import { txnFields, txnOf } from '../commands/txn-codec.ts';
import type { TxnPart } from '../commands/txn-parts.ts';

/** How often intents and commit records are checked, while there are some. */
const POLL_INTERVAL_MS = 20;
/**
 * A resolve waits for an entry to share, this many times as long as the intent is old. So it waits
 * longer on busy nodes, where transactions take long anyway and each entry counts.
 */
const WAITS_PER_AGE = 3;
const SHORTEST_WAIT_MS = 10;
const LONGEST_WAIT_MS = 50;
/**
 * From this round trip on a resolve waits for nothing. It then commits while the next read of its
 * keys passes its ReadIndex round, and not after that.
 */
const FAR_MS = 20;
/**
 * The outcome of an intent is requested at this age, plus the two round trips for vote, commit and outcome.
 * Normally the coordinator has resolved the intent long before.
 */
const OLD_INTENT_MS = 100;
/** The lower age that applies while a write waits for the intent. */
const OLD_WAIT_MS = 20;
/** Each further intent adds to that age. On a busy node all intents live longer, and questions would only add load. */
const OLD_MS_PER_INTENT = 2;
/** An open attempt is asked about again when its intent is twice as old, or after this time. */
const LONGEST_ASK_PAUSE_MS = 500;
/** After this time the participants of a commit record are notified again. */
const OLD_COMMIT_RECORD_MS = 1_000;
const RESOLVE_TIMEOUT_MS = 5_000;
/** After this time, cleanup gets an entry of its own, if no commit has taken it along. */
const CLEAN_UP_AFTER_MS = 500;

export interface ParticipantsOptions extends ClusterContext {
  readonly writer: Writer;
  readonly records: OpenRecords;
  readonly locks: LeaderLocks;
  readonly calls: LeaderCalls;
  readonly outcomes: Outcomes;
}

export class Participants {
  readonly cleanupQueue = new CleanupQueue();
  readonly #options: ParticipantsOptions;
  /** The timer is null while there is nothing to check. */
  #timer: Timer | null = null;
  #isClosed = false;

  constructor(options: ParticipantsOptions) {
    this.#options = options;
    options.records.onChanged = (partition) => {
      options.locks.changed(options.host.groups[partition]!);
      this.#scheduleTick();
    };
    options.locks.onWait = () => this.#scheduleTick();
    this.#scheduleTick();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    const { host, writer, locks } = this.#options;
    for (const { partition } of host.groups) locks.resolves.flush(partition, writer);
  }

  // --- Calls of the coordinator.

  /**
   * Has a partition write its intent. Rejects with `key_locked` if an older transaction has a key,
   * unless it may queue.
   */
  prepare(
    live: LiveAttempt,
    { partition, txn }: TxnPart,
    retry: Retry | undefined,
    mayQueue: boolean,
    deadlineMs: number,
  ): Promise<Vote> {
    const { calls, clock } = this.#options;
    const { attempt, age } = live;
    return withAllowance(live, (allowance) => {
      const request = { partition, attempt, age, txn: txnFields(txn), retry, mayQueue, allowance };
      const prepareHere = (): Promise<Vote> => this.#prepareHere(request, txn, deadlineMs - clock.monotonicMs());
      return calls.ask(partition, PREPARE, request, prepareHere, deadlineMs);
    });
  }

  /** Has partitions resolve the intents of an attempt. `committed` is null if it is aborted. */
  resolveAll(attempt: Attempt, committed: Committed | null, parts: readonly Pick<TxnPart, 'partition'>[]): void {
    const { records, clock } = this.#options;
    const commitRecord = committed === null ? undefined : records.of(attempt.primary).commitRecords.get(attempt);
    if (commitRecord !== undefined) commitRecord.notifiedMs = Infinity;
    let waiting = parts.length;
    let isNeeded = false;
    const notified = (isResolved: boolean): void => {
      isNeeded ||= !isResolved && !bugPlanted('txn-forgotten-early');
      if (--waiting > 0 || committed === null) return;
      const nowMs = clock.monotonicMs();
      if (commitRecord !== undefined) commitRecord.notifiedMs = nowMs;
      if (!isNeeded) this.cleanupQueue.add(attempt, nowMs);
    };
    for (const { partition } of parts)
      void this.resolve({ partition, attempt, committed, canWait: true }).then(notified);
  }

  /** Has the leader of a partition resolve an intent. Returns false if it could not be reached. */
  resolve(request: ResolveRequest): Promise<boolean> {
    const { calls, clock, logger } = this.#options;
    return calls
      .ask(request.partition, RESOLVE, request, this.answerResolve, clock.monotonicMs() + RESOLVE_TIMEOUT_MS)
      .then(
        () => true,
        (error: unknown) => {
          logger.debug(
            { partition: request.partition, reason: errorOrThrow(error).message },
            "could not release a transaction's locks in a partition yet",
          );
          return false;
        },
      );
  }

  // --- Requests from this node and from others.

  /** Fails with `key_locked`, or with what is wrong with this part of the transaction. */
  answerPrepare(request: PrepareRequest, timeoutMs: number): Promise<Vote> {
    return this.#prepareHere(request, txnOf(request.txn, this.#options.host.groups.length), timeoutMs);
  }

  #prepareHere(
    { partition, attempt, age, retry, mayQueue, allowance }: PrepareRequest,
    txn: Txn,
    timeoutMs: number,
  ): Promise<Vote> {
    return new Promise((resolve, reject) => {
      const { host, records, locks, writer } = this.#options;
      const group = this.#groupOf(partition);
      const maxWaitMs = Math.max(0, timeoutMs * TIMEOUT_SHARE);
      const { idempotency } = writer;
      const step = new PrepareStep({
        group,
        partitionCount: host.groups.length,
        attempt,
        age,
        txn,
        retry,
        mayQueue,
        allowance,
        maxWaitMs,
        idempotency,
        records,
        locks,
      });
      if (bugPlanted('txn-lock-counts-early')) step.onAppended = () => resolve(step.vote!);
      const done: Done = (outcome) => (outcome instanceof CairnError ? reject(outcome) : resolve(step.vote!));
      const refusal = writer.write(partition, step, done);
      if (refusal !== null) reject(refusal);
    });
  }

  readonly answerResolve = (request: ResolveRequest): Promise<null> =>
    new Promise((resolve, reject) => {
      const done: Done = (outcome) => (outcome instanceof CairnError ? reject(outcome) : resolve(null));
      const refusal = this.#beginResolve(request, done);
      if (refusal !== null) reject(refusal);
    });

  /** Returns null if `done` will be called, otherwise why nothing was executed. */
  #beginResolve({ partition, attempt, committed, canWait }: ResolveRequest, done: Done): CairnError | null {
    const { host, locks, records, writer, clock, roundTrips } = this.#options;
    const group = this.#groupOf(partition);
    const refusal = host.refusalFor(group);
    if (refusal !== null) return refusal;
    const step = new ResolveStep({ group, attempt, committed, host, locks });
    const isFar = roundTrips.longestMs >= FAR_MS && !bugPlanted('latency-resolve-waits');
    if (!canWait || isFar || locks.oldestWaitMs(partition) < Infinity) {
      // A resolve of the same intent may be pending.
      locks.resolves.flush(partition, writer);
      return writer.write(partition, step, done);
    }
    const nowMs = clock.monotonicMs();
    const intent = records.of(partition).intents.get(attempt);
    const ageMs = nowMs - (intent?.sinceMs ?? nowMs);
    const waitMs = Math.min(LONGEST_WAIT_MS, Math.max(SHORTEST_WAIT_MS, WAITS_PER_AGE * ageMs));
    const dueMs = nowMs + waitMs;
    if (intent !== undefined) intent.resolveDueMs = dueMs;
    locks.resolves.add(partition, { step, done, dueMs });
    this.#scheduleTick();
    return null;
  }

  /** Throws unless the partition exists, and its intents are known. */
  #groupOf(partition: number): Group {
    const { host, records } = this.#options;
    const group = host.groups[partition];
    if (group === undefined) {
      throw new CairnError(
        'protocol_error',
        `a transaction request names partition ${partition}, but the cluster has only ${host.groups.length} partitions`,
      );
    }
    const refusal = records.refusal(partition);
    if (refusal !== null) throw refusal;
    return group;
  }

  // --- Recovery of old intents and commit records.

  #scheduleTick(): void {
    const { records, locks, clock } = this.#options;
    if (this.#timer !== null || this.#isClosed) return;
    if (!locks.isUsed && records.commitRecordCount === 0 && locks.resolves.isEmpty) return;
    this.#timer = clock.setTimer(POLL_INTERVAL_MS, () => {
      this.#timer = null;
      this.#tick();
      this.#scheduleTick();
    });
  }

  #tick(): void {
    const { locks, host, writer, clock } = this.#options;
    const nowMs = clock.monotonicMs();
    for (const group of host.groups) {
      const { partition } = group;
      if (locks.resolves.isDue(partition, nowMs)) locks.resolves.flush(partition, writer);
      locks.changed(group);
      if (group.isServing) this.#recover(group, nowMs);
      if (nowMs - this.cleanupQueue.sinceMs(partition) >= CLEAN_UP_AFTER_MS) this.#cleanUp(partition);
    }
  }

  #recover({ partition, raft }: Group, nowMs: number): void {
    const { records, locks, roundTrips } = this.#options;
    const isWaitedFor = nowMs - locks.oldestWaitMs(partition) >= OLD_WAIT_MS;
    const busyMs = Math.min(LONGEST_ASK_PAUSE_MS, (records.intentCount - 1) * OLD_MS_PER_INTENT);
    const oldMs = (isWaitedFor ? OLD_WAIT_MS : OLD_INTENT_MS) + busyMs + 2 * roundTrips.longestMs;
    for (const intent of records.of(partition).intents.values) {
      const isOld = nowMs - intent.sinceMs >= oldMs;
      if (!isOld || nowMs < intent.askDueMs || bugPlanted('txn-orphan-lock-stays')) continue;
      const isResolving = intent.resolvingTerm === raft.term || nowMs < intent.resolveDueMs;
      if (!isResolving) this.#askAbout(partition, intent);
    }
    for (const commitRecord of records.of(partition).commitRecords.values) {
      if (nowMs - commitRecord.notifiedMs >= OLD_COMMIT_RECORD_MS) this.#resolveAgain(commitRecord);
    }
  }

  #askAbout(partition: number, intent: OpenIntent): void {
    const { attempt } = intent;
    const { clock } = this.#options;
    let pauseMs = 0;
    intent.askDueMs = Infinity;
    void this.#options.outcomes
      .of([attempt], 0, 'leader')
      .then(async ([outcome]) => {
        // A live coordinator sends the outcome by itself. If it is slow, polling only adds load.
        if (outcome === 'open') pauseMs = Math.min(LONGEST_ASK_PAUSE_MS, clock.monotonicMs() - intent.sinceMs);
        if (outcome === undefined || outcome === 'open' || outcome === 'not-known') return;
        await this.answerResolve({
          partition,
          attempt,
          committed: outcome === 'over' ? null : outcome,
          canWait: false,
        });
      })
      .catch(errorOrThrow)
      .finally(() => (intent.askDueMs = clock.monotonicMs() + pauseMs));
  }

  #resolveAgain(commitRecord: OpenCommitRecord): void {
    const { attempt, revision } = commitRecord;
    const { succeeded, partitions } = commitRecord.read();
    const parts = partitions.map((partition) => ({ partition }));
    this.resolveAll(attempt, { revision, succeeded }, parts);
  }

  /** One entry deletes all commit records that no intent needs. */
  #cleanUp(primary: number): void {
    const step = new CleanupStep(this.cleanupQueue.of(primary));
    this.cleanupQueue.clear(primary);
    this.#options.writer.write(primary, step, () => undefined);
  }
}
