// A write may depend on the state: on a condition, the old value, a lock or an earlier answer. If
// another write came between the look at that state and the append to the log, compare-and-swap
// would break. Yet the state may be on disk, and the event loop must not wait for it.
//
// So the leader evaluates and appends in one synchronous step (rule evaluate-and-append-at-once),
// over the applied state and its own unapplied entries. It takes no latch and does not wait for
// replication, so writes of one key are pipelined. If the evaluation misses a key or meets an
// intent, nothing has happened: the writer fetches the key or waits for the lock, and evaluates
// again. Each entry gets a new revision, which is the MVCC timestamp of its rows.

import { AssertionFailure } from '../../base/assert.ts';
import { CairnError, errorOrThrow } from '../../base/errors.ts';
import { failpoint } from '../../base/failpoints.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { Semaphore } from '../../base/semaphore.ts';
import type { Revision } from '../../base/times.ts';
import { specOf } from '../commands/command-table.ts';
import type { Command, Done, Outcome } from '../commands/command.ts';
import { senderRefusal } from '../commands/parts.ts';
import { spentSteps } from '../../encoding/json/work-budget.ts';
import { MAX_READ_BYTES, readsTooMuch } from '../commands/effort.ts';
import type { NeedsFetch, ReadRange, State } from '../commands/state.ts';
import { exceedsEntry, MAX_INDEX_ROWS, tooLarge, type WriteLimits } from '../commands/write-limits.ts';
import { isCorruption } from '../../storage/engine/damage/read-errors.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import { refusalIfDamaged } from '../../replication/groups/damage-refusal.ts';
import type { GroupHost } from '../../replication/groups/group-host.ts';
import type { EntryDone, Group } from '../../replication/groups/group.ts';
import { handingOver, onlyDeletes } from '../../replication/groups/host/proposing.ts';
import type { RowWriter } from '../../replication/groups/rows.ts';
import { NO_MEMBER } from '../../replication/raft/entry.ts';
import { LATEST, spaceOf, USER_DATA } from '../../storage/lsm/row-key.ts';
import { WAIT_SHARE } from '../../ports/admission-queue.ts';
import type { Clock } from '../../ports/clock.ts';
import type { MemoryBudget } from '../../ports/memory-budget.ts';
import { ResponseMemory } from '../../ports/response-memory.ts';
import { SliceScheduler } from '../../ports/slice-scheduler.ts';
import { SLICE_MS } from '../../ports/slice.ts';
import type { QueuePool } from '../../ports/queue-pool.ts';
import { CheckLatches } from './check-latches.ts';
import { repeating, type Repeat } from './discarded-writes.ts';
import { EvaluationState } from './evaluation-state.ts';
import { ExpiryCleanup, type ExpiryCleanupOptions } from './expiry-cleanup.ts';
import { FetchedRanges } from './fetched-ranges.ts';
import { FetchedRows } from './fetched-rows.ts';
import { Fetched, neededRecord } from './fetched.ts';
import { Idempotency } from './idempotency/idempotency.ts';
import { keyLocked, type JoinedResolves, type LockTable } from './lock-table.ts';
import { PatchAdmission } from './patch-admission.ts';
import { RangeCheck } from './range-check.ts';
import { SessionOrder, type QueuedWrite, type TurnEnd } from './session-order.ts';
import { addsData, changesUserKeysAnew, isLongWork, workSpecOf, type Work } from './step.ts';
import type { WriteLatches } from './timed-latches.ts';
import type { ValueValidator } from './value-validator.ts';

/**
 * A write fails after this many evaluations for which it has read no further row, so that it does
 * not loop for ever.
 */
const MAX_REPEATS = 16;
/** After a batch with this much work, batches share the time slices of patches. */
const LONG_BATCH_STEPS = 2_000_000;
/** This many writes of all partitions may wait for latches. Further writes are rejected. */
const MAX_LATCHED_WRITES = 16_384;
/** A forwarded write waits for its session's turn for at most this many lock timeouts, which is about a minute. */
const MAX_FORWARDED_TIMEOUTS = 8;
/** A write that keeps its turn under overload is evaluated again after this time. */
const OVERLOAD_PAUSE_MS = 50;
/** This many writes may hold the rows of their ranges at the same time. */
export const MAX_RANGE_WRITES = 4;
/** This many transactions may scan their compared ranges at the same time. Each scan holds blocks of the cache. */
const MAX_RANGE_CHECKS = 32;
/**
 * A transaction fetches the values of both branches before their size is checked, and may name gigabytes. The fetch ends
 * at this multiple of the memory budget, or of the limit of one branch.
 */
