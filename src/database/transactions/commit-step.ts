import { CairnError, errorOrThrow } from '../../base/errors.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { failpoint } from '../../base/failpoints.ts';
import type { Revision } from '../../base/times.ts';
import type { GroupHost } from '../../replication/groups/group-host.ts';
import type { Group } from '../../replication/groups/group.ts';
import { TRANSACTIONS } from '../../storage/lsm/row-key.ts';
import type { Answer, Outcome, Txn } from '../commands/command.ts';
import { keysOf } from '../commands/txn.ts';
import { isSameRequest } from '../writes/idempotency/retry-codec.ts';
import type { Idempotency } from '../writes/idempotency/idempotency.ts';
import type { NeedsFetch } from '../commands/state.ts';
import type { Key } from '../commands/key.ts';
import { Step, type Age, type Evaluation } from '../writes/step.ts';
import { Effort, readBytesOf } from '../commands/effort.ts';
import { isInMemory, runAll } from '../commands/evaluate-txn.ts';
import { deleteCommitRecords, type CleanupQueue } from './cleanup-queue.ts';
import { keyLocked } from '../writes/lock-table.ts';
import type { LiveAttempt } from './attempt.ts';
import type { LeaderLocks } from './leader-locks.ts';
import type { PreparedPart } from './prepare-step.ts';
import { encodeCommitRecord, recordKey } from './records.ts';
import { typed } from './rpcs.ts';
import { inWhole, type TxnPart } from '../commands/txn-parts.ts';
import { answerOf, txnAnswer, TxnView } from '../commands/txn-view.ts';
import type { OperationResult } from '../commands/content.ts';

/** The deletion of a commit record takes no more than this. */
const DELETION_BYTES = 100;

/** A part whose partition has written its intent. */
export interface PreparedTxnPart {
  readonly part: TxnPart;
  readonly prepared: PreparedPart;
}

export interface CommitStepOptions {
  readonly live: LiveAttempt;
  /** The part in the primary partition. */
  readonly primary: TxnPart;
  readonly others: readonly PreparedTxnPart[];
  /** The position of a comparison that is known to be false, or -1. The parts then lack the ranges. */
  readonly knownFailure: number;
  readonly maxWaitMs: number;
  readonly locks: Pick<LeaderLocks, 'keylessIntents'>;
  readonly host: Pick<GroupHost, 'latestTrusted'>;
  readonly idempotency: Idempotency;
  /** The whole transaction. */
  readonly txn: Txn;
  /** The entry also cleans up the queued commit records of its partition, if it has room. */
  readonly cleanupQueue: CleanupQueue;
}

/**
 * The commit point of a transaction whose other partitions are prepared. When the entry commits,
 * the transaction has taken place: all its changes have the revision of this entry.
 */
export class CommitStep extends Step {
  override readonly keys: readonly Key[];
  override readonly txn: Txn;
  override readonly age: Age;
  override readonly maxWaitMs: number;
  readonly #options: CommitStepOptions;
  #succeeded = false;
  /** The last evaluation has deleted earlier commit records. */
  #cleansUp = false;

  constructor(options: CommitStepOptions) {
    super();
    this.#options = options;
    this.keys = bugPlanted('txn-home-ignores-locks') ? [] : keysOf(options.primary.txn);
    this.txn = options.primary.txn;
    this.age = options.live.age;
    this.maxWaitMs = options.maxWaitMs;
  }

  /** The commit revision is above every intent, and above the timestamp of every reader that saw the attempt open. */
  override get above(): Revision {
    const { live, others } = this.#options;
    if (bugPlanted('txn-decided-below-locks')) return live.above;
    return others.reduce((highest, { prepared }) => Math.max(highest, prepared.revision), live.above);
  }

  override refusal(group: Group, revision: Revision): CairnError | null {
    const { live, others, host } = this.#options;
    const { term } = live.attempt;
    if (!live.isOpen || (group.raft.term !== term && !bugPlanted('txn-attempt-outlives-term'))) {
      return new CairnError('not_leader', "the partition's leader changed before the transaction was committed");
    }
    // The revision of an intent is in a log already. Only a reader can bring a timestamp that no quorum has accepted.
    if (live.above > host.latestTrusted) return tooFarAhead();
    if (this.#hasTwin(group)) return keyLocked('another attempt of the same request may be in progress');
    const hasExpired = others.some(({ prepared }) => prepared.ends <= revision);
    if (!hasExpired || bugPlanted('txn-decided-after-expiry')) return null;
    return keyLocked('a value expired after the transaction had read it');
  }

  /**
   * Two attempts of one request normally exclude each other by their keys. Here there is no key, so an attempt with
   * another primary partition may have prepared, and would never see the record of this commit (rule decided-once).
   */
  #hasTwin(group: Group): boolean {
    const { txn, others, locks } = this.#options;
    const own = txn.retry;
    if (this.keys.length > 0 || own === undefined || bugPlanted('txn-commit-beside-twin')) return false;
    const primaries = others.filter(({ part }) => keysOf(part.txn).length > 0).map(({ part }) => part.partition);
    return locks.keylessIntents(group).some(({ attempt, retry }) => {
      if (!primaries.includes(attempt.primary) || retry === undefined) return false;
      return retry === 'not-known' ? !bugPlanted('txn-inherited-intent-is-no-twin') : isSameRequest(retry, own);
    });
  }

