import { bugPlanted } from '../../base/mutations.ts';
import { failpoint } from '../../base/failpoints.ts';
import type { Revision } from '../../base/times.ts';
import type { GroupHost } from '../../replication/groups/group-host.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { RowWriter } from '../../replication/groups/rows.ts';
import { TRANSACTIONS } from '../../storage/lsm/row-key.ts';
import type { Outcome } from '../commands/command.ts';
import { copyValue } from '../commands/content.ts';
import { NOT_HERE, payloadOf, type NeedsFetch, type State, type Version } from '../commands/state.ts';
import type { WriteLimits } from '../commands/write-limits.ts';
import type { Key } from '../commands/key.ts';
import { Step, type Evaluation } from '../writes/step.ts';
import type { Attempt, Committed } from './attempt.ts';
import { decodeIntent, recordKey, type Intent } from './records.ts';
import { writeChanges } from '../commands/txn-view.ts';

/** The largest intent that shares an entry. For a larger one its own entry costs little more. */
const MAX_JOINING_BYTES = 1024;
/** The rows take at most this many times the bytes of the record. */
const ROWS_PER_RECORD = 11;

export interface ResolveStepOptions {
  readonly group: Group;
  readonly attempt: Attempt;
  /** Null means that the attempt is aborted. */
  readonly committed: Committed | null;
  readonly host: Pick<GroupHost, 'groups'>;
  readonly locks: { resolving(group: Group, attempt: Attempt): void };
}

/**
 * Resolves an intent. If the transaction was committed, its rows are stored at its revision, which
 * is below that of this entry. If there is no intent, a ReadIndex round confirms that.
 */
export class ResolveStep extends Step {
  readonly attempt: Attempt;
  readonly #options: ResolveStepOptions;
  readonly #key: Key;

  constructor(options: ResolveStepOptions) {
    super();
    this.#options = options;
    this.attempt = options.attempt;
    this.#key = recordKey('intent', options.group.partition, options.attempt);
  }

  /** The commit is final, so its revision counts even if it is far ahead of this node's clock (rule no-lock-stays). */
  override get above(): Revision {
    return this.#options.committed?.revision ?? 0;
  }

  evaluate({ state, limits, revision, rows }: Evaluation): Outcome | NeedsFetch {
    const intent = state.read(this.#key, TRANSACTIONS);
    if (intent === NOT_HERE) return 'needs-fetch';
    if (intent === null) return { revision: state.revision };
    this.#resolve(this.#committedIntent(intent), state, limits, rows);
    return { revision };
  }

  /** Adds its rows to the entry of another write. Returns false if it needs an entry of its own. */
  join({ state, limits, revision, rows }: Evaluation): boolean {
    if (revision <= this.above) return false;
    const intent = state.read(this.#key, TRANSACTIONS);
    if (intent === NOT_HERE || intent === null || intent.recordLength > MAX_JOINING_BYTES) return false;
    if (rows.length + ROWS_PER_RECORD * MAX_JOINING_BYTES > limits.maxEntryBytes) return false;
    const record = this.#committedIntent(intent);
    // Index rows need the old values, which may be on disk, and can be much larger than the intent.
    if (record !== null && record.indexEpoch > 0) return false;
    this.#resolve(record, state, limits, rows);
    return true;
  }

  /** Returns null if the intent has to be dropped. */
  #committedIntent(intent: Version): Intent | null {
    const { committed, host } = this.#options;
    if (committed === null) return null;
    // An intent above the commit comes from a late request. The commit record does not cover it.
    const isCovered = intent.revision < committed.revision || bugPlanted('txn-late-lock-counts');
    // The keys outlive this evaluation if their old values have to be fetched (rule blocks-in-use-stay-intact).
    return isCovered ? decodeIntent(copyValue(payloadOf(intent)), host.groups.length) : null;
  }

  #resolve(record: Intent | null, state: State, limits: WriteLimits, rows: RowWriter): void {
    const { committed } = this.#options;
    if (committed !== null && record !== null) {
      // The rows of a later index might not fit. Its build waits for this intent.
      state.indexes.leaveOutAfter(record.indexEpoch);
      const changes = committed.succeeded ? record.success : record.failure;
      const own = bugPlanted('txn-written-at-end') ? 0 : committed.revision;
      writeChanges(changes, state, committed.revision, rows, limits.maxEntryBytes, own);
    }
    rows.delete(TRANSACTIONS, this.#key);
  }

  override appended(): void {
    failpoint('txn-lock-ended');
    const { locks, group, attempt } = this.#options;
    locks.resolving(group, attempt);
  }
}