const MAX_FETCHED_MULTIPLE = 3;

/** Keeps a partition from changing, as a split needs it. */
export interface WriteGuard {
  /** Returns why the work may not take place now, or null. */
  refusal(group: Group, work: Work, state: State): CairnError | NeedsFetch | null;
}

export interface WriterOptions extends WriteLimits, Pick<ExpiryCleanupOptions, 'tuning'> {
  readonly host: GroupHost;
  readonly engine: Engine;
  readonly clock: Clock;
  readonly locks: LockTable;
  readonly memory: Pick<MemoryBudget, 'maxBytes' | 'share'>;
  readonly queuePool: QueuePool;
  readonly validator: ValueValidator;
  readonly seals: WriteGuard;
  readonly foundingPartitions: number;
}

/** Why work was not taken. 'locked': a transaction has one of its keys. Nothing has happened. */
type NotTaken = CairnError | NeedsFetch | 'locked';

interface WaitingWrite extends QueuedWrite {
  readonly group: Group;
  /** Work keeps its finished scan while it waits for a lock, or it could meet another lock after each new scan. */
  rangeCheck: RangeCheck | null;
}

/** Executes commands and steps on partitions that this node leads. */
export class Writer {
  readonly idempotency: Idempotency;
  readonly limits: WriteLimits;
  /** On a mirror, the refusal of all work that would change users' keys anew. Open intents are still resolved. */
  readOnly: CairnError | null = null;
  /** On a source with standbys: returns the refusal of such work while a standby may have replaced the source. */
  hold: (() => CairnError | null) | null = null;
  readonly #host: GroupHost;
  readonly #engine: Engine;
  readonly #clock: Clock;
  readonly #rangePermits = new Semaphore(MAX_RANGE_WRITES);
  readonly #checkPermits = new Semaphore(MAX_RANGE_CHECKS);
  readonly #rangeSlice: SliceScheduler;
  readonly #state: EvaluationState;
  readonly #patches: PatchAdmission;
  /** Schemas and indexes can make a batch as slow as a patch. Such a batch is often evaluated again, or split. */
  #wasBatchLong = false;
  readonly #checkLatches: CheckLatches;
  readonly #sessionOrder: SessionOrder;
  readonly #expiryCleanup: ExpiryCleanup;
  readonly #locks: LockTable;
  readonly #validator: ValueValidator;
  readonly #seals: WriteGuard;
  readonly #memory: WriterOptions['memory'];
  readonly #maxFetchedBytes: number;

  constructor(options: WriterOptions) {
    const { host, engine, clock, locks, memory, validator, queuePool, seals } = options;
    const { foundingPartitions, maxValueBytes, maxEntryBytes } = options;
    this.idempotency = new Idempotency({ partitionCount: host.groups.length, foundingPartitions });
    this.limits = { maxValueBytes, maxEntryBytes };
    this.#host = host;
    this.#engine = engine;
    this.#clock = clock;
    this.#state = new EvaluationState(engine, validator, host);
    this.#rangeSlice = new SliceScheduler(clock, { budgetMs: SLICE_MS, accounting: 'elapsed' });
    this.#patches = new PatchAdmission(clock, queuePool);
    const latchQuota = queuePool.quota('writes that wait for earlier writes to their keys', MAX_LATCHED_WRITES);
    this.#checkLatches = new CheckLatches(clock, locks.maxWaitMs, latchQuota);
    this.#sessionOrder = new SessionOrder(clock, latchQuota, MAX_FORWARDED_TIMEOUTS * locks.maxWaitMs);
    this.#expiryCleanup = new ExpiryCleanup(options, (partition, step) => this.execute(partition, step));
    this.#locks = locks;
    this.#validator = validator;
    this.#seals = seals;
    this.#memory = memory;
    this.#maxFetchedBytes = MAX_FETCHED_MULTIPLE * Math.max(memory.maxBytes, MAX_READ_BYTES);
  }

