import type { CairnError } from '../../base/errors.ts';
import type { KeyRange } from '../../base/key-ranges.ts';
import type { Revision } from '../../base/times.ts';
import type { Feature } from '../../base/versions.ts';
import type { RequestFields, ResponseFields } from '../../encoding/codec/client-protocol.ts';
import type { RowWriter } from '../../replication/groups/rows.ts';
import type { Answer, Command, Done, Outcome, Txn } from './command.ts';
import type { Key } from './key.ts';
import type { NeedsFetch, State } from './state.ts';
import type { WriteLimits } from './write-limits.ts';

/** What each kind of operation defines, whether it is a command or a part of one. */
export interface OperationSpec<T, Fields> {
  /** Asks `user` for each right that the operation needs, and returns the first refusal. */
  rights(operation: T, user: KeyRights): CairnError | null;
  /** The size of its keys and values. */
  bytes(operation: T): number;
  /** Returns a copy that owns its bytes. */
  own(operation: T): T;
  /** Returns what is wrong with the operation whatever the state is, or null. */
  validate(operation: T, limits: WriteLimits): CairnError | null;
  /** Whether the evaluation needs the stored value of `key`, and not only its revision. */
  readsValue(operation: T, key: Key): boolean;
  /** How many bytes at the start of that value the evaluation needs. The default is the whole value. */
  usedValueBytes?(operation: T, key: Key): number;
  /** Returns its fields in a message of proto/client.proto. */
  encode(operation: T): Fields;
}

/** The fields of one operation of a transaction in proto/client.proto. */
export type OperationFields = NonNullable<NonNullable<RequestFields['txn']>['success']>[number];

export type CompareFields = NonNullable<NonNullable<RequestFields['txn']>['compare']>[number];

/** What each kind of command defines. `Fields` are those of a Request. */
export interface CommandSpec<C extends Command, Fields = RequestFields> extends OperationSpec<C, Fields> {
  /** What the cluster version must allow, if earlier releases do not know the command. */
  feature?(command: C): Feature | undefined;
  /** The command may compute new values from stored ones, which takes long for large values. */
  readonly isLong: boolean;
  /** False if the command can only read and delete. A full disk rejects all other commands. */
  addsData(command: C): boolean;
  /** All keys that the command names, in their order. */
  keys(command: C): readonly Key[];
  /** The partition whose leader executes the command, or -1 if the command must be split first. */
  partition(command: C): number;
  /** Hands the command, or each of its parts, to `route`. */
  submit(command: C, route: CommandRoute, done: Done): void;
  /**
   * Turns the command into the rows of one entry, which will have `revision`, and returns what to
   * answer when the entry is applied. Without rows the answer depends on the state alone. The only
   * effect is what it writes to `rows`. test/data/evaluate/ has examples.
   */
  evaluate(command: C, state: State, limits: WriteLimits, revision: Revision, rows: RowWriter): Outcome | NeedsFetch;
  encodeAnswer(answer: Answer, id: number): ResponseFields;
  /** Returns null if the response does not belong to this command. */
  decodeAnswer(command: C, response: ResponseFields): Answer | null;
  /** The usual answer to a command that wrote at `revision`. No idempotency record stores it. */
  plainAnswer(command: C, revision: Revision): Answer;
  /** Whether `answer`, to a command that wrote rows, is the one that `plainAnswer` returns. */
  isPlainAnswer(answer: Answer): boolean;
}

/** The rights of a user (access/identity.ts). */
export interface KeyRights {
  keyRefusal(right: 'read' | 'write', key: Uint8Array): CairnError | null;
  rangeRefusal(right: 'read' | 'write', range: KeyRange): CairnError | null;
}

/** Where commands go once they are split. */
export interface CommandRoute {
  /** Sends a command to the leader of `partition`. */
  write(partition: number, command: Command, done: Done): void;
  /** Runs a read-only transaction over several partitions as a snapshot read. */
  read(txn: Txn, done: Done): void;
}

type Keyed = { readonly key: Key };

/** The members that all commands with one key share. */
export const ONE_KEY = {
  keys: ({ key }: Keyed): Key[] => [key],
  partition: ({ key }: Keyed): number => key.partition,
  submit: (command: Command & Keyed, route: CommandRoute, done: Done): void =>
    route.write(command.key.partition, command, done),
};

/** The members of a command whose answer is a revision alone. */
export const REVISION_ANSWER: Pick<CommandSpec<Command>, `${string}Answer` & keyof CommandSpec<Command>> = {
  encodeAnswer: ({ revision }, id) => ({ id, put: { revision } }),
  decodeAnswer: (_, { put }) => (put ? { revision: put.revision ?? 0 } : null),
  plainAnswer: (_, revision) => ({ revision }),
  isPlainAnswer: () => true,
};

export function needsRead({ key }: Keyed, user: KeyRights): CairnError | null {
  return user.keyRefusal('read', key.bytes);
}

export function needsWrite({ key }: Keyed, user: KeyRights): CairnError | null {
  return user.keyRefusal('write', key.bytes);
}

/** A write needs both rights if its answer or its errors reveal the stored value. */
export function needsReadAndWrite(operation: Keyed, user: KeyRights): CairnError | null {
  return needsRead(operation, user) ?? needsWrite(operation, user);
}
