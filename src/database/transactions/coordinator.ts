// A transaction may name keys in several partitions, and each partition is a Raft group with its
// own log. The transaction must take effect in all of them or in none, whichever node dies.
//
// This is two-phase commit with a replicated coordinator. The leader of the primary partition has
// each other partition prepare: it writes an intent, which locks the keys and holds the new values.
// Then one entry in the primary partition stores its own changes and the commit record. That entry
// is the commit point, and its revision is the MVCC timestamp of all changes. The intents are
// resolved after the client has its answer. An attempt that has no commit record and no live
// coordinator is aborted (presumed abort). Wait-die prevents deadlocks.
//
// Any partition of the transaction can be the primary one. Its keys are never locked, so a leader
// that gets a transaction with a busy key hands it over to that key's leader, where such
// transactions wait in order (txn-queue.ts). Rivals for a range meet in the same way
// (contended-ranges.ts). An etcd key and the key of an append must never be locked, so their
// partition is always the primary one. README.md has the details.

import { assert } from '../../base/assert.ts';
import { invalidRequest, CairnError, errorOrThrow, isVerdict } from '../../base/errors.ts';
import { etcdKindOf, etcdPartition, reachesEtcdKeys } from '../../base/etcd-keys.ts';
import type { KeyRange } from '../../base/key-ranges.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { failpoint } from '../../base/failpoints.ts';
import type { Revision } from '../../base/times.ts';
import type { Group } from '../../replication/groups/group.ts';
import { TRANSACTIONS } from '../../storage/lsm/row-key.ts';
import { REQUEST_OVERHEAD_BYTES } from '../../ports/admission-queue.ts';
import { Backoff, sleep } from '../../ports/backoff.ts';
import type { MemoryBudget } from '../../ports/memory-budget.ts';
import { NO_ROOM, ResponseMemory } from '../../ports/response-memory.ts';
import type { QueuePool, QueueQuota } from '../../ports/queue-pool.ts';
import { appendPartitionOf } from '../commands/append.ts';
import { MAX_READ_BYTES } from '../commands/effort.ts';
import type { Done, Outcome, Retry, Txn } from '../commands/command.ts';
import { commandBytes } from '../commands/command-table.ts';
import { isAbandoned, senderRefusal } from '../commands/parts.ts';
import { comparedRanges, NO_RANGES } from '../commands/range-compare.ts';
import { keysOf, TXN_SPEC } from '../commands/txn.ts';
import { txnAnswerFields, txnAnswerOf, txnFields, txnOf, type TxnAnswerFields } from '../commands/txn-codec.ts';
import { recordedOutcome } from '../writes/idempotency/recorded-answer.ts';
import { AnswerStep, NOT_ANSWERED } from './answer-step.ts';
import { isSameAttempt, LiveAttempt, type Attempt } from './attempt.ts';
import type { Age } from '../writes/step.ts';
import { BusyKeys } from './busy-keys.ts';
import { CommitStep, type PreparedTxnPart } from './commit-step.ts';
import { contendedRanges, KnownChanges, rivalsPartition } from './contended-ranges.ts';
import type { Participants, ParticipantsOptions } from './participants.ts';
import { isUnknown, notAnswered, prepareAll, type NotPrepared } from './prepare-all.ts';
import { recordKey } from './records.ts';
import { COORDINATE, type AttemptOutcome, type CoordinateRequest } from './rpcs.ts';
import { isQueueRefusal, TxnQueue, type Release } from './txn-queue.ts';
import { txnPartsOf, type TxnPart } from '../commands/txn-parts.ts';

/** The longest pause before a transaction is retried. It doubles each time. */
const FIRST_PAUSE_MS = 10;
const LAST_PAUSE_MS = 100;
const LEADER_PAUSES_MS = [2, 50] as const;
/** How long a partition may take to prepare, if no other transaction has locked the keys. */
const PREPARE_TIMEOUT_MS = 2_000;
/** Large parts get more time, because on a slow link each further attempt would be late too. */
const PREPARE_BYTES_PER_MS = 64;
/** Attempts get only this share of the request timeout, so that an error still reaches the client. */
const TIME_SHARE = 0.9;
/** Estimates the objects that a waiting transaction has for each key, so that many small keys are bounded too. */
const KEY_OVERHEAD_BYTES = 256;