  /** The index rows in all entries that this writer has appended, deletions included. */
  get indexRowsWritten(): number {
    return this.#state.indexes.rowsWritten;
  }

  /** Does what `write` does, and resolves with the refusal or the outcome. */
  execute(partition: number, work: Work): Promise<Outcome> {
    return new Promise((resolve) => {
      const refusal = this.write(partition, work, resolve);
      if (refusal !== null) resolve(refusal);
    });
  }

  /**
   * Executes work in a partition. Returns null if `done` will be called, otherwise why nothing was
   * executed.
   */
  write(partition: number, work: Work, done: Done): CairnError | null {
    const group = this.#host.groups[partition]!;
    const spec = workSpecOf(work);
    // The node may take writes again when the turn of this write comes.
    const closed = this.#host.refusalFor(group);
    const refusal = closed === null || this.#sessionOrder.isBehind(work) ? spec.validate(work, this.limits) : closed;
    if (refusal !== null) return refusal;
    if (!this.#mustQueue(work)) {
      const outcome = this.#attempt(group, work, null, done);
      if (outcome === null || outcome instanceof CairnError) return outcome;
    }
    const write: WaitingWrite = {
      group,
      work: spec.own(work),
      done,
      turn: null,
      blockedSinceMs: null,
      rangeCheck: null,
    };
    return this.#sessionOrder.enqueue(write, () => void this.#fetchAndEvaluate(write));
  }

  /**
   * Takes a command only if it becomes an entry in this step, so that nobody has to copy it. After
   * 'later' nothing has happened, and `write` can take it. If a new leader discards the entry,
   * `repeat` gets the command with valid bytes.
   */
  writeNow(partition: number, command: Command, done: Done, repeat?: Repeat): CairnError | 'later' | null {
    const spec = specOf(command);
    if (this.#mustQueue(command)) return 'later';
    const group = this.#host.groups[partition]!;
    const refusal = this.#host.refusalFor(group) ?? spec.validate(command, this.limits);
    if (refusal !== null) return refusal;
    const outcome = this.#attempt(group, command, null, done, true, repeat);
    return outcome === null || outcome instanceof CairnError ? outcome : 'later';
  }

  #mustQueue(work: Work): boolean {
    return this.#lacksTime(work) || this.#checkLatches.isContended(work) || this.#sessionOrder.isBehind(work);
  }

  #lacksTime(work: Work): boolean {
    const isLong = isLongWork(work) || (work.kind === 'batch' && this.#wasBatchLong);
    return isLong && !this.#patches.hasTime;
  }

