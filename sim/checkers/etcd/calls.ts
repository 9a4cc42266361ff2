// What clients of the etcd keyspace send and receive, in the form that the checkers take. Keys and values are ASCII, so
// strings compare as bytes do.

import { inspect } from 'node:util';

/** The key alone if `end` is empty, all keys from `key` on if `end` is the byte 0, and otherwise [key, end). */
export interface Span {
  readonly key: string;
  readonly end: string;
}

export interface Item {
  readonly key: string;
  readonly value: string;
  readonly create: number;
  readonly mod: number;
  readonly version: number;
  readonly lease: bigint;
}

/** The item of a deletion has only `key` and `mod`. */
export interface KeyEvent {
  readonly kind: 'put' | 'delete';
  readonly item: Item;
  readonly previous: Item | null;
}

export interface Range extends Span {
  readonly kind: 'range';
  readonly limit?: number;
  readonly only?: 'keys' | 'count' | undefined;
  readonly isDescending?: boolean;
}

export interface Put {
  readonly kind: 'put';
  readonly key: string;
  readonly value: string;
  readonly lease: bigint | 'unchanged';
  readonly withPrevious: boolean;
}

export interface Deletion extends Span {
  readonly kind: 'delete';
  readonly withPrevious: boolean;
}

export interface Comparison extends Span {
  readonly target: 'create' | 'mod' | 'version';
  readonly relation: 'equal' | 'less' | 'greater';
  readonly operand: number;
}

export interface Txn {
  readonly kind: 'txn';
  readonly comparisons: readonly Comparison[];
  readonly success: readonly Operation[];
  readonly failure: readonly Operation[];
}

export type Operation = Range | Put | Deletion | Txn;

/** One of Cairn's own commands. An enabled keyspace must reject the form `ttl`. */
export interface NativeWrite {
  readonly kind: 'native';
  readonly form: 'single' | 'patch' | 'batch' | 'txn' | 'ttl' | 'two-phase';
  /** Sorted by key. The value null deletes the key. */
  readonly writes: readonly { readonly key: string; readonly value: string | null }[];
}

export type Request =
  | { readonly kind: 'enable' | 'list-leases' }
  /** The revision 0 reads the latest state. */
  | { readonly kind: 'read'; readonly range: Range; readonly revision: number; readonly isSerializable: boolean }
  | Put
  | Deletion
  | Txn
  | NativeWrite
  | { readonly kind: 'compact'; readonly revision: number }
  | { readonly kind: 'grant'; readonly id: bigint; readonly ttlSeconds: number }
  | { readonly kind: 'revoke' | 'keep-alive' | 'time-to-live'; readonly id: bigint };

/** Each kind of request has some of these members. */
export interface Result {
  /** The items of a range, or the previous items of a write. */
  readonly items?: readonly Item[];
  readonly more?: boolean;
  readonly count?: number;
  readonly succeeded?: boolean;
  readonly results?: readonly Result[];
  readonly hasWritten?: boolean;
  /** The ttl with which a lease was granted. */
  readonly ttlSeconds?: number;
  readonly keys?: readonly string[];
  readonly leases?: readonly bigint[];
}

/** The rejections that make a claim about the state of the keyspace. */
export const STATE_ERRORS = [
  'not_enabled',
  'key_not_found',
  'lease_not_found',
  'lease_exists',
  'compacted',
  'future_revision',
  'invalid_request',
] as const;

export type StateError = (typeof STATE_ERRORS)[number];

export interface Response {
  readonly kind: 'response';
  readonly revision: number;
  readonly result: Result;
}

export type Outcome = Response | { readonly kind: 'rejected'; readonly reason: string } | { readonly kind: 'unknown' };

/** What the simulator knew about the cluster when a client received a message. */
export interface Receipt {
  /** The highest revision in any log of the keyspace. */
  readonly ceiling: number;
  /** The highest history floor of any node. */
  readonly historyFloor: number;
}

export interface Call extends Receipt {
  readonly node: string;
  readonly request: Request;
  readonly outcome: Outcome;
  readonly sentMs: number;
  /** The highest revision that any client had received before the request was sent. */
  readonly floor: number;
}

export function show(value: unknown): string {
  return inspect(value, { depth: null, breakLength: Infinity, compact: true, maxStringLength: 24 });
}
