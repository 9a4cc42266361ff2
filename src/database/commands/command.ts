import { CairnError } from '../../base/errors.ts';
import type { Revision } from '../../base/times.ts';
import type { EtcdResult, EtcdWrite } from '../../encoding/codec/etcd-messages.ts';
import type { StoredVersion } from '../../encoding/codec/versions.ts';
import type { Matcher } from '../../encoding/json/filter/matcher.ts';
import type { ParsedPatch, PatchFormat } from '../../encoding/json/parse-patch.ts';
import type { QueryRequest } from '../../encoding/json/query/request.ts';
import type { Condition } from './condition.ts';
import type { Key } from './key.ts';
import type { ReadRange } from './state.ts';
import type { Caller } from '../../ports/admission-queue.ts';
import type { ResponseMemory } from '../../ports/response-memory.ts';

/**
 * A change that a client asks for. HTTP, the binary protocol and requests between nodes all carry
 * commands. The leader of the partition turns them into rows (command-table.ts).
 *
 * The bytes of a command are views, valid until the call that it is passed to returns. `ownCommand`
 * copies them.
 */
export type Command = Put | Delete | Patch | Batch | Txn | DeleteUnchanged | UpdateOne | EtcdCommand;

export interface Put extends Idempotent {
  readonly kind: 'put';
  readonly key: Key;
  /** Valid JSON text, or raw bytes. */
  readonly value: Uint8Array;
  /** The media type of raw bytes, or '' for JSON. */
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
  /** RFC 7396, which creates an absent key, RFC 6902, or MongoDB's update operators. */
  readonly format: PatchFormat;
  /** The update creates an absent key. */
  readonly upsert?: boolean;
  readonly patch: Uint8Array;
  /** Saves parsing `patch` for each of many keys. Its bytes must stay valid. Other nodes do not get it. */
  readonly parsed?: ParsedPatch;
  /** Null leaves the expiry of the key as it is. */
  readonly expiry: Expiry | null;
  readonly condition: Condition | null;
}

/**
 * The operations on one partition become one entry, so readers see all of them or none (rule
 * batches-are-atomic). Each partition succeeds or fails on its own. If the operations do not fit one
 * entry, service/routing/batch-splitting.ts splits them further.
 */
export interface Batch extends Idempotent {
  readonly kind: 'batch';
  /** No two operations have the same key. */
  readonly operations: readonly BatchOperation[];
  /**
   * Its bytes stay valid, and its order among other writes does not matter. So it may wait for the
   * end of the loop turn, and share entries with other batches.
   */
  readonly mayShare?: boolean;
}

export type BatchOperation = Put | Delete | Patch;

/** Fits a batch and a transaction alike. */
export type PlainWrite = (Put | Delete) & { readonly condition: null };

/**
 * Deletes those of its keys whose value is not newer than `upTo` (rule
 * range-deletes-spare-newer-keys). It is one page of the deletion of a range. The keys of one
 * partition become one entry, and each partition succeeds or fails on its own.
 */
export interface DeleteUnchanged extends Idempotent {
  readonly kind: 'deleteUnchanged';
  /** In strictly ascending order, as a scan finds them. */
  readonly keys: readonly Key[];
  readonly upTo: Revision;
}

/**
 * Compares keys, then carries out one of two lists of operations. All its changes have one revision
 * and take effect together, or none does. Operations run in order, and each sees those before it.
 */
export interface Txn extends Idempotent {
  readonly kind: 'txn';
  readonly compares: readonly Compare[];
  /** These run if all comparisons hold. */
  readonly success: readonly TxnOperation[];
  /** These run if any comparison fails. */
  readonly failure: readonly TxnOperation[];
  /** Counts the values that a read-only transaction reads. */
  readonly memory?: ResponseMemory;
  /** The transaction already owns its bytes, so they need no copy. */
  readonly isOwn?: true;
}

/** Updates the first value that matches a filter (service/update-one-calls.ts). It always owns its bytes. */
export interface UpdateOne extends Idempotent {
  readonly kind: 'updateOne';
  readonly request: UpdateOneRequest;
  /** The prefix as a key. The leader of its partition runs the call. */
  readonly home: Key;
  /** Null for the whole call. A step without a key records that no key matches. */
  readonly step: { readonly key: Key | null; readonly isAtKey: boolean } | null;
}

export interface UpdateOneRequest {
  /** The text from which the other members are parsed. */
  readonly json: Uint8Array;
  readonly query: QueryRequest;
  readonly filterText: string;
  readonly matcher: Matcher;
  readonly change: Omit<Patch, 'key' | 'condition'>;
}

/** A write of the etcd API. Unlike other commands, it always owns its bytes. */
export interface EtcdCommand extends Idempotent {
  readonly kind: 'etcd';
  /** The partition of the etcd keyspace. */
  readonly partition: number;
  readonly write: EtcdWrite;
}

