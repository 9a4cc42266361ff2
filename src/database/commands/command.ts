import type { CairnError } from '../../base/errors.js';
import type { Revision } from '../../base/times.js';
import type { StoredVersion } from '../../encoding/codec/versions.js';
import type { Batch } from './batch.js';
import type { Delete } from './delete.js';
import type { DeleteUnchanged } from './delete-unchanged.js';
import type { Key } from './key.js';
import type { Patch } from './patch.js';
import type { Put } from './put.js';
import type { Txn } from './txn.js';

/**
 * A change that a client asks for. HTTP, the binary protocol and requests between nodes all carry
 * commands. The leader of the partition turns them into rows (command-table.ts).
 *
 * The bytes of a command are views, valid until the call that it is passed to returns. `ownCommand`
 * copies them.
 */
export type Command = Put | Delete | Patch | Batch | Txn | DeleteUnchanged;

export function hasOneKey(command: Command): command is Extract<Command, { key: Key }> {
  return 'key' in command;
}

/** With `retry` a write takes effect once, however often it is sent (writes/idempotency/). */
export interface Idempotent {
  readonly retry?: Retry;
  /** The leader of the partition checks the rights of this user again. */
  readonly user?: string;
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

/** A ttl is one millisecond to 31 years, so that the expiry is within the range of revisions. */
export const MIN_TTL_SECONDS = 0.001;
export const MAX_TTL_SECONDS = 1_000_000_000;

/** The result of a command that was executed. */
export interface Answer {
  /** The revision of what was written. If nothing was written, that of the state that says so. */
  readonly revision: Revision;
  /** Whether a delete found a value. */
  readonly deleted?: boolean;
  /** How many keys a delete of many has deleted. */
  readonly deletedCount?: number;
  /**
   * A batch has one result for each operation, in their order, and `revision` is the highest one. A
   * transaction has the results of the operations that ran.
   */
  readonly results?: readonly Outcome[];
  /** Whether all comparisons of a transaction held. */
  readonly succeeded?: boolean;
  /**
   * The version that a get or an increment in a transaction found, or null if the key is absent.
   * After an increment its value is the new number alone.
   */
  readonly found?: StoredVersion | null;
}

/**
 * On `precondition_failed` the error's `extra.currentRevision` is set, 0 when the key is absent.
 */
export type Outcome = Answer | CairnError;

/** It is called once, and never before the call that it was given to has returned. */
export type Done = (outcome: Outcome) => void;
