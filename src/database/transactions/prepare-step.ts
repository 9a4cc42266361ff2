import { offsetMsAt } from '../../base/clock-steps.ts';
import { CairnError, errorOrThrow } from '../../base/errors.ts';
import { disjoint, type KeyRange } from '../../base/key-ranges.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { failpoint } from '../../base/failpoints.ts';
import { partitionLimitFactor } from '../../base/placement.ts';
import { SmallMap } from '../../base/small-map.ts';
import type { Revision } from '../../base/times.ts';
import type { Group } from '../../replication/groups/group.ts';
import { ROW_OVERHEAD_BYTES } from '../../replication/groups/rows.ts';
import { LATEST, TRANSACTIONS } from '../../storage/lsm/row-key.ts';
import { isNever, type Outcome, type Retry, type Txn } from '../commands/command.ts';
import { NO_RANGES, comparedRanges } from '../commands/range-compare.ts';
import { keysOf, writtenKeysOf } from '../commands/txn.ts';
import { expiryOf, type Content, type OperationResult } from '../commands/content.ts';
import { tooLarge, type WriteLimits } from '../commands/write-limits.ts';
import type { NeedsFetch, State } from '../commands/state.ts';
import { BY_KEY_BYTES, type Key } from '../commands/key.ts';
import type { Idempotency } from '../writes/idempotency/idempotency.ts';
import type { RecordedAnswer } from '../writes/idempotency/recorded-answer.ts';
import { Step, type Age, type Evaluation } from '../writes/step.ts';
import { EXCEEDS_ALLOWANCE, type Allowance } from './allowance.ts';
import type { Attempt } from './attempt.ts';
import { Effort, MAX_READ_BYTES, maxPartReadBytes, readBytesOf } from '../commands/effort.ts';
import { isInMemory, runAll } from '../commands/evaluate-txn.ts';
import type { LeaderLocks } from './leader-locks.ts';
import type { OpenRecords } from './open-records.ts';
import { decodeIntent, encodeIntent, recordKey } from './records.ts';
import { changesBytes, TxnView, type Change } from '../commands/txn-view.ts';
import { WorkBudget } from '../../encoding/json/work-budget.ts';

/** The limit for one of 64 partitions, over all transactions. */
const MAX_LOCKED_KEYS = 10_000;

/** What one of the lists of operations would do. */
export interface FoundBranch {
  /** Why the list can't be carried out, or null. */
  readonly problem: CairnError | null;
  readonly results: readonly OperationResult[];
}

/** What the transaction has found and locked in one partition. */
export interface PreparedPart {
  /** The revision of the intent's entry. */
  readonly revision: Revision;
  /** Whether the part's comparisons hold. */
  readonly holds: boolean;
  /** The position of the first false comparison in the part, or -1 if none is known. */
  readonly failedCompare: number;
  /** When the first of the values that were read expires. */
  readonly ends: Revision;
  /** The epoch of the schemas that its values were checked with. */
  readonly schemaEpoch: number;
  readonly success: FoundBranch;
  readonly failure: FoundBranch;
}

/** A participant's vote. With the answer to an earlier request, it has written no intent. */
export type Vote = PreparedPart | RecordedAnswer;

export function isPrepared(vote: Vote): vote is PreparedPart {
  return 'holds' in vote;
}

interface EvaluatedBranch extends FoundBranch {
  readonly changes: readonly Change[];
  /** When the first of the values that the branch has read expires. */
  readonly ends: Revision;
}

const NOTHING: EvaluatedBranch = { problem: null, results: [], changes: [], ends: LATEST };

export interface PrepareStepOptions {
  readonly group: Group;
  readonly partitionCount: number;
  readonly attempt: Attempt;
  readonly age: Age;
  /** The part of the transaction in this partition. */
  readonly txn: Txn;
  /** The idempotency key or session of the whole transaction, if it has one. */
  readonly retry: Retry | undefined;
  /** The attempt has no other intent, so it may wait for older transactions too. */
  readonly mayQueue: boolean;
  readonly allowance: Allowance;
  readonly maxWaitMs: number;
  readonly idempotency: Pick<Idempotency, 'recordOf'>;
  readonly records: OpenRecords;
  readonly locks: LeaderLocks;
}

/**
 * The prepare phase in one partition. It writes an intent, which locks the keys that the
 * transaction names there and holds what it will write. The entry changes no data of users.
 */
export class PrepareStep extends Step {
  override readonly keys: readonly Key[];
  override readonly txn: Txn;
  override readonly age: Age | null;
  override readonly locksKeys = true;
  override readonly lockingAge: Age;
  override readonly maxWaitMs: number;
  /** `evaluate` sets this. */
  vote: Vote | null = null;
  /** Called when the entry is in the log. */
  onAppended: (() => void) | null = null;
  readonly #options: PrepareStepOptions;
  #lockedRanges: readonly KeyRange[] = NO_RANGES;