  evaluate(evaluation: Evaluation): Outcome | NeedsFetch {
    const { group, state, limits, rows } = evaluation;
    const { idempotency, txn, others, cleanupQueue } = this.#options;
    if (others.some(({ prepared }) => prepared.schemaEpoch < state.schemaEpoch)) {
      return keyLocked('the schemas changed during the transaction');
    }
    const { retry } = txn;
    const before = retry === undefined ? null : idempotency.answerOf(txn, retry, group, state);
    if (before !== null) return before;
    const outcome = this.#evaluate(evaluation);
    if (outcome === 'needs-fetch') return outcome;
    const answer = retry === undefined ? outcome : idempotency.record(txn, retry, outcome, evaluation);
    const earlier = cleanupQueue.of(group.partition);
    // Half of the entry stays free for what the writer adds.
    this.#cleansUp = rows.count > 0 && 2 * (rows.length + earlier.length * DELETION_BYTES) <= limits.maxEntryBytes;
    if (this.#cleansUp) deleteCommitRecords(earlier, rows);
    return answer;
  }

  #evaluate({ state, limits, revision, rows }: Evaluation): Outcome | NeedsFetch {
    const { live, primary, others, knownFailure } = this.#options;
    if (!isInMemory(primary.txn, state)) return 'needs-fetch';
    const effort = new Effort();
    const view = TxnView.over(state, limits, effort);
    try {
      const failedHere = view.firstFailed(primary.txn.compares);
      const succeeded = knownFailure === -1 && failedHere === -1 && others.every(({ prepared }) => prepared.holds);
      const branch = succeeded ? 'success' : 'failure';
      for (const { part, prepared } of others) {
        const { problem } = prepared[branch];
        if (problem !== null) return inWhole(problem, part);
      }
      for (const { part, prepared } of others) effort.read(readBytesOf(part.txn[branch], prepared[branch].results));
      const results: Answer[] = [];
      const take = ({ positions, txn }: TxnPart, found: readonly OperationResult[]): void => {
        const operations = txn[branch];
        positions[branch].forEach(
          (position, i) => (results[position] = answerOf(typed(found[i]!, operations[i]!), revision, state.clockSteps)),
        );
      };
      take(primary, runAll(primary.txn, succeeded, view));
      if (view.missesAppendedKey(state)) return 'needs-fetch';
      for (const { part, prepared } of others) take(part, prepared[branch].results);
      view.write(state, revision, rows, limits.maxEntryBytes);
      const partitions = others.map(({ part }) => part.partition);
      const record = encodeCommitRecord({ succeeded, partitions });
      if (others.length > 0)
        rows.put(TRANSACTIONS, recordKey('commit-record', primary.partition, live.attempt), record, 0, '');
      this.#succeeded = succeeded;
      return txnAnswer(revision, succeeded, results, succeeded ? -1 : firstFailedOf(this.#options, failedHere));
    } catch (error) {
      return inWhole(errorOrThrow(error), primary);
    }
  }

  override appended(revision: Revision): void {
    failpoint('txn-decided');
    const { live, cleanupQueue, primary } = this.#options;
    if (this.#cleansUp) cleanupQueue.clear(primary.partition);
    live.commits({ revision, succeeded: this.#succeeded });
  }
}

/** The position of the first false comparison in the whole transaction, or -1 if no part has reported one. */
function firstFailedOf({ primary, others, knownFailure }: CommitStepOptions, failedHere: number): number {
  const positions = [
    knownFailure === -1 ? undefined : knownFailure,
    primary.positions.compares[failedHere],
    ...others.map(({ part, prepared }) => part.positions.compares[prepared.failedCompare]),
  ].filter((position) => position !== undefined);
  return positions.length === 0 ? -1 : Math.min(...positions);
}

function tooFarAhead(): CairnError {
  return new CairnError(
    'unavailable',
    'the transaction cannot be completed yet, because the clocks of the nodes differ by more than a minute; ' +
      'check the clocks, then retry',
  );
}
