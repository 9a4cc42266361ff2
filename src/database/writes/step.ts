import type { CairnError } from '../../base/errors.ts';
import type { Revision } from '../../base/times.ts';
import type { Group } from '../../replication/groups/group.ts';
import type { RowWriter } from '../../replication/groups/rows.ts';
import type { CommandSpec } from '../commands/command-spec.ts';
import { isPatch } from '../commands/batch.ts';
import { specOf } from '../commands/command-table.ts';
import { TXN_SPEC } from '../commands/txn.ts';
import type { Command, Outcome, Txn } from '../commands/command.ts';
import type { NeedsFetch, State } from '../commands/state.ts';
import type { WriteLimits } from '../commands/write-limits.ts';
import { hasFilter } from '../commands/filter-condition.ts';
import type { Key } from '../commands/key.ts';

/** What work is evaluated with. */
export interface Evaluation {
  readonly group: Group;
  readonly state: State;
  readonly limits: WriteLimits;
  /** The revision that the entry will have. */
  readonly revision: Revision;
  readonly rows: RowWriter;
}

/**
 * The priority of a transaction in wait-die. It stays the same when the transaction is retried, so
 * that it eventually becomes the oldest.
 */
export interface Age {
  /** The clock of the primary partition's leader at the first attempt. */
  readonly timestamp: Revision;
  readonly primary: number;
  /** The number of the first attempt. */
  readonly number: number;
}

/**
 * Work of the system for the leader of a partition, such as a phase of two-phase commit. The writer
 * treats it like a command: it evaluates the step and appends its rows at once.
 */
export abstract class Step {
  readonly kind = 'step';
  /** The keys that no other transaction may have locked. */
  readonly keys: readonly Key[] = [];
  /** The part of a transaction that it evaluates. Of other users' keys, a step may read only the record's header. */
  readonly txn: Txn | null = null;
  /**
   * The age of the step's transaction. The step waits for younger transactions, and is rejected if an older
   * transaction has a key. Without an age, the step always waits.
   */
  readonly age: Age | null = null;
  /** It changes users' keys although it has no `txn`, so a mirror rejects it. */
  readonly changesUserKeys: boolean = false;
  /** Its entry locks its keys. */
  readonly locksKeys: boolean = false;
  /** If it locks keys: the age of its transaction, even if the step waits regardless of age. */
  readonly lockingAge: Age | null = null;
  /** How long it may wait for locked keys. */
  readonly maxWaitMs: number = 0;
  /** Its entry adopts the newest schemas, even if it changes nothing else. */
  readonly adoptsSchemas: boolean = false;

  /** It adds data although it has no `txn`, so a full disk rejects it. */
  addsData(): boolean {
    return false;
  }

  /** The revision of its entry will be above this. */
  get above(): Revision {
    return 0;
  }

  /** Returns why it can't take place at `revision`, or null. After a refusal nothing happens. */
  refusal(_group: Group, _revision: Revision): CairnError | null {
    return null;
  }

  /** Turns the step into rows, like `CommandSpec.evaluate`. */
  abstract evaluate(evaluation: Evaluation): Outcome | NeedsFetch;

  /**
   * Its rows are in the leader's log. This is called in the same synchronous step as `evaluate`.
   */
  appended(_revision: Revision): void {}
}

export type Work = Command | Step;

/** The transaction, or the part of a transaction, that the work evaluates. */
export function txnOfWork(work: Work): Txn | null {
  if (work.kind === 'step') return work.txn;
  return work.kind === 'txn' ? work : null;
}

/** False for steps that only finish earlier work, such as the resolve of an intent, and for those of the system. */
export function changesUserKeysAnew(work: Work): boolean {
  return work.kind !== 'step' || work.txn !== null || work.changesUserKeys;
}

/** False for deletes, and for the steps that finish earlier work. They may use the reserve of a full disk. */
export function addsData(work: Work): boolean {
  if (work.kind !== 'step') return specOf(work).addsData(work);
  return work.addsData() || (work.txn !== null && TXN_SPEC.addsData(work.txn));
}

/** What commands and steps have in common. */
interface WorkSpec extends Pick<CommandSpec<Command>, 'isLong'> {
  keys(work: Work): readonly Key[];
  bytes(work: Work): number;
  own(work: Work): Work;
  validate(work: Work, limits: WriteLimits): CairnError | null;
  readsValue(work: Work, key: Key): boolean;
  usedValueBytes?(work: Work, key: Key): number;
}

const STEP: WorkSpec = {
  isLong: true,
  keys: (step: Step) => step.keys,
  bytes: () => 0,
  own: (step) => step,
  validate: () => null,
  readsValue: ({ txn }: Step, key) => txn !== null && TXN_SPEC.readsValue(txn, key),
};

/** Matching a large value can take as long as patching it. */
const FILTERED_DELETE: WorkSpec = { ...specOf({ kind: 'delete' }), isLong: true };

/** Whether the work may compute new values from stored ones. */
export function isLongWork(work: Work): boolean {
  return work.kind === 'batch' ? work.operations.some(isPatch) : workSpecOf(work).isLong;
}

export function workSpecOf(work: Work): WorkSpec {
  if (work.kind === 'delete' && hasFilter(work)) return FILTERED_DELETE;
  return work.kind === 'step' ? STEP : specOf(work);
}
