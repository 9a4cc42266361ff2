import { CairnError } from '../base/errors.js';
import type { Revision } from '../lsm/row-key.js';
import { copyKey, type Key } from './key.js';
import type { StoredVersion } from '../codec/versions.js';

/**
 * A change that a client asks for. HTTP, the binary protocol and requests between nodes all carry
 * commands. The leader of the partition turns them into rows (evaluate.ts).
 *
 * The bytes of a command are views, valid until the call that it is passed to returns. `ownCommand`
 * copies them.
 */
export type Command = Put | Delete | Patch | Batch | Txn;

/** With `retry` a write takes effect once, however often it is sent (retries/). */
export interface Idempotent {
  readonly retry?: Retry;
  /** With authentication: the node that leads the partition checks the rights of this user again. */
  readonly user?: string;
}

export type Retry = KeyedCall | SessionCall;

/** A write that a user has given an idempotency key. */
export interface KeyedCall {
  readonly by: 'key';
  readonly name: string;
  /** That of the row with the answer (idempotency-keys.ts). */
  readonly rowKey: Key;
  /** Of the whole request, before a batch is split: 16 hexadecimal digits. */
  readonly fingerprint: Uint8Array;
  /** The row is the claim of the key, not the record of a request (key-claims.ts). */
  readonly isClaim?: true;
}

/** A write that a client repeats by itself: see Session in proto/client.proto. */
export interface SessionCall {
  readonly by: 'session';
  /** 16 bytes as latin1. */
  readonly client: string;
  readonly slot: number;
  readonly sequence: number;
  readonly isRepeated: boolean;
}

export interface Put extends Idempotent {
  readonly kind: 'put';
  readonly key: Key;
  /** Valid JSON text, or raw bytes. */
  readonly value: Uint8Array;
  /** '' for JSON. */
  readonly contentType: string;
  readonly expiry: Expiry;
  readonly condition: Condition | null;
}

export interface Delete extends Idempotent {
  readonly kind: 'delete';
  readonly key: Key;
  readonly condition: Condition | null;
}

/** Changes a JSON value where it is stored. What the patch does not touch keeps its text. */
export interface Patch extends Idempotent {
  readonly kind: 'patch';
  readonly key: Key;
  /** RFC 7396, which creates an absent key, or RFC 6902. */
  readonly format: 'merge' | 'json';
  readonly patch: Uint8Array;
  /** Null: the expiry of the key stays as it is. */
  readonly expiry: Expiry | null;
  readonly condition: Condition | null;
}

/**
 * The operations on one partition become one entry, so they take effect together. Each partition
 * succeeds or fails on its own.
 */
export interface Batch extends Idempotent {
  readonly kind: 'batch';
  /** Each key once. */
  readonly operations: readonly BatchOperation[];
}

export type BatchOperation = (Put | Delete) & { readonly condition: null };

/**
 * Compares keys, then carries out one of two lists of operations. All its changes have one revision
 * and take effect together, or none does. Operations run in order, and each sees those before it.
 */
export interface Txn extends Idempotent {
  readonly kind: 'txn';
  readonly compares: readonly Compare[];
  /** Carried out when all comparisons hold. */
  readonly success: readonly TxnOperation[];
  /** Carried out when one does not. */
  readonly failure: readonly TxnOperation[];
  /** Its bytes are copies already. */
  readonly isOwn?: true;
}

export type CompareOperator = '=' | '!=' | '<' | '<=' | '>' | '>=';

export type Compare =
  /** The revision of an absent key is 0. */
  | { readonly target: 'revision'; readonly key: Key; readonly operator: CompareOperator; readonly revision: Revision }
  | { readonly target: 'exists'; readonly key: Key; readonly exists: boolean }
  /**
   * Compares the JSON value at `path` (a JSON pointer, '' for all of it) with `value`, JSON text.
   * Numbers and strings have an order; other values can only be equal or not. What is absent, or
   * no JSON, equals nothing.
   */
  | {
      readonly target: 'value';
      readonly key: Key;
      readonly path: string;
      readonly operator: CompareOperator;
      readonly value: Uint8Array;
    };

export type TxnOperation = ((Put | Delete | Patch) & { readonly condition: null }) | Get | Increment;

/** Reads a key within a transaction. */
export interface Get {
  readonly kind: 'get';
  readonly key: Key;
}

/** Adds to a whole number. An absent one counts as 0. */
export interface Increment {
  readonly kind: 'increment';
  readonly key: Key;
  /** A JSON pointer into the value; '' when the value is the number. */
  readonly path: string;
  /** A whole number, exact as a double. */
  readonly by: number;
}

export interface Expiry {
  /** Seconds until the key expires, fractions included; 0 for never. */
  readonly ttlSeconds: number;
  /**
   * When the key expires, in milliseconds since the Unix epoch; 0: see `ttlSeconds`. If that has
   * passed, the put leaves the key absent.
   */
  readonly expiresAtMs: number;
}

export const NEVER: Expiry = { ttlSeconds: 0, expiresAtMs: 0 };

export function isNever({ ttlSeconds, expiresAtMs }: Expiry): boolean {
  return ttlSeconds === 0 && expiresAtMs === 0;
}

/** One millisecond to 31 years, so that the expiry is within the range of revisions. */
export const MIN_TTL_SECONDS = 0.001;
export const MAX_TTL_SECONDS = 1_000_000_000;

