import type { ClientError } from './errors.js';

export interface Entry<T> {
  readonly value: T;
  readonly revision: number;
  readonly expiresAt?: Date;
  /** Of a stale read: how old its answer may be, at most. */
  readonly stalenessMs?: number;
}

export interface RawEntry {
  readonly bytes: Uint8Array;
  /** `application/json` for JSON. */
  readonly contentType: string;
  readonly revision: number;
  readonly expiresAt?: Date;
  /** Of a stale read: how old its answer may be, at most. */
  readonly stalenessMs?: number;
}

/** One of the versions that a key has had. */
export type KeyVersion<T> = VersionOf<Entry<T>>;
/** As KeyVersion, with the stored bytes. */
export type RawKeyVersion = VersionOf<RawEntry>;

type VersionOf<Found> =
  | (Found & {
      readonly deleted: false;
      /** The value expired before the next version was written; of the newest one: it has expired. */
      readonly expired: boolean;
    })
  /** The key was deleted, so there is no value. */
  | { readonly deleted: true; readonly revision: number };

export interface RangeItem<T> extends Entry<T> {
  readonly key: string;
  readonly keyBytes: Uint8Array;
}

export interface RawRangeItem extends RawEntry {
  readonly keyBytes: Uint8Array;
}

/** A key, or a group of keys. */
export interface ListEntry {
  /** Of a group: what all its keys begin with, the delimiter included. */
  readonly key: string;
  readonly keyBytes: Uint8Array;
  readonly isGroup: boolean;
  /** Of a key. */
  readonly revision?: number;
}

/** The result of one operation: its revision, or its error. */
export type BatchResult =
  | { readonly revision: number; readonly deleted: boolean; readonly error?: undefined }
  | { readonly error: ClientError };

/** `Result` is a TxnResult or a RawTxnResult. */
export interface TxnAnswer<Result> {
  /** All comparisons held, and `success` was carried out. Otherwise it was `failure`. */
  readonly succeeded: boolean;
  /** Of all changes. Without a change: the revision that was read. */
  readonly revision: number;
  /** One for each operation that was carried out. Null: a get has found no value. */
  readonly results: readonly (Result | null)[];
}

export interface TxnResult {
  readonly revision: number;
  /** Of a delete: whether there was a value. */
  readonly deleted?: boolean;
  /** Of a get: the value. Of an increment: the new number. */
  readonly value?: unknown;
  readonly expiresAt?: Date;
}

export interface RawTxnResult {
  readonly revision: number;
  readonly deleted?: boolean;
  /** The value as it is stored. */
  readonly bytes?: Uint8Array;
  readonly contentType?: string;
  readonly expiresAt?: Date;
}

/**
 * What happened to a key. With `initial` the first events are `state`, one for each key, then one
 * `live`. With `progress` there is an event at least every second. The last two have an empty key.
 */
export interface WatchEvent<T = unknown> {
  readonly type: 'put' | 'delete' | 'expire' | 'state' | 'live' | 'progress';
  readonly key: string;
  readonly keyBytes: Uint8Array;
  /**
   * Of the change. All keys that a transaction changes have the same one. So go on with that of a
   * `progress` event as `since`: everything up to it was told.
   */
  readonly revision: number;
  /** Of a put, and of a key in the first state. */
  readonly value?: T;
  readonly expiresAt?: Date;
  /** With `previous`: the value before, or null. */
  readonly previous?: T | null;
}

/** As WatchEvent, with the stored bytes. */
export interface RawWatchEvent extends Pick<WatchEvent, 'type' | 'keyBytes' | 'revision'> {
  readonly entry?: RawEntry;
  readonly previous?: RawEntry | null;
}

/** A lock that this program holds, or its leadership after an election. */
export interface HeldLock {
  /** Aborts when the lock is lost, with a LockLostError, or when the signal of the call aborts. */
  readonly signal: AbortSignal;
  /**
   * The fencing token: each holder gets a higher one. It is the revision of `key` until somebody
   * else gets the lock. So a transaction that compares both is refused if the lock was lost.
   */
  readonly token: number;
  readonly key: string;
}

/** Who leads in an election. */
export interface Leader<T> {
  /** What the leader has given to `elect`. */
  readonly value: T;
  readonly token: number;
}

/** What the user of a client may do. While authentication is off, everything. */
export interface Rights {
  /** The keys that it may write, in order: from `startKey` up to `endKey`, which is null for the end. */
  readonly write: readonly { readonly startKey: Uint8Array; readonly endKey: Uint8Array | null }[];
  readonly isAdmin: boolean;
}