  constructor(options: PrepareStepOptions) {
    super();
    this.#options = options;
    this.txn = options.txn;
    this.age = options.mayQueue ? null : options.age;
    this.lockingAge = options.age;
    this.maxWaitMs = options.maxWaitMs;
    const keys = new SmallMap<Uint8Array, Key>(BY_KEY_BYTES);
    for (const key of keysOf(options.txn)) keys.set(key.bytes, key);
    this.keys = keys.values;
  }

  override refusal(): CairnError | null {
    const { partition } = this.#options.group;
    const { records, partitionCount } = this.#options;
    const maxLockedKeys = MAX_LOCKED_KEYS * partitionLimitFactor(partitionCount);
    if (records.lockedKeyCount(partition) + this.keys.length <= maxLockedKeys) return null;
    const expected = `transactions may lock at most ${maxLockedKeys} keys in partition ${partition}`;
    return new CairnError('overloaded', `${expected}; retry`, { extra: { maxLockedKeys } });
  }

  evaluate(evaluation: Evaluation): Outcome | NeedsFetch {
    const { state, revision } = evaluation;
    const { txn, retry } = this.#options;
    const recorded = this.#recorded(state);
    if (!isInMemory(txn, state) || recorded === 'needs-fetch') return 'needs-fetch';
    if (recorded instanceof CairnError) return recorded;
    try {
      this.vote = recorded ?? this.#prepare(evaluation);
    } catch (error) {
      if (retry === undefined || error === EXCEEDS_ALLOWANCE) return errorOrThrow(error);
      this.vote = this.#prepareRefusal(errorOrThrow(error), evaluation);
    }
    return { revision };
  }

  /** This partition may have been the primary one of an earlier request (rule decided-once). */
  #recorded(state: State): RecordedAnswer | CairnError | NeedsFetch | null {
    const { txn, retry, group, idempotency } = this.#options;
    if (retry === undefined || bugPlanted('txn-record-only-in-primary')) return null;
    const recorded = idempotency.recordOf(txn, retry, group, state);
    // The reservation of the idempotency key decides which request may have it.
    return recorded instanceof CairnError && recorded.code === 'idempotency_key_reused' ? null : recorded;
  }

  /** Throws if neither branch can be carried out, or if the part needs another allowance. */
  #prepare({ state, limits, revision, rows }: Evaluation): PreparedPart {
    const { txn, group, partitionCount, attempt, age, allowance } = this.#options;
    const maxBytes = maxPartReadBytes(partitionCount, txn.success.length > 0 && txn.failure.length > 0);
    // The comparisons and both branches run without a pause, so they share one budget.
    const budget = new WorkBudget();
    const effort = (): Effort => (allowance === 'full' ? new Effort(budget) : new Effort(budget, maxBytes, maxBytes));
    const compared = TxnView.over(state, limits, new Effort(budget));
    const failedCompare = compared.firstFailed(txn.compares);
    const isHolding = failedCompare === -1;
    // If a comparison fails here, the failure branch will certainly run.
    const evaluate = (succeeded: boolean): EvaluatedBranch =>
      withFixedExpiries(tryBranch(txn, succeeded, state, limits, effort()), revision, state);
    const success = isHolding ? evaluate(true) : NOTHING;
    const failure = evaluate(false);
    const isTooLarge = success.problem?.code === 'too_large' || failure.problem?.code === 'too_large';
    if (isTooLarge && allowance === 'first-share') throw EXCEEDS_ALLOWANCE;
    // The vote must fit one message. Two shares always do.
    const readBytes = readBytesOf(txn.success, success.results) + readBytesOf(txn.failure, failure.results);
    if (readBytes > MAX_READ_BYTES) throw EXCEEDS_ALLOWANCE;
    const sizes = [success, failure].map(({ changes }) => budget.run(() => resolvedSize(changes, state, revision)));
    // The failure branch does not depend on the ranges.
    const ranges = comparedRanges(txn);
    this.#lockedRanges =
      isHolding && ranges.length > 0 && !bugPlanted('txn-range-not-locked') ? disjoint(ranges) : NO_RANGES;
    const record = encodeIntent({
      ranges: bugPlanted('txn-range-lock-not-stored') ? NO_RANGES : this.#lockedRanges,
      indexEpoch: sizes.some(({ isIndexed }) => isIndexed) ? state.schemaEpoch : 0,
      age,
      keys: this.#lockedKeys(success, failure).map(({ bytes }) => bytes),
      success: success.changes,
      failure: failure.changes,
    });
    const key = recordKey('intent', group.partition, attempt);
    // Both this entry and the one that resolves the intent must fit, or it would stay for ever.
    const own = ROW_OVERHEAD_BYTES + key.bytes.length;
    const needed = own + Math.max(record.length, ...sizes.map(({ bytes }) => bytes));
    if (needed > limits.maxEntryBytes)
      throw allowance === 'full' ? EXCEEDS_ALLOWANCE : tooLarge(needed, limits.maxEntryBytes);
    // A row that can't be decoded would crash every replica.
    decodeIntent(record, 1);
    rows.put(TRANSACTIONS, key, record, 0, '');
    const ends = Math.min(compared.ends, success.ends, failure.ends);
    return { revision, holds: isHolding, failedCompare, ends, schemaEpoch: state.schemaEpoch, success, failure };
  }

  /**
   * A refusal becomes the recorded answer, so no other attempt of the request may commit here
   * meanwhile (rule decided-once). One locked key ensures that, and always fits an entry. A part
   * without keys needs no lock, because a commit step without keys waits for such an intent too.
   */
  #prepareRefusal(problem: CairnError, { state, revision, rows }: Evaluation): PreparedPart {
    const { group, attempt, age } = this.#options;
    const keys = this.keys.slice(0, 1).map(({ bytes }) => bytes);
    const record = encodeIntent({ age, keys, ranges: NO_RANGES, success: [], failure: [], indexEpoch: 0 });
    this.#lockedRanges = NO_RANGES;
    rows.put(TRANSACTIONS, recordKey('intent', group.partition, attempt), record, 0, '');
    const refused = { problem, results: [] };
    return {
      revision,
      holds: false,
      failedCompare: -1,
      ends: LATEST,
      schemaEpoch: state.schemaEpoch,
      success: refused,
      failure: refused,
    };
  }

  override appended(revision: Revision): void {
    failpoint('txn-lock-appended');
    const { locks, group, attempt, age, txn, retry } = this.#options;
    const keys = this.keys.map(({ bytes }) => bytes);
    const writtenKeys = writtenKeysOf(txn).map(({ bytes }) => bytes);
    locks.appended(group, attempt, { age, keys, writtenKeys, ranges: this.#lockedRanges, retry }, revision);
    this.onAppended?.();
  }

  #lockedKeys(success: EvaluatedBranch, failure: EvaluatedBranch): readonly Key[] {
    if (!bugPlanted('txn-compared-key-not-locked')) return this.keys;
    return [...success.changes, ...failure.changes].map(({ key }) => key);
  }
}

