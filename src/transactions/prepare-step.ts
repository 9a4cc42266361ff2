import { CairnError } from '../base/errors.js';
import { bugPlanted } from '../base/mutations.js';
import { failpoint } from '../base/failpoints.js';
import { SmallMap } from '../base/small-map.js';
import type { Group } from '../groups/group.js';
import { ROW_OVERHEAD_BYTES, type RowWriter } from '../groups/rows.js';
import { LATEST, TRANSACTIONS, type Revision } from '../lsm/row-key.js';
import type { Outcome } from '../commands/command.js';
import { keysOf, type Txn } from '../commands/txn.js';
import { expiryOf } from '../commands/content.js';
import { tooLarge, type WriteLimits } from '../commands/write-limits.js';
import type { NeedsFetch, State } from '../commands/state.js';
import { KEY_BYTES, type Key } from '../commands/key.js';
import type { Step } from '../writes/step.js';
import type { Age, Attempt } from './attempt.js';
import { Effort, MAX_PART_BYTES_LOOKED_AT } from '../commands/effort.js';
import { isInMemory, runAll } from '../commands/evaluate-txn.js';
import type { LeaderLocks } from './leader-locks.js';
import type { OpenRecords } from './open-records.js';
import { decodeIntent, encodeIntent, recordKey } from './records.js';
import { changesBytes, TxnView, type Change, type OperationResult } from '../commands/txn-view.js';

/** In one partition, for all transactions. */
const MAX_LOCKED_KEYS = 10_000;

/** What one of the lists of operations would do. */
export interface FoundBranch {
  /** Why the list can't be carried out, or null. */
  readonly problem: CairnError | null;
  readonly results: readonly OperationResult[];
}

/** What a transaction has found and locked in a partition. */
export interface LockedPart {
  /** Of the lock's entry. */
  readonly revision: Revision;
  /** Whether the part's comparisons hold. */
  readonly holds: boolean;
  /** Then the first of the values that were found expires. */
  readonly ends: Revision;
  /** Of the schemas that its values were checked with. */
  readonly schemaEpoch: number;
  readonly success: FoundBranch;
  readonly failure: FoundBranch;
}

interface EvaluatedBranch extends FoundBranch {
  readonly changes: readonly Change[];
  /** As in `LockedPart`. */
  readonly ends: Revision;
}

const NOTHING: EvaluatedBranch = { problem: null, results: [], changes: [], ends: LATEST };

export interface PrepareStepOptions {
  readonly group: Group;
  readonly attempt: Attempt;
  readonly age: Age;
  /** The part of the transaction in this partition. */
  readonly txn: Txn;
  readonly patienceMs: number;
  readonly records: OpenRecords;
  readonly locks: LeaderLocks;
}

/**
 * Locks the keys that a transaction names in a partition, and notes what it will write there. The
 * entry changes no data of users.
 */
export class PrepareStep implements Step {
  readonly kind = 'step';
  readonly above = 0;
  readonly keys: readonly Key[];
  readonly age: Age;
  readonly patienceMs: number;
  /** Set by `evaluate`. */
  found: LockedPart | null = null;
  /** Called when the entry is in the log. */
  onAppended: (() => void) | null = null;
  readonly #options: PrepareStepOptions;

  constructor(options: PrepareStepOptions) {
    this.#options = options;
    this.age = options.age;
    this.patienceMs = options.patienceMs;
    const keys = new SmallMap<Uint8Array, Key>(KEY_BYTES);
    for (const key of keysOf(options.txn)) keys.set(key.bytes, key);
    this.keys = keys.values;
  }

  get txn(): Txn {
    return this.#options.txn;
  }

  refusal(): CairnError | null {
    const { partition } = this.#options.group;
    const { records } = this.#options;
    if (records.lockedKeyCount(partition) + this.keys.length <= MAX_LOCKED_KEYS) return null;
    const expected = `expected at most ${MAX_LOCKED_KEYS} locked keys in partition ${partition}`;
    return new CairnError('overloaded', `${expected}, found more; retry`);
  }

  evaluate(state: State, limits: WriteLimits, revision: Revision, rows: RowWriter): Outcome | NeedsFetch {
    const { txn, group, attempt, age } = this.#options;
    if (!isInMemory(txn, state)) return 'needs-fetch';
    const effort = new Effort(MAX_PART_BYTES_LOOKED_AT);
    const compared = TxnView.over(state, limits, effort);
    try {
      const isHolding = compared.meets(txn.compares);
      // If a comparison fails here, the other list is certain.
      const success = isHolding ? tryBranch(txn, true, state, limits, effort) : NOTHING;
      const failure = tryBranch(txn, false, state, limits, effort);
      const record = encodeIntent({
        age,
        keys: this.#lockedKeys(success, failure).map(({ bytes }) => bytes),
        success: lasting(success.changes, revision, state.clockLag),
        failure: lasting(failure.changes, revision, state.clockLag),
      });
      const key = recordKey('lock', group.partition, attempt);
      // Both this entry and the one that ends the lock must fit, or the lock would stay for ever.
      const own = ROW_OVERHEAD_BYTES + key.bytes.length;
      const needed = own + Math.max(record.length, changesBytes(success.changes), changesBytes(failure.changes));
      if (needed > limits.maxEntryBytes) return tooLarge(needed, limits.maxEntryBytes);
      // A row that can't be read would end every replica.
      decodeIntent(record, 1);
      rows.put(TRANSACTIONS, key, record, 0, '');
      const ends = Math.min(compared.ends, success.ends, failure.ends);
      this.found = { revision, holds: isHolding, ends, schemaEpoch: state.schemaEpoch, success, failure };
      return { revision };
    } catch (error) {
      if (error instanceof CairnError) return error;
      throw error;
    }
  }

  appended(): void {
    failpoint('txn-lock-appended');
    const { locks, group, attempt, age } = this.#options;
    locks.appended(group, attempt, age, this.keys);
    this.onAppended?.();
  }

  #lockedKeys(success: EvaluatedBranch, failure: EvaluatedBranch): readonly Key[] {
    if (!bugPlanted('txn-compared-key-not-locked')) return this.keys;
    return [...success.changes, ...failure.changes].map(({ key }) => key);
  }
}

/** What one of the lists would do. */
function tryBranch(txn: Txn, succeeded: boolean, state: State, limits: WriteLimits, effort: Effort): EvaluatedBranch {
  if ((succeeded ? txn.success : txn.failure).length === 0) return NOTHING;
  const view = TxnView.over(state, limits, effort.fork());
  try {
    const results = runAll(txn, succeeded, view);
    return { problem: null, results, changes: view.changes, ends: view.ends };
  } catch (error) {
    if (!(error instanceof CairnError)) throw error;
    return { problem: error, results: [], changes: [], ends: LATEST };
  }
}

function lasting(changes: readonly Change[], revision: Revision, clockLag: Revision): readonly Change[] {
  return clockLag === 0 ? changes : changes.map((change) => withEnd(change, revision, clockLag));
}

/** The clock may have caught up when the lock ends. Then a ttl that counts from the decision would be over. */
function withEnd({ key, content }: Change, revision: Revision, clockLag: Revision): Change {
  if (content === null || content.expiry === null) return { key, content };
  return { key, content: { ...content, expiry: null, expiresAt: expiryOf(content, revision, clockLag) } };
}
