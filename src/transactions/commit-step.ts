import { CairnError } from '../base/errors.js';
import { bugPlanted } from '../base/mutations.js';
import { failpoint } from '../base/failpoints.js';
import type { Group } from '../groups/group.js';
import type { RowWriter } from '../groups/rows.js';
import { TRANSACTIONS, type Revision } from '../lsm/row-key.js';
import type { Answer, Outcome } from '../commands/command.js';
import { keysOf, type Txn } from '../commands/txn.js';
import type { Idempotency } from '../writes/idempotency/idempotency.js';
import type { NeedsFetch, State } from '../commands/state.js';
import type { WriteLimits } from '../commands/write-limits.js';
import type { Key } from '../commands/key.js';
import type { Step } from '../writes/step.js';
import type { Age } from './attempt.js';
import { tooFarAhead } from './resolve-step.js';
import { Effort } from '../commands/effort.js';
import { isInMemory, runAll } from '../commands/evaluate-txn.js';
import { deleteCommitRecords } from './cleanup-step.js';
import type { CleanupQueue } from './cleanup-queue.js';
import { keyLocked } from './leader-locks.js';
import type { LiveAttempt } from './live-attempt.js';
import type { LockedPart } from './prepare-step.js';
import { encodeCommitRecord, recordKey } from './records.js';
import { typed } from './rpcs.js';
import { inWhole, type TxnPart } from '../commands/txn-parts.js';
import { answerOf, TxnView, writeChanges, type OperationResult } from '../commands/txn-view.js';

/** The deletion of a decision takes no more. */
const DELETION_BYTES = 100;

/** A part whose keys are locked. */
export interface LockedTxnPart {
  readonly part: TxnPart;
  readonly locked: LockedPart;
}

export interface CommitStepOptions {
  readonly live: LiveAttempt;
  /** The part in the home. */
  readonly home: TxnPart;
  readonly others: readonly LockedTxnPart[];
  readonly patienceMs: number;
  readonly latestTrusted: () => Revision;
  readonly retries: Idempotency;
  readonly group: Group;
  /** The whole transaction. */
  readonly txn: Txn;
  /** The entry deletes those of the home if it has room. */
  readonly forgettable: CleanupQueue;
}

/**
 * Decides a transaction whose keys in other partitions are locked. When the entry commits, the
 * transaction has taken place: all its changes have the revision of this entry.
 */
export class CommitStep implements Step {
  readonly kind = 'step';
  readonly keys: readonly Key[];
  readonly age: Age;
  readonly patienceMs: number;
  readonly #options: CommitStepOptions;
  #succeeded = false;
  /** The last evaluation has deleted earlier decisions. */
  #forgets = false;

  constructor(options: CommitStepOptions) {
    this.#options = options;
    this.keys = bugPlanted('txn-home-ignores-locks') ? [] : keysOf(options.home.txn);
    this.age = options.live.age;
    this.patienceMs = options.patienceMs;
  }

  get txn(): Txn {
    return this.#options.home.txn;
  }

  /** Above every lock, and above every instant whose reader was told that the attempt is open. */
  get above(): Revision {
    const { live, others } = this.#options;
    if (bugPlanted('txn-decided-below-locks')) return live.above;
    return others.reduce((highest, { locked }) => Math.max(highest, locked.revision), live.above);
  }

  refusal({ raft }: Group, revision: Revision): CairnError | null {
    const { live, others, latestTrusted } = this.#options;
    const { term } = live.attempt;
    if (!live.isOpen || (raft.term !== term && !bugPlanted('txn-attempt-outlives-term'))) {
      return new CairnError('not_leader', 'the partition got another leader before the transaction was decided');
    }
    if (this.above > latestTrusted()) return tooFarAhead();
    const hasExpired = others.some(({ locked }) => locked.ends <= revision);
    if (!hasExpired || bugPlanted('txn-decided-after-expiry')) return null;
    return keyLocked('a value that the transaction has read has expired');
  }

  evaluate(state: State, limits: WriteLimits, revision: Revision, rows: RowWriter): Outcome | NeedsFetch {
    const { retries, group, txn, others, forgettable } = this.#options;
    const hasOlderSchemas = others.some(({ locked }) => locked.schemaEpoch < state.schemaEpoch);
    if (hasOlderSchemas && !bugPlanted('schema-lock-outlives-set')) {
      return keyLocked('the schemas have changed since a partition has checked its values');
    }
    const { retry } = txn;
    const before = retry === undefined ? null : retries.answerOf(txn, retry, group, state);
    if (before !== null) return before;
    const outcome = this.#evaluate(state, limits, revision, rows);
    if (outcome === 'needs-fetch') return outcome;
    const answer =
      retry === undefined ? outcome : retries.record(txn, retry, outcome, { group, state, limits, revision, rows });
    const earlier = forgettable.of(group.partition);
    // Half of the entry stays free for what the writer adds.
    this.#forgets = rows.count > 0 && 2 * (rows.length + earlier.length * DELETION_BYTES) <= limits.maxEntryBytes;
    if (this.#forgets) deleteCommitRecords(earlier, rows);
    return answer;
  }

  #evaluate(state: State, limits: WriteLimits, revision: Revision, rows: RowWriter): Outcome | NeedsFetch {
    const { live, home, others } = this.#options;
    if (!isInMemory(home.txn, state)) return 'needs-fetch';
    const effort = new Effort();
    const view = TxnView.over(state, limits, effort);
    try {
      const holdsHere = view.meets(home.txn.compares);
      const succeeded = holdsHere && others.every(({ locked }) => locked.holds);
      const branch = succeeded ? 'success' : 'failure';
      for (const { part, locked } of others) {
        const { problem } = locked[branch];
        if (problem !== null) return inWhole(problem, part);
      }
      for (const { locked } of others) effort.take(locked[branch].results);
      const results: Answer[] = [];
      const take = ({ places, txn }: TxnPart, found: readonly OperationResult[]): void => {
        const operations = txn[branch];
        places[branch].forEach((place, i) => (results[place] = answerOf(typed(found[i]!, operations[i]!), revision)));
      };
      take(home, runAll(home.txn, succeeded, view));
      for (const { part, locked } of others) take(part, locked[branch].results);
      writeChanges(view.changes, state, revision, rows, limits.maxEntryBytes);
      const partitions = others.map(({ part }) => part.partition);
      rows.put(
        TRANSACTIONS,
        recordKey('decision', home.partition, live.attempt),
        encodeCommitRecord({ succeeded, partitions }),
        0,
        '',
      );
      this.#succeeded = succeeded;
      return { revision, succeeded, results };
    } catch (error) {
      if (error instanceof CairnError) return inWhole(error, home);
      throw error;
    }
  }

  appended(revision: Revision): void {
    failpoint('txn-decided');
    const { live, forgettable, group } = this.#options;
    if (this.#forgets) forgettable.clear(group.partition);
    live.decides({ revision, succeeded: this.#succeeded });
  }
}