export type TxnOperation = ((Put | Delete | Patch) & { readonly condition: null }) | Get | Increment | Append;

/** Reads a key within a transaction. */
export interface Get {
  readonly kind: 'get';
  readonly key: Key;
}

/** Adds to an integer. An absent number is treated as 0. */
export interface Increment {
  readonly kind: 'increment';
  readonly key: Key;
  /** A JSON pointer into the value; '' when the value is the number. */
  readonly path: string;
  /** A whole number, exact as a double. */
  readonly by: number;
  /** Otherwise a missing parent of the number is an error, on which a program may rely to detect a missing record. */
  readonly createParents?: boolean;
  /** Applies only if the increment creates the key. */
  readonly ttlSeconds?: number;
}

/** Adds 1 to a counter, and puts a value under a prefix and the new number. */
export interface Append {
  readonly kind: 'append';
  /** The counter. */
  readonly key: Key;
  /** Its key is the prefix. */
  readonly put: Put;
}

/** The operators, in the order of their numbers in proto/client.proto. */
export const OPERATORS = ['=', '!=', '<', '<=', '>', '>='] as const;

export type CompareOperator = (typeof OPERATORS)[number];

export type Compare = KeyCompare | FilterCompare | RangeCompare;

export interface FilterCompare {
  readonly target: 'filter';
  readonly key: Key;
  /** JSON text. */
  readonly filter: string;
}

/** Holds if no key in the range was added, changed or deleted, or has expired, after the revision `since`. */
export interface RangeCompare extends ReadRange {
  readonly target: 'range';
  /** The partition that has all keys of the range, or -1 if any partition may have some. */
  readonly partition: number;
}

export type KeyCompare =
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

export function hasOneKey(command: Command): command is Extract<Command, { key: Key }> {
  return 'key' in command;
}

/** With `retry` a write takes effect once, however often it is sent (writes/idempotency/). */
export interface Idempotent {
  readonly retry?: Retry;
  /** The leader of the partition checks the rights of this user again. */
  readonly user?: string;
  /** Stays on this node, which checks the sender's rights again whenever the command has waited. */
  readonly sender?: Sender;
  /**
   * Stays on this node, which does not try the command again after its caller has gone (`isAbandoned`). The port that
   * has decoded the command sets the caller in place, because a copy would cost 5 % of a put.
   */
  caller?: Caller | undefined;
}

/** The client of a command, with its current rights. Each method returns the reason for a rejection, or null. */
export interface Sender {
  /** Checks only the credential, so it needs no bytes of the command. */
  refusal(): CairnError | null;
  commandRefusal(command: Command): CairnError | null;
}

export type Retry = KeyedCall | SessionCall;

/** A write that a user has given an idempotency key. */
export interface KeyedCall {
  readonly by: 'key';
  readonly name: string;
  /** The key of the idempotency record (writes/idempotency/idempotency-keys.ts). */
  readonly rowKey: Key;
  /** A hash of the whole request, before a batch is split: 16 hexadecimal digits. */
  readonly fingerprint: Uint8Array;
  /** The row is the reservation of the key, not the record of a request. */
  readonly isReservation?: true;
}

/** A write that a client repeats by itself: see Session in proto/client.proto. */
export interface SessionCall {
  readonly by: 'session';
  /** The client's random name: 16 bytes as latin1. */
  readonly client: string;
  readonly slot: number;
  readonly sequence: number;
  readonly isRepeated: boolean;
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

/** The result of a command that was executed. */
export interface Answer extends EtcdResult {
  /** The revision of the write. If nothing was written, the revision of the state that was read. */
  readonly revision: Revision;
  /** Whether a delete found a value. */
  readonly deleted?: boolean;
  /** How many keys a delete of many has deleted. */
  readonly deletedCount?: number;
  /**
   * A batch has one result for each operation, in their order, and `revision` is the highest one. A
   * transaction has the results of the operations that ran, and a delete of many those of its entries.
   */
  readonly results?: readonly Outcome[];
  /** The key that `updateOne` has selected. `found` is its new value. */
  readonly key?: Uint8Array;
  /** Whether all comparisons of a transaction held, or whether the key of `updateOne` still matched. */
  readonly succeeded?: boolean;
  /** The position of a comparison that was false. An idempotency record of 0.7.0 or earlier lacks it. */
  readonly failedCompare?: number;
  /**
   * The version that a get or an increment in a transaction found, or null if the key is absent.
   * After an increment or an append, its value is the new number alone.
   */
  readonly found?: StoredVersion | null;
}

/** On `precondition_failed` the error's `extra.currentRevision` is set, 0 when the key is absent. */
export type Outcome = Answer | CairnError;

/** It is called once, and never before the call that it was given to has returned. */
export type Done = (outcome: Outcome) => void;