/** All members that are set must hold. */
export interface Condition {
  /** The current revision is one of these. */
  readonly revisions?: readonly Revision[];
  /** The key exists (`If-Match: *`). */
  readonly exists?: true;
  /** The key is absent (`If-None-Match: *`). */
  readonly absent?: true;
  /** Nobody has written or deleted the key above this revision. */
  readonly unchangedSince?: Revision;
}

/** What became of a command. */
export interface Answer {
  /** The revision of what was written. If nothing was written, that of the state that says so. */
  readonly revision: Revision;
  /** For a delete: whether there was a value. */
  readonly deleted?: boolean;
  /**
   * For a batch: one for each operation, in their order. `revision` is then the highest one. For a
   * transaction: the answers to the operations that were carried out.
   */
  readonly results?: readonly Outcome[];
  /** For a transaction: whether all comparisons held. */
  readonly succeeded?: boolean;
  /**
   * For a get and an increment in a transaction: the version, or null if the key is absent. After
   * an increment its value is the new number alone.
   */
  readonly found?: StoredVersion | null;
}

/**
 * On `precondition_failed` the error's `extra.currentRevision` is set, 0 when the key is absent.
 */
export type Outcome = Answer | CairnError;

/** Called once, never before the call that it was given to has returned. */
export type Done = (outcome: Outcome) => void;

/** A put of JSON without conditions or expiry, which nearly all writes are. */
export function plainPut(key: Key, value: Uint8Array, retry: Retry | null = null): Put & BatchOperation {
  if (retry === null) return { kind: 'put', key, value, contentType: '', expiry: NEVER, condition: null };
  return { kind: 'put', key, value, contentType: '', expiry: NEVER, condition: null, retry };
}

export function ownCommand(command: Command): Command {
  if (command.kind === 'batch') return { ...command, operations: command.operations.map(own) };
  if (command.kind !== 'txn') return own(command);
  if (command.isOwn === true) return command;
  const { retry, user } = command;
  const compares = command.compares.map(ownCompare);
  const [success, failure] = [command.success.map(own), command.failure.map(own)];
  const txn: Txn = { kind: 'txn', compares, success, failure, isOwn: true };
  if (retry === undefined) return user === undefined ? txn : { user, ...txn };
  return user === undefined ? { retry, ...txn } : { retry, user, ...txn };
}

/** Into memory that small values share: an array of its own costs 0.8 us. Commands don't live long. */
function copyValue(value: Uint8Array): Uint8Array {
  return Buffer.from(value);
}

function own<T extends Put | Delete | Patch | TxnOperation>(command: T): T {
  const key = copyKey(command.key);
  if (command.kind === 'put') return { ...command, key, value: copyValue(command.value) };
  return command.kind === 'patch' ? { ...command, key, patch: copyValue(command.patch) } : { ...command, key };
}

function ownCompare(compare: Compare): Compare {
  const key = copyKey(compare.key);
  return compare.target === 'value' ? { ...compare, key, value: copyValue(compare.value) } : { ...compare, key };
}

/** The size of its keys and values. */
export function commandBytes(command: Command): number {
  if (command.kind === 'batch') return sumOf(command.operations, operationBytes);
  if (command.kind !== 'txn') return operationBytes(command);
  const { compares, success, failure } = command;
  return sumOf(compares, comparedBytes) + sumOf(success, operationBytes) + sumOf(failure, operationBytes);
}

function sumOf<T>(list: readonly T[], sizeOf: (each: T) => number): number {
  let sum = 0;
  for (const each of list) sum += sizeOf(each);
  return sum;
}

function operationBytes(operation: Put | Delete | Patch | TxnOperation): number {
  const { length } = operation.key.bytes;
  if (operation.kind === 'put') return length + operation.value.length;
  return operation.kind === 'patch' ? length + operation.patch.length : length;
}

function comparedBytes(compare: Compare): number {
  return compare.key.bytes.length + (compare.target === 'value' ? compare.value.length : 0);
}

export function batchAnswer(results: readonly Outcome[]): Answer {
  let revision = 0;
  for (const result of results) if (!(result instanceof CairnError)) revision = Math.max(revision, result.revision);
  return { revision, results };
}

/** All keys that a transaction names, in their order. */
export function keysOf({ compares, success, failure }: Txn): Key[] {
  const keys: Key[] = [];
  for (const { key } of compares) keys.push(key);
  for (const { key } of success) keys.push(key);
  for (const { key } of failure) keys.push(key);
  return keys;
}

/** Whether all keys of a transaction are in this partition. */
export function isWithin({ compares, success, failure }: Txn, partition: number): boolean {
  for (const { key } of compares) if (key.partition !== partition) return false;
  for (const { key } of success) if (key.partition !== partition) return false;
  for (const { key } of failure) if (key.partition !== partition) return false;
  return true;
}

export function isGet({ kind }: TxnOperation): boolean {
  return kind === 'get';
}

/**
 * The partition whose leader gets the command: of a transaction that of the first key. A batch is
 * split into one for each partition before.
 */
export function primaryPartitionOf(command: Exclude<Command, Batch>): number {
  if (command.kind !== 'txn') return command.key.partition;
  // A request with an idempotency key must meet its record, also when it names its keys in another order.
  if (command.retry?.by === 'key') return Math.min(...keysOf(command).map(({ partition }) => partition));
  const { compares, success, failure } = command;
  return (compares[0] ?? success[0] ?? failure[0])!.key.partition;
}
