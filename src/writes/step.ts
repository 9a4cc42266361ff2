import type { CairnError } from '../base/errors.js';
import type { Group } from '../groups/group.js';
import type { RowWriter } from '../groups/rows.js';
import type { Revision } from '../lsm/row-key.js';
import type { CommandSpec } from '../commands/command-spec.js';
import { specOf } from '../commands/command-table.js';
import { TXN, type Txn } from '../commands/txn.js';
import type { Command, Outcome } from '../commands/command.js';
import type { NeedsFetch, State } from '../commands/state.js';
import type { WriteLimits } from '../commands/write-limits.js';
import type { Key } from '../commands/key.js';
import type { Age } from '../transactions/attempt.js';

/**
 * Work of the system for the leader of a partition, such as locking keys for a transaction. The
 * writer treats it like a command: it evaluates the step and appends its rows at once.
 */
export interface Step {
  readonly kind: 'step';
  /** The revision of its entry will be above this. */
  readonly above: Revision;
  /** The keys that no other transaction may have locked. */
  readonly keys: readonly Key[];
  /** The part of a transaction that it evaluates, if it reads no other values of users. */
  readonly txn?: Txn;
  /** Of the transaction: it waits for younger ones, and is refused if an older one has a key. */
  readonly age: Age | null;
  /** How long it may wait for locked keys. */
  readonly patienceMs: number;
  /** Why it can't take place at `revision`. Then nothing happens. */
  refusal(group: Group, revision: Revision): CairnError | null;
  /** Its entry brings the newest schemas, even if it changes nothing else. */
  readonly adoptsSchemas?: true;
  /** As `evaluate` for a command. */
  evaluate(state: State, limits: WriteLimits, revision: Revision, rows: RowWriter): Outcome | NeedsFetch;
  /** Its rows are in the leader's log. Called in the same synchronous step as `evaluate`. */
  appended(revision: Revision): void;
}

export type Work = Command | Step;

/** What commands and steps have in common. */
interface WorkSpec extends Pick<CommandSpec<Command>, 'isLong'> {
  keys(work: Work): readonly Key[];
  bytes(work: Work): number;
  own(work: Work): Work;
  validate(work: Work, limits: WriteLimits): CairnError | null;
  readsValue(work: Work, key: Key): boolean;
}

const STEP: WorkSpec = {
  isLong: true,
  keys: (step: Step) => step.keys,
  bytes: () => 0,
  own: (step) => step,
  validate: () => null,
  readsValue: ({ txn }: Step, key) => txn === undefined || TXN.readsValue(txn, key),
};

export function workSpecOf(work: Work): WorkSpec {
  return work.kind === 'step' ? STEP : specOf(work);
}