export interface CoordinatorOptions extends ParticipantsOptions {
  readonly participants: Participants;
  readonly mirrorView: { wasMirrorSince(monotonicMs: number): boolean };
  readonly memory: MemoryBudget;
  readonly queuePool: QueuePool;
}

/** The partitions that take part in an attempt. */
interface Parts {
  readonly primary: TxnPart;
  readonly others: readonly TxnPart[];
  /** The position of a comparison that is known to be false, or -1. */
  readonly knownFailure: number;
}

/** What the attempts of one transaction have in common. */
interface CoordinatedTxn {
  readonly group: Group;
  readonly txn: Txn;
  /** The ranges for which it has rivals at this coordinator. */
  readonly ranges: readonly KeyRange[];
  parts: Parts;
  readonly age: Age;
  readonly beganMs: number;
  readonly deadlineMs: number;
  /** The leader of another partition has handed it over, and takes it back if it is too large for an intent. */
  readonly mayGoBack: boolean;
  /** The part at which the last attempt failed. The next attempt queues there before it locks other parts. */
  contended: TxnPart | null;
  /** Counts the values that the current attempt has read. */
  memory: ResponseMemory;
}

/** Rivals cost least if they all commit here, so no transaction is passed on for this time after a rival has arrived. */
const RIVALRY_MS = 3000;
const NO_PARTS: readonly PreparedTxnPart[] = [];

/** Runs two-phase commit on the leader of the primary partition. */
export class Coordinator {
  readonly queue: TxnQueue;
  readonly #options: CoordinatorOptions;
  /** The attempts that are running, by their numbers. */
  readonly #live = new Map<number, LiveAttempt>();
  readonly #busyKeys = new BusyKeys();
  readonly #knownChanges = new KnownChanges();
  /** The keys that transactions without a rival want at the same time, in the rivals' partition. */
  readonly #sharedKeys = new BusyKeys(Infinity);
  #lastRivalMs = -Infinity;
  /** Counts the transactions that run or wait. They stay in memory until they are answered. */
  readonly #quota: QueueQuota;
  #lastNumber = 0;
  /** The number of attempts since the node started. */
  attempts = 0;
  /** The number of transactions that were given to the partition of a busy key, an etcd key or a contended range. */
  handovers = 0;
  readonly results = { committed: 0, refused: 0, failed: 0, unknown: 0 };
  /** Called with the duration of each transaction. */
  onEnded: (durationMs: number) => void = () => undefined;