function tryBranch(txn: Txn, succeeded: boolean, state: State, limits: WriteLimits, effort: Effort): EvaluatedBranch {
  if ((succeeded ? txn.success : txn.failure).length === 0) return NOTHING;
  const view = TxnView.over(state, limits, effort);
  try {
    const results = runAll(txn, succeeded, view);
    return { problem: null, results, changes: view.changes, ends: view.ends };
  } catch (error) {
    return { problem: errorOrThrow(error), results: [], changes: [], ends: LATEST };
  }
}

/** The most that a resolve writes for these changes. `bytes` has all its rows. */
function resolvedSize(
  changes: readonly Change[],
  { indexes }: State,
  revision: Revision,
): { readonly bytes: number; readonly isIndexed: boolean } {
  const size = { bytes: changesBytes(changes), isIndexed: false };
  for (const { key, content } of changes) {
    const worst = indexes.worstChangeBytes(key, content, revision);
    if (worst === null) continue;
    size.isIndexed = true;
    size.bytes += worst;
  }
  return size;
}

/**
 * Fixes the expiries now, if the revisions differ from the wall clock. A lagging clock may have caught up when the intent
 * is resolved, and then a ttl that counts from the commit would be over. Intents and votes also have no room for a time,
 * only for its revision.
 */
function withFixedExpiries(branch: EvaluatedBranch, revision: Revision, state: State): EvaluatedBranch {
  if (!branch.changes.some(({ content }) => content?.expiry && !isNever(content.expiry))) return branch;
  const isAhead = offsetMsAt(state.currentClockSteps(), revision) > 0;
  if (!isAhead && state.clockLag === 0) return branch;
  const fixed = <T extends Content>(content: T | null): T | null =>
    content && {
      ...content,
      expiry: null,
      expiresAt: content.expiry ? expiryOf(content, revision, state) : content.expiresAt,
    };
  return {
    ...branch,
    changes: branch.changes.map(({ key, content }) => ({ key, content: fixed(content) })),
    results: branch.results.map((result) =>
      result.kind === 'found' ? { ...result, found: fixed(result.found) } : result,
    ),
  };
}
