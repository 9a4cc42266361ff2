import { CairnError } from '../base/errors.js';
import { bugPlanted } from '../base/mutations.js';
import { failpoint } from '../base/failpoints.js';
import type { Group } from '../groups/group.js';
import type { RowWriter } from '../groups/rows.js';
import { recordPayloadStart } from '../lsm/record.js';
import { TRANSACTIONS, type Revision } from '../lsm/row-key.js';
import type { Outcome } from '../commands/command.js';
import { NOT_HERE, type NeedsFetch, type State, type Version } from '../commands/state.js';
import type { WriteLimits } from '../commands/write-limits.js';
import type { Key } from '../commands/key.js';
import type { Step } from '../writes/step.js';
import type { Attempt } from './attempt.js';
import type { LeaderLocks } from './leader-locks.js';
import { decodeIntent, recordKey } from './records.js';
import { writeChanges } from '../commands/txn-view.js';

/** Of a lock's record. The end of a larger one costs little more in an entry of its own. */
const MAX_JOINING_BYTES = 1024;
/** The rows take at most so many times the bytes of the record. */
const ROWS_PER_RECORD = 11;

/** A committed transaction. */
export interface Committed {
  readonly revision: Revision;
  readonly succeeded: boolean;
}

export interface ResolveStepOptions {
  readonly group: Group;
  readonly attempt: Attempt;
  /** Null: the attempt is over and has written nothing. */
  readonly committed: Committed | null;
  readonly partitionCount: number;
  readonly latestTrusted: () => Revision;
  readonly locks: LeaderLocks;
}

/**
 * Ends a lock. If the transaction was committed, its rows are stored at its revision, which is below
 * that of this entry. If there is no lock, a ReadIndex round shows that.
 */
export class ResolveStep implements Step {
  readonly kind = 'step';
  readonly attempt: Attempt;
  readonly above: Revision;
  readonly keys = [];
  readonly age = null;
  readonly patienceMs = 0;
  readonly #options: ResolveStepOptions;
  readonly #key: Key;

  constructor(options: ResolveStepOptions) {
    this.#options = options;
    this.attempt = options.attempt;
    this.above = options.committed?.revision ?? 0;
    this.#key = recordKey('lock', options.group.partition, options.attempt);
  }

  refusal(): CairnError | null {
    return this.above <= this.#options.latestTrusted() ? null : tooFarAhead();
  }

  evaluate(state: State, limits: WriteLimits, revision: Revision, rows: RowWriter): Outcome | NeedsFetch {
    const lock = state.read(this.#key, TRANSACTIONS);
    if (lock === NOT_HERE) return 'needs-fetch';
    if (lock === null) return { revision: state.revision };
    this.#end(lock, state, limits, rows);
    return { revision };
  }

  /**
   * Adds its rows to the entry of another write, which will have `revision`. False if it needs an entry
   * of its own.
   */
  join(state: State, limits: WriteLimits, revision: Revision, rows: RowWriter): boolean {
    if (revision <= this.above || this.refusal() !== null) return false;
    const lock = state.read(this.#key, TRANSACTIONS);
    if (lock === NOT_HERE || lock === null || lock.recordLength > MAX_JOINING_BYTES) return false;
    if (rows.length + ROWS_PER_RECORD * MAX_JOINING_BYTES > limits.maxEntryBytes) return false;
    this.#end(lock, state, limits, rows);
    return true;
  }

  #end(lock: Version, state: State, limits: WriteLimits, rows: RowWriter): void {
    const { committed, partitionCount } = this.#options;
    // A lock above the decision comes from a request that arrived late. The decision does not know it.
    if (committed !== null && (lock.revision < committed.revision || bugPlanted('txn-late-lock-counts'))) {
      const { bytes, recordStart, recordLength } = lock;
      const payload = recordPayloadStart(bytes, recordStart, recordLength);
      const record = decodeIntent(bytes.subarray(payload, recordStart + recordLength), partitionCount);
      const changes = committed.succeeded ? record.success : record.failure;
      const own = bugPlanted('txn-written-at-end') ? 0 : committed.revision;
      writeChanges(changes, state, committed.revision, rows, limits.maxEntryBytes, own);
    }
    rows.delete(TRANSACTIONS, this.#key);
  }

  appended(): void {
    failpoint('txn-lock-ended');
    const { locks, group, attempt } = this.#options;
    locks.ending(group, attempt);
  }
}

export function tooFarAhead(): CairnError {
  return new CairnError('unavailable', 'the clocks of the nodes differ by more than a minute; retry');
}