  constructor(options: CoordinatorOptions) {
    this.#options = options;
    this.#quota = options.queuePool.quota('transactions across partitions');
    this.queue = new TxnQueue(options.clock, this.#quota);
  }

  /**
   * Takes a client's transaction, for a partition that this node leads. Returns null if `done` will
   * be called, otherwise why nothing was executed.
   */
  begin(group: Group, txn: Txn, done: Done): CairnError | null {
    const bytes = heldBytes(txn);
    const refusal = this.#admit(bytes);
    if (refusal !== null) return refusal;
    const { clock, host, requestTimeoutMs } = this.#options;
    const startedMs = clock.monotonicMs();
    const deadlineMs = startedMs + requestTimeoutMs * TIME_SHARE;
    const counted = keysOf(txn);
    const busiest = this.#busyKeys.began(counted, startedMs) ?? group.partition;
    const hasRivals = contendedRanges(txn).length > 0;
    const preferred = hasRivals ? rivalsPartition(host.groups.length) : busiest;
    const primary = this.#requiredPrimary(txn) ?? preferred;
    const running =
      primary === group.partition
        ? this.#runOrPassOn(group, txn, deadlineMs, false)
        : this.#handOver(primary, txn, deadlineMs, () => this.#run(group, txn, deadlineMs, false));
    void running.then((outcome) => {
      this.#quota.remove(bytes);
      this.#busyKeys.ended(counted);
      this.results[resultOf(outcome)]++;
      this.onEnded(clock.monotonicMs() - startedMs);
      done(outcome);
    });
    return null;
  }

  /** Runs a transaction that another node has handed over. Only the rivals' partition may pass it on. */
  async takeOver(request: CoordinateRequest, timeoutMs: number): Promise<TxnAnswerFields> {
    const { host, writer, clock } = this.#options;
    const { partition, retry } = request;
    const decoded = txnOf(request.txn, host.groups.length);
    const txn = retry === undefined ? decoded : { retry, ...decoded };
    const partitions = partitionsOf(txn, host.groups.length);
    if (!partitions.has(partition) || partitions.size === 1) {
      const problem =
        'another node forwarded an invalid transaction: ' +
        `it must have keys in partition ${partition} and in another partition`;
      throw new CairnError('protocol_error', `${problem} (it covers ${partitions.size} partitions)`);
    }
    const bytes = heldBytes(txn);
    const refusal = TXN_SPEC.validate(txn, writer.limits) ?? this.#admit(bytes);
    if (refusal !== null) throw refusal;
    try {
      return await this.#runHandedOver(partition, txn, clock.monotonicMs() + timeoutMs * TIME_SHARE);
    } finally {
      this.#quota.remove(bytes);
    }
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
      if (group === undefined)
        throw new CairnError(
          'protocol_error',
          `another node asked about a transaction in partition ${attempt.primary}, which does not exist`,
        );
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
      const isComing = group.findUnapplied(TRANSACTIONS, recordKey('commit-record', attempt.primary, attempt));
      if (!isComing || bugPlanted('txn-given-up-after-deciding')) return 'over';
      if (bugPlanted('txn-outcome-before-commit') && live?.commitRecord) return live.commitRecord;
      const isApplied = await this.#whenDecided(group, live).then(
        () => true,
        () => false,
      );
      if (!isApplied) return 'not-known';
    }
  }

  /**
   * Resolves when the entry of the attempt's commit record is applied. Over slow links the entries
   * behind it would take up to a round trip more.
   */
  #whenDecided(group: Group, live: LiveAttempt | undefined): Promise<void> {
    const { host, roundTrips } = this.#options;
    const revision = live?.commitRecord?.revision;
    if (revision === undefined || roundTrips.longestMs === 0) return host.whenApplied(group);
    return host.whenReached(group, group.raft.indexToCommit(revision)) ?? host.whenApplied(group);
  }

  #admit(bytes: number): CairnError | null {
    const refusal = this.#quota.refusal(bytes);
    if (refusal === null) this.#quota.add(bytes);
    return refusal;
  }

  /**
   * The partition of the transaction's appends or etcd keys, or null. A range may have etcd keys, and etcd's writes would
   * not wait for its lock.
   */
  #requiredPrimary(txn: Txn): number | null {
    const { host } = this.#options;
    if (comparedRanges(txn).some(reachesEtcdKeys)) return etcdPartition(host.groups.length);
    return keysOf(txn).find(({ bytes }) => etcdKindOf(bytes) !== null)?.partition ?? appendPartitionOf(txn);
  }

  /** Has the leader of `partition` coordinate the transaction. `runInstead` runs it if it does not fit there. */
  async #handOver(
    partition: number,
    txn: Txn,
    deadlineMs: number,
    runInstead: () => Promise<Outcome>,
  ): Promise<Outcome> {
    this.handovers++;
    const request = { partition, txn: txnFields(txn), retry: txn.retry };
    const runHere = (): Promise<TxnAnswerFields> => this.#runHandedOver(partition, txn, deadlineMs);
    try {
      const answer = await this.#options.calls.ask(partition, COORDINATE, request, runHere, deadlineMs, txn.caller);
      return txnAnswerOf(txn, answer) ?? answerOfAnother();
    } catch (thrown) {
      const error = errorOrThrow(thrown);
      if (this.#requiredPrimary(txn) !== null) return error;
      // The keys here may be too much for an intent, or the busy partition may have as many
      // idempotency records as it can keep.
      const mayFitHere = (error.code === 'too_large' || error.code === 'overloaded') && !isUnknown(error);
      return mayFitHere && !isQueueRefusal(error) ? runInstead() : error;
    }
  }

  async #runHandedOver(partition: number, txn: Txn, deadlineMs: number): Promise<TxnAnswerFields> {
    const outcome = await this.#runOrPassOn(this.#options.host.groups[partition]!, txn, deadlineMs, true);
    if (outcome instanceof CairnError) throw outcome;
    return txnAnswerFields(outcome);
  }

  /** Rivals that append cannot go to the rivals' partition, so they take turns in the partition of their appends. */
  #rivalRanges({ partition }: Group, txn: Txn): readonly KeyRange[] {
    const meeting = appendPartitionOf(txn) ?? rivalsPartition(this.#options.host.groups.length);
    return partition === meeting ? contendedRanges(txn) : NO_RANGES;
  }

  /**
   * Transactions with separate ranges may share a hot key, whose lock would make them run one at a time. Only the
   * rivals' partition sees all ranges, so it passes such a transaction on to that key, and holds back its rivals.
   */
  #runOrPassOn(group: Group, txn: Txn, deadlineMs: number, isHandedOver: boolean): Promise<Outcome> {
    const { clock } = this.#options;
    const ranges = this.#rivalRanges(group, txn);
    const run = (): Promise<Outcome> => this.#run(group, txn, deadlineMs, isHandedOver);
    const mayPassOn = ranges.length > 0 && this.#requiredPrimary(txn) === null;
    if (!mayPassOn) return run();
    const nowMs = clock.monotonicMs();
    if (this.queue.hasRivalFor(ranges) || this.#knownChanges.failedCompare(txn) !== -1) this.#lastRivalMs = nowMs;
    if (nowMs - this.#lastRivalMs < RIVALRY_MS) return run();
    const keys = keysOf(txn);
    const uncount = (): void => this.#sharedKeys.ended(keys);
    const busiest = this.#sharedKeys.began(keys, nowMs) ?? group.partition;
    // With a second shared key, the transactions run one at a time anyway, and best at one coordinator.
    const needsWantedKey = keys.some((key) => key.partition !== busiest && this.queue.isWanted(key));
    if (busiest === group.partition || needsWantedKey) return run().finally(uncount);
    const release = this.queue.reserve(ranges);
    const runInstead = (): Promise<Outcome> => {
      release();
      return run();
    };
    return this.#handOver(busiest, txn, deadlineMs, runInstead).finally(uncount).finally(release);
  }

  async #run(group: Group, txn: Txn, deadlineMs: number, isHandedOver: boolean): Promise<Outcome> {
    const { clock, host } = this.#options;
    const beganMs = clock.monotonicMs();
    if (txn.retry?.by === 'session' && txn.retry.isRepeated) {
      const before = await this.#answerOf(group, txn, txn.retry, null);
      if (before !== NOT_ANSWERED) return before;
    }
    const keys = keysOf(txn).filter(({ partition }) => partition !== group.partition);
    const ranges = this.#rivalRanges(group, txn);
    const parts = this.#partsOf(group, txn, ranges);
    const { others } = parts;
    const age = { timestamp: host.now(), primary: group.partition, number: ++this.#lastNumber };
    const early = this.#leaderlessPart(others) && (await this.#awaitLeaders(group, txn, others, deadlineMs));
    if (early) return early;
    const isPipelined = txn.retry?.by === 'session';
    const timeoutMs = deadlineMs - clock.monotonicMs();
    const release = others.length === 0 ? null : await this.queue.enter({ keys, ranges, timeoutMs, isPipelined });
    if (release instanceof CairnError) return (await this.#earlierAnswer(group, txn)) ?? release;
    const memory = new ResponseMemory(this.#options.memory.share('response'));
    const run: CoordinatedTxn = {
      group,
      txn,
      ranges,
      parts,
      age,
      beganMs,
      deadlineMs,
      mayGoBack: isHandedOver && this.#requiredPrimary(txn) === null,
      contended: null,
      memory,
    };
    try {
      return await this.#attemptUntilDeadline(run, release);
    } finally {
      release?.();
    }
  }

  #partsOf({ partition }: Group, txn: Txn, ranges: readonly KeyRange[]): Parts {
    const partitionCount = this.#options.host.groups.length;
    const knownFailure = ranges.length === 0 ? -1 : this.#knownChanges.failedCompare(txn);
    if (knownFailure === -1) {
      const [primary, ...others] = txnPartsOf(txn, partition, partitionCount);
      assert(others.length > 0, 'a coordinated transaction has a part outside of its primary partition');
      return { primary: primary!, others, knownFailure };
    }
    const [primary, ...others] = txnPartsOf(txn, partition, partitionCount, { skipsRanges: true });
    // The change may be that of an earlier request, whose record is in the partition of any key.
    const mayHaveRecord = mayBeRepeated(txn.retry) && !bugPlanted('txn-rival-ignores-record');
    // The response names the first false comparison of a key.
    const comparesKeyFirst = txn.compares.slice(0, knownFailure).some(({ target }) => target !== 'range');
    const needsKeys = txn.failure.length > 0 || mayHaveRecord || comparesKeyFirst;
    return { primary: primary!, others: needsKeys ? others : [], knownFailure };
  }

  #leaderlessPart(parts: readonly TxnPart[]): TxnPart | undefined {
    return parts.find(({ partition }) => !this.#options.calls.knowsLeaderOf(partition));
  }

  /**
   * Resolves with null when all participants have a leader. Until then the transaction takes no place in the queue and
   * locks no key, or one unavailable partition would stall the hot keys of all others.
   */
  async #awaitLeaders(group: Group, txn: Txn, parts: readonly TxnPart[], deadlineMs: number): Promise<Outcome | null> {
    const { clock, host } = this.#options;
    const before = await this.#earlierAnswer(group, txn);
    if (before !== null) return before;
    const backoff = new Backoff(clock, deadlineMs - clock.monotonicMs(), ...LEADER_PAUSES_MS);
    for (let part = this.#leaderlessPart(parts); part !== undefined; part = this.#leaderlessPart(parts)) {
      if (!group.isServing) return host.notServing(group);
      if (backoff.areOver || isAbandoned(txn)) return notAnswered(`partition ${part.partition} has no leader`);
      await backoff.pause();
    }
    return null;
  }

  /** Nothing was written now, but perhaps by an earlier request with the same idempotency key. */
  async #earlierAnswer(group: Group, txn: Txn): Promise<Outcome | null> {
    if (txn.retry?.by !== 'key') return null;
    const before = await this.#answerOf(group, txn, txn.retry, null);
    return before === NOT_ANSWERED ? null : before;
  }

  async #attemptUntilDeadline(run: CoordinatedTxn, release: Release | null): Promise<Outcome> {
    const { clock, random } = this.#options;
    const { group, txn, deadlineMs, memory } = run;
    for (let longestMs = FIRST_PAUSE_MS; ; longestMs = Math.min(2 * longestMs, LAST_PAUSE_MS)) {
      if (run.ranges.length > 0) this.#dropLostRanges(run);
      // A rival that fails without an intent needs only a ReadIndex round, which the next rivals can share.
      if (run.parts.others.length === 0) release?.();
      let outcome: Outcome;
      try {
        outcome = await this.#attempt(run);
      } finally {
        memory.share.release();
      }
      if (!(outcome instanceof CairnError) || isVerdict(outcome.code) || isUnknown(outcome)) return outcome;
      const before = await this.#earlierAnswer(group, txn);
      if (before !== null) return before;
      if (outcome === NO_ROOM) {
        const maxWaitMs = Math.max(0, deadlineMs - clock.monotonicMs());
        const refusal = await memory.share
          .grow(Math.max(MAX_READ_BYTES, run.memory.bytes), { maxWaitMs })
          ?.catch(errorOrThrow);
        if (refusal instanceof CairnError) return refusal;
        continue;
      }
      // If a partition's queue or lock table was full, the transaction waits here, where it holds no locks.
      const queuedMs = Number(outcome.extra?.['queuedMs'] ?? 0);
      const isFull = queuedMs > 0 || outcome.extra?.['maxLockedKeys'] !== undefined;
      if (outcome.code !== 'key_locked' && !isFull) return outcome;
      const pauseMs = 1 + (random.uint32() / 2 ** 32) * (Math.max(longestMs, queuedMs) - 1);
      if (clock.monotonicMs() + pauseMs >= deadlineMs) return outcome;
      await sleep(clock, pauseMs);
    }
  }

  /** Another rival may have committed while the transaction has waited. */
  #dropLostRanges(run: CoordinatedTxn): void {
    const parts = this.#partsOf(run.group, run.txn, run.ranges);
    if (parts.knownFailure === -1) return;
    run.parts = parts;
    run.contended = null;
  }

  /** After the error `key_locked` nothing was written, and another attempt may succeed. */
  async #attempt(run: CoordinatedTxn): Promise<Outcome> {
    const { host, records, participants } = this.#options;
    const { group, contended } = run;
    const { others } = run.parts;
    const refusal =
      senderRefusal(run.txn) ?? host.refusalFor(group) ?? records.refusal(group.partition) ?? this.#demotion(run);
    if (refusal !== null) return refusal;
    if (others.length > 0) this.attempts++;
    if (run.memory.bytes > 0) run.memory = new ResponseMemory(run.memory.share);
    const attempt = { primary: group.partition, term: group.raft.term, number: ++this.#lastNumber };
    const live = new LiveAttempt(attempt, run.age);
    this.#live.set(attempt.number, live);
    try {
      const prepared = await (contended === null || others.length === 1
        ? this.#prepare(run, live, others, NO_PARTS)
        : this.#prepareAfter(run, live, contended));
      failpoint('txn-locked');
      if ('reason' in prepared) return await this.#notPrepared(run, prepared);
      const outcome =
        (run.mayGoBack ? tooLargeIn(prepared) : null) ??
        this.#demotion(run) ??
        (await this.#commit(run, live, prepared));
      // The attempt can't commit any more, so the participants may learn its outcome.
      live.end();
      this.#live.delete(attempt.number);
      // An answer without a commit record is that of an earlier request with the same idempotency
      // key.
      if (!(outcome instanceof CairnError) && live.commitRecord !== null) {
        failpoint('txn-committed');
        if (run.ranges.length > 0) this.#knownChanges.note(run.txn, run.ranges, outcome);
        const { revision, succeeded = false } = outcome;
        participants.resolveAll(attempt, { revision, succeeded }, others);
      } else if (!(outcome instanceof CairnError && isUnknown(outcome))) {
        participants.resolveAll(attempt, null, others);
      }
      // If the outcome is unknown, the participants ask for it later.
      return outcome;
    } finally {
      live.end();
      this.#live.delete(attempt.number);
    }
  }

  /** The router decides about another attempt, because its node may already know of a promotion. */
  #demotion({ beganMs }: CoordinatedTxn): CairnError | null {
    if (!this.#options.mirrorView.wasMirrorSince(beganMs)) return null;
    return new CairnError('not_ready', 'the transaction was not executed, because this cluster was a mirror; retry');
  }

  #prepare(
    run: CoordinatedTxn,
    live: LiveAttempt,
    parts: readonly TxnPart[],
    held: readonly PreparedTxnPart[],
  ): Promise<readonly PreparedTxnPart[] | NotPrepared> {
    if (parts.length === 0) return Promise.resolve(held);
    const { participants, clock } = this.#options;
    // The parts may share one link.
    const bytes = parts.reduce((sum, { txn }) => sum + TXN_SPEC.bytes(txn), 0);
    const timeoutMs = PREPARE_TIMEOUT_MS + Math.floor(bytes / PREPARE_BYTES_PER_MS);
    // The request has to end in time, also when all partitions wait for other transactions.
    const deadlineMs = Math.min(run.deadlineMs, clock.monotonicMs() + timeoutMs);
    return prepareAll(parts, { participants, live, retry: run.txn.retry, held, deadlineMs, memory: run.memory });
  }

  /** Prepares one part alone, which lets it queue, and then the rest. */
  async #prepareAfter(
    run: CoordinatedTxn,
    live: LiveAttempt,
    first: TxnPart,
  ): Promise<readonly PreparedTxnPart[] | NotPrepared> {
    const held = await this.#prepare(run, live, [first], NO_PARTS);
    if ('reason' in held) return held;
    const rest = run.parts.others.filter((part) => part !== first);
    return this.#prepare(run, live, rest, held);
  }

  async #notPrepared(run: CoordinatedTxn, { part, reason }: NotPrepared): Promise<Outcome> {
    const { group, txn } = run;
    if (!(reason instanceof CairnError)) return recordedOutcome(txn, reason) ?? answerOfAnother();
    run.contended = part;
    // A participant's writer may reject the step before it is evaluated, for example if the values are too large to
    // fetch. An earlier request may have committed here nevertheless.
    const { retry } = txn;
    return mayBeRepeated(retry) && isVerdict(reason.code) ? this.#answerOf(group, txn, retry!, reason) : reason;
  }

  #answerOf(group: Group, txn: Txn, retry: Retry, refusal: CairnError | null): Promise<Outcome> {
    const { writer } = this.#options;
    return writer.execute(group.partition, new AnswerStep({ txn, retry, refusal, idempotency: writer.idempotency }));
  }

  #commit(
    { group, txn, parts: { primary, knownFailure }, deadlineMs }: CoordinatedTxn,
    live: LiveAttempt,
    others: readonly PreparedTxnPart[],
  ): Promise<Outcome> {
    const { writer, clock, host, locks, participants } = this.#options;
    const maxWaitMs = Math.max(0, deadlineMs - clock.monotonicMs());
    const { cleanupQueue } = participants;
    const { idempotency } = writer;
    const options = { txn, live, primary, others, knownFailure, maxWaitMs, locks, host, cleanupQueue, idempotency };
    return writer.execute(group.partition, new CommitStep(options));
  }
}