  /**
   * On a single node, makes the command an entry that precedes all later ones in the log, of any
   * partition. So it is durable when they are, and nobody has to wait for it. Returns false if
   * nothing has happened.
   */
  writeAhead(partition: number, command: Command): boolean {
    const host = this.#host;
    const group = host.groups[partition]!;
    if (!host.leadsAlone(group) || host.refusalFor(group) !== null) return false;
    if (this.#attempt(group, command, null, ignore, true) !== null) return false;
    host.proposing.persistFirst(group);
    return true;
  }

  /**
   * Evaluates the work and appends its rows. Returns null if `done` will be called. With
   * `onlyEntry`, work that changes nothing is not answered, and returns 'needs-fetch'.
   */
  #attempt(
    group: Group,
    work: Work,
    fetched: Fetched | null,
    done: Done,
    onlyEntry = false,
    repeat?: Repeat,
  ): NotTaken | null {
    const revision = this.#revisionFor(group, work, fetched);
    if (typeof revision !== 'number') return revision;
    const state = this.#state.open(group, revision, fetched, checkStepsOf(work));
    const rejection = this.#seals.refusal(group, work, state) ?? this.#validator.refusal(group, state);
    if (rejection !== null) return rejection;
    const rows = this.#host.proposing.rowsOf(group);
    state.indexes.limit(maxIndexRowsOf(work), this.limits.maxEntryBytes);
    let outcome = this.#evaluate(group, work, revision, rows);
    if (outcome === 'needs-fetch' || this.#validator.uncheckedKeys.length > 0) return 'needs-fetch';
    if (state.indexes.isIncomplete) return 'needs-fetch';
    if (state.etcd !== null && state.etcd.problem !== null) return state.etcd.problem;
    let adopts = this.#validator.adopt(group, rows, work.kind === 'step' && work.adoptsSchemas);
    const isOverfull = rows.length > this.limits.maxEntryBytes;
    // The caller needs a copy of a batch to split it.
    if (onlyEntry && (isOverfull || exceedsEntry(outcome))) return 'needs-fetch';
    // The rows that adopt new schemas have overfilled the entry. The batch is split only if that is recorded.
    if (isOverfull && work.kind === 'batch' && work.retry !== undefined) {
      const overfull = tooLarge(rows.length, this.limits.maxEntryBytes);
      const evaluation = { group, state, limits: this.limits, revision, rows };
      outcome = this.idempotency.reject(work, work.retry, overfull, evaluation);
      if (outcome === 'needs-fetch') return outcome;
      adopts = this.#validator.adopt(group, rows, false);
    }
    if (rows.length > this.limits.maxEntryBytes) return tooLarge(rows.length, this.limits.maxEntryBytes);
    if (rows.count === 0) {
      if (onlyEntry) return 'needs-fetch';
      this.#answerFromState(group, work, revision, state.isUnapplied, outcome, done);
      return null;
    }
    const unread = work.kind === 'step' ? null : state.unreadUserKeys();
    const ended = repeat === undefined ? done : repeating(work as Command, outcome, revision, done, repeat);
    const answer = unread === null ? ended : this.#expiryCleanup.after(unread, revision, ended);
    const { resolves } = this.#locks;
    const joined = resolves.isWaiting(group.partition)
      ? resolves.join(work, { group, state, limits: this.limits, revision, rows })
      : null;
    const { proposing } = this.#host;
    // Backpressure never delays a step, as its transaction would keep its locks for longer.
    const mayWait = work.kind !== 'step';
    const refusal =
      joined === null
        ? proposing.append<Outcome>(group, revision, outcome, answer, mayWait)
        : proposing.append(group, revision, null, answerBoth(answer, outcome, joined, revision), mayWait);
    if (refusal === null) {
      this.#validator.appended(group, adopts);
      state.indexes.appended();
      if (work.kind === 'step') work.appended(revision);
    }
    joined?.appended(refusal);
    return refusal;
  }

  /** Returns the revision of the entry, if the work may be evaluated now. */
  #revisionFor(group: Group, work: Work, fetched: Fetched | null): Revision | NotTaken {
    const closed = this.readOnly ?? this.hold?.() ?? null;
    if (closed !== null && changesUserKeysAnew(work)) return closed;
    // A command that appends nothing would succeed, and so pass the earlier writes that the handover has rejected.
    if (group.raft.transferee !== NO_MEMBER && work.kind !== 'step') return handingOver();
    if (!this.#host.proposing.hasRoom(group) && addsData(work)) return onlyDeletes();
    const locks = this.#locks;
    const unread = locks.refusal(group);
    if (unread !== null) return unread;
    if (locks.isUsed && !bugPlanted('txn-write-ignores-lock')) {
      let verdict = locks.judge(group, work);
      if (verdict !== 'free' && locks.resolves.flush(group.partition, this)) verdict = locks.judge(group, work);
      if (verdict !== 'free') {
        const answered = this.#answeredAt(group, work, fetched);
        if (answered !== null) return answered;
        return verdict === 'wait'
          ? 'locked'
          : keyLocked(`an older transaction has locked ${locks.lockedKeyText(group, work)}`);
      }
    }
    if (work.kind !== 'step') return this.#host.nextRevision(group);
    const revision = this.#host.nextRevision(group, work.above);
    return work.refusal(group, revision) ?? revision;
  }

  /**
   * A repeated command gets its recorded answer even if its keys are locked. Returns a revision at
   * which that record exists, or null if there is none.
   */
  #answeredAt(group: Group, work: Work, fetched: Fetched | null): Revision | NeedsFetch | null {
    const revision = this.#host.nextRevision(group);
    if (work.kind === 'step' || work.retry === undefined) return null;
    const answer = this.idempotency.answerOf(work, work.retry, group, this.#state.open(group, revision, fetched, 0));
    return answer === null || answer === 'needs-fetch' ? answer : revision;
  }

  /** A coordinator repeats a prepare step that takes too long, so a longer queue would fill with abandoned steps. */
  #maxQueuedMs(work: Work): number {
    return work.kind === 'step' && work.locksKeys ? work.maxWaitMs : this.#locks.maxWaitMs * WAIT_SHARE;
  }

  #evaluate(group: Group, work: Work, revision: Revision, rows: RowWriter): Outcome | NeedsFetch {
    const state = this.#state;
    const { limits } = this;
    const isLong = isLongWork(work);
    let outcome: Outcome | NeedsFetch;
    const isBatch = work.kind === 'batch';
    const stepsBefore = isBatch ? spentSteps() : 0;
    if (isLong || isBatch) this.#patches.beginEvaluation();
    if (work.kind === 'step') outcome = work.evaluate({ group, state, limits, revision, rows });
    else if (work.retry === undefined) outcome = specOf(work).evaluate(work, state, limits, revision, rows);
    else outcome = this.idempotency.evaluate(work, work.retry, { group, state, limits, revision, rows });
    if (isBatch) this.#wasBatchLong = spentSteps() - stepsBefore > LONG_BATCH_STEPS;
    if (isLong || (isBatch && this.#wasBatchLong)) this.#patches.endEvaluation();
    return outcome;
  }

  /**
   * Evaluates in the same step in which the state is known. Even one microtask in between could let
   * another write in. The first round only finds out what has to be read from disk. A later call may
   * continue the write, which keeps its session's turn until then.
   */
  async #fetchAndEvaluate(write: WaitingWrite, isRetry = false): Promise<void> {
    const { group, work, done } = write;
    const spec = workSpecOf(work);
    const fetched = new Fetched(group.trackedReads);
    fetched.rangeCheck = write.rangeCheck;
    write.rangeCheck = null;
    const beganMs = this.#clock.monotonicMs();
    let end: TurnEnd | 'continued' = 'ended';
    let latches: WriteLatches | null = null;
    try {
      for (let fetches = 0, repeats = 0; repeats <= MAX_REPEATS; fetches++) {
        const { rowCount } = fetched;
        try {
          const keys = fetches === 0 ? this.#checkLatches.contendedKeys(work) : this.#validator.uncheckedKeys;
          if (keys.length > 0) latches = this.#checkLatches.acquire(work, keys, latches);
          // After a wait the keys have other values, so the last evaluation is of no use.
          if (keys.length > 0 && latches!.acquired !== null) await latches!.acquired;
          else if (fetches > 0) await this.#fetch(group, work, fetched);
          if (this.#lacksTime(work)) await this.#patches.wait(spec.bytes(work), this.#maxQueuedMs(work));
        } catch (error) {
          // A repair or a compaction may have replaced the damaged table during the read.
          if (isCorruption(error) && !group.raft.isDamaged && !isRetry) {
            end = 'continued';
            void this.#fetchAndEvaluate(write, true);
          } else end = this.#rejectOrPause(write, refusalIfDamaged([group], asCairnError(error)), beganMs);
          return;
        }
        const share = fetched.memory?.share;
        const releaseAndAnswer: Done = (outcome) => {
          share?.release();
          done(outcome);
        };
        const revoked = work.kind === 'step' ? null : senderRefusal(work);
        const refusal =
          revoked ?? this.#host.refusalFor(group) ?? this.#attempt(group, work, fetched, releaseAndAnswer);
        if (refusal === null) {
          // The outcome holds the values until the entry has committed.
          fetched.memory = null;
          return;
        }
        const failure = refusal === 'locked' ? this.#waitForLocks(write, fetched) : refusal;
        if (failure !== 'needs-fetch') {
          end = failure === null ? 'continued' : this.#rejectOrPause(write, failure, beganMs);
          return;
        }
        if (fetched.rowCount === rowCount) repeats++;
      }
      const problem = 'nothing was written, because other writes kept changing the keys while they were read from disk';
      end = this.#rejectOrPause(write, new CairnError('overloaded', `${problem}; retry`), beganMs);
    } finally {
      fetched.close();
      this.#checkLatches.release(latches);
      if (end !== 'continued') this.#sessionOrder.endTurn(write, end);
    }
  }

  /**
   * Small patches of a large value fill the log faster than a disk writes it. If such a write were rejected, the next
   * write of its chain could find room and pass it. So the write waits for room, as long as it would wait for a lock.
   */
  #rejectOrPause(write: WaitingWrite, error: CairnError, beganMs: number): TurnEnd | 'continued' {
    const mayPause = error.code === 'overloaded' && this.#sessionOrder.hasSuccessor(write);
    if (mayPause && this.#clock.monotonicMs() < (write.blockedSinceMs ??= beganMs) + this.#locks.maxWaitMs) {
      this.#clock.setTimer(OVERLOAD_PAUSE_MS, () => void this.#fetchAndEvaluate(write));
      return 'continued';
    }
    write.done(error);
    return mayPause ? 'timed-out' : 'ended';
  }