function partitionsOf(txn: Txn, partitionCount: number): ReadonlySet<number> {
  const named = new Set([...keysOf(txn), ...comparedRanges(txn)].map(({ partition }) => partition));
  return named.has(-1) ? new Set(Array(partitionCount).keys()) : named;
}

function mayBeRepeated(retry: Retry | undefined): boolean {
  return retry?.by === 'key' || retry?.isRepeated === true;
}

function heldBytes(txn: Txn): number {
  const keyCount = txn.compares.length + txn.success.length + txn.failure.length;
  return commandBytes(txn) + REQUEST_OVERHEAD_BYTES + keyCount * KEY_OVERHEAD_BYTES;
}

function resultOf(outcome: Outcome): keyof Coordinator['results'] {
  if (!(outcome instanceof CairnError)) return outcome.succeeded === true ? 'committed' : 'refused';
  return isUnknown(outcome) ? 'unknown' : 'failed';
}

/** Such a refusal is not recorded, as the transaction goes back to the partition that it came from. */
function tooLargeIn(parts: readonly PreparedTxnPart[]): CairnError | null {
  for (const { prepared } of parts) {
    for (const { problem } of [prepared.success, prepared.failure]) if (problem?.code === 'too_large') return problem;
  }
  return null;
}

function answerOfAnother(): CairnError {
  const found = 'but this number was used for another request';
  return invalidRequest(`each write of a session needs a new sequence number, ${found}`);
}