  #waitForLocks(write: WaitingWrite, fetched: Fetched): CairnError | null {
    write.blockedSinceMs ??= this.#clock.monotonicMs();
    const refusal = this.#locks.wait(write.group, write.work, write.blockedSinceMs, (timeout) => {
      if (timeout === null) return void this.#fetchAndEvaluate(write);
      write.rangeCheck?.close();
      write.done(timeout);
      this.#sessionOrder.endTurn(write, 'timed-out');
    });
    if (refusal !== null) return refusal;
    write.rangeCheck = fetched.rangeCheck;
    fetched.rangeCheck = null;
    return null;
  }

  /** Reads the keys that the last evaluation missed, and has a worker check the values that it left unchecked. */
  async #fetch(group: Group, work: Work, fetched: Fetched): Promise<void> {
    const missing = this.#state.takeMissing();
    const ranges = this.#state.takeMissingRanges();
    const { uncheckedRanges } = this.#state;
    const replaced = this.#state.indexes.takeMissing();
    if (this.#validator.uncheckedKeys.length > 0)
      fetched.checked = await this.#validator.checkInWorker(fetched.checked);
    if (replaced.length > 0) {
      const reads = replaced.map(({ key }) => fetched.track(USER_DATA, key));
      const max = { rowCount: maxIndexRowsOf(work), bytes: this.limits.maxEntryBytes };
      await (fetched.indexRows ??= new FetchedRows(this.#engine)).fetch(replaced, reads, max);
    }
    // The evaluation of an etcd write asks for only a few values at a time.
    let roomBytes = work.kind === 'etcd' ? Infinity : this.#maxFetchedBytes;
    if (work.kind === 'txn' ? work.memory === undefined : work.kind === 'batch' && isLongWork(work))
      fetched.memory ??= new ResponseMemory(this.#memory.share('response'));
    const { memory } = fetched;
    await Promise.all(
      missing.map(async ({ key, namespace }) => {
        const read = fetched.track(namespace, key);
        const found = await this.#engine.read(spaceOf(group.replicaId, namespace), key.bytes, key.hash, LATEST);
        const needed = neededRecord(work, key, namespace, found);
        if (namespace === USER_DATA) roomBytes -= needed?.record.length ?? 0;
        if (roomBytes < 0) throw readsTooMuch(this.#maxFetchedBytes);
        if (memory?.tryAdd(needed?.record.length ?? 0) === false) return;
        fetched.versions.set(read, needed);
      }),
    );
    if (memory?.isRefused === true) {
      const wait = { bytes: workSpecOf(work).bytes(work), maxWaitMs: this.#locks.maxWaitMs };
      await fetched.waitForMemory(this.#maxFetchedBytes - roomBytes, wait);
    }
    if (uncheckedRanges !== null) await this.#scanComparedRanges(group, work, uncheckedRanges, fetched);
    if (ranges.length > 0 && fetched.ranges === null) {
      fetched.ranges = await FetchedRanges.open(group, this.#rangePermits);
      // Short scans never yield, and a permit passes to the next write within the same loop turn.
      if (this.#rangeSlice.isOver) await this.#rangeSlice.wait();
      // An earlier write may have indexed the queue meanwhile.
      if (ranges.some(({ isQueue }) => isQueue)) return;
    }
    for (const range of ranges) await fetched.ranges!.fetch(range, this.#engine, this.#clock);
    failpoint('store-condition-read');
  }

  async #scanComparedRanges(group: Group, work: Work, ranges: readonly ReadRange[], fetched: Fetched): Promise<void> {
    const maxMs = Math.round(work.kind === 'step' ? work.maxWaitMs : this.#locks.maxWaitMs);
    const deadlineMs = this.#clock.monotonicMs() + maxMs;
    const pause = (): Promise<void> | null => {
      if (this.#clock.monotonicMs() <= deadlineMs) return this.#rangeSlice.isOver ? this.#rangeSlice.wait() : null;
      const problem = `the ranges of the transaction could not be checked within ${maxMs} ms, and nothing was written`;
      throw new CairnError('overloaded', `${problem}; retry, or read fewer keys`);
    };
    fetched.rangeCheck?.close();
    const check = (fetched.rangeCheck = new RangeCheck(group, this.#engine, ranges));
    await this.#checkPermits.run(async () => {
      await pause();
      await check.scan(pause);
    });
  }

  /**
   * Answers a command that appends nothing. The answer may depend on writes that are not committed
   * yet, and on expiry at `timestamp`. So it waits until the writes are applied and `timestamp` is
   * durably bound, and becomes an error if that takes too long. With several voters, a ReadIndex
   * round shows that this node still leads (rule state-answers-are-reads). While a scan has a
   * commit fence at an earlier timestamp, the answer waits as a write would (rule
   * scans-hold-later-commits).
   */
  #answerFromState(
    group: Group,
    work: Work,
    timestamp: Revision,
    isUnapplied: boolean,
    outcome: Outcome,
    done: Done,
  ): void {
    const host = this.#host;
    const bound = host.raiseClockDurably(timestamp);
    const answer = (late: CairnError | null): void => done(late ?? outcome);
    const failed = (error: unknown): void => done(asCairnError(error));
    if (!host.leadsAlone(group) && !bugPlanted('server-refusal-without-round')) {
      const { term, lastIndex } = group.raft;
      const settled = async (): Promise<CairnError | null> => {
        await bound;
        while ((await host.linearize(group)) < timestamp && group.raft.term === term) {
          await host.whenNotFenced(group, timestamp);
        }
        if (isUnapplied && !bugPlanted('server-refusal-before-commit')) await host.whenReached(group, lastIndex);
        return group.raft.term === term ? null : host.notServing(group);
      };
      const isOrdered = work.kind !== 'step' && work.retry?.by === 'session';
      void settled()
        .catch(asCairnError)
        .then((error) => {
          if (!isOrdered || error?.code !== 'not_leader') return answer(error);
          // A retry would follow the later writes of the session. If the entry after the evaluation commits, it shows as
          // much as the round. If it is discarded, the later writes are retried too.
          return this.#commits(group, lastIndex + 1, term).then((isCommitted) => answer(isCommitted ? null : error));
        });
    } else if (bound !== null) void bound.then(() => host.afterUnapplied(group, answer), failed);
    else if (isUnapplied && group.pendingCount > 0) host.afterUnapplied(group, answer);
    else queueMicrotask(() => answer(null));
  }

  /** Whether this node has appended an entry at the index in that term, and the entry commits in time. */
  async #commits(group: Group, index: number, term: number): Promise<boolean> {
    if (group.raft.termAt(index) !== term) return false;
    await this.#host.whenReached(group, index)?.catch(errorOrThrow);
    return group.appliedIndex >= index && group.raft.termAt(index) === term;
  }
}

function ignore(): void {}

/** Answers a write, and the resolves that share its entry. */
function answerBoth(done: Done, outcome: Outcome, joined: JoinedResolves, revision: Revision): EntryDone<null> {
  return (error) => {
    done(error ?? outcome);
    joined.done(error ?? { revision });
  };
}

/** The phases of a transaction across partitions are steps. All other steps limit their rows by themselves. */
function maxIndexRowsOf({ kind }: Work): number {
  return kind === 'txn' || kind === 'step' ? Infinity : MAX_INDEX_ROWS;
}

/**
 * How many steps the checks with schemas may take here. A small value takes some 40, and 20,000
 * take a millisecond.
 */
function checkStepsOf(work: Work): number {
  return Math.max(isLongWork(work) ? 200_000 : 20_000, work.kind === 'batch' ? 50 * work.operations.length : 0);
}

/**
 * A broken invariant is not answered: it becomes an unhandled rejection, which ends the process.
 */
function asCairnError(error: unknown): CairnError {
  if (error instanceof CairnError) return error;
  if (error instanceof AssertionFailure) throw error;
  return new CairnError('disk_error', error instanceof Error ? error.message : String(error), { cause: error });
}
