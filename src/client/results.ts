import type { ClientError } from './errors.js';

export interface Entry<T> {
  readonly value: T;
  readonly revision: number;
  readonly expiresAt?: Date;
  /** How old the result of a stale read may be, at most. */
  readonly stalenessMs?: number;
}

export interface RawEntry {
  readonly bytes: Uint8Array;
  /** `application/json` for JSON. */
  readonly contentType: string;
  readonly revision: number;
  readonly expiresAt?: Date;
  /** How old the result of a stale read may be, at most. */
  readonly stalenessMs?: number;
}

/** One of the versions that a key has had. */
export type KeyVersion<T> = VersionOf<Entry<T>>;
/** A KeyVersion with the stored bytes. */
export type RawKeyVersion = VersionOf<RawEntry>;

type VersionOf<Found> =
  | (Found & {
      readonly deleted: false;
      /**
       * The value expired before the next version was written; of the newest one: it has expired.
       */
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
  /** The key, or the prefix that all keys of the group have, the delimiter included. */
  readonly key: string;
  readonly keyBytes: Uint8Array;
  readonly isGroup: boolean;
  /** The revision of a key. A group has none. */
  readonly revision?: number;
  /** For a stale read: the age of the list at most. It is missing if it is 0. */
  readonly stalenessMs?: number;
}

/** The result of one operation: its revision, or its error. */
export type BatchResult =
  | { readonly revision: number; readonly deleted: boolean; readonly error?: undefined }
  | { readonly error: ClientError };

/** `Result` is a TxnResult or a RawTxnResult. */
export interface TxnAnswer<Result> {
  /** All comparisons held, and `success` was carried out. Otherwise it was `failure`. */
  readonly succeeded: boolean;
  /** The revision of all changes, or the revision that was read if nothing changed. */
  readonly revision: number;
  /** One for each operation that was carried out. Null: a get has found no value. */
  readonly results: readonly (Result | null)[];
}

export interface TxnResult {
  readonly revision: number;
  /** Whether a delete found a value. */
  readonly deleted?: boolean;
  /** The value that a get found, or the new number after an increment. */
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
  /** The value of a `put` or `state` event. */
  readonly value?: T;
  readonly expiresAt?: Date;
  /** The value before the change, or null. It needs the option `previous`. */
  readonly previous?: T | null;
}

/** A WatchEvent with the stored bytes. */
export interface RawWatchEvent extends Pick<WatchEvent, 'type' | 'keyBytes' | 'revision'> {
  readonly entry?: RawEntry;
  readonly previous?: RawEntry | null;
}

/** With a filter there is one more type: `leave`, for a value that no longer matches. */
export interface FilteredWatchEvent<T = unknown> extends Omit<WatchEvent<T>, 'type'> {
  readonly type: WatchEvent['type'] | 'leave';
}

/** An event of a watch without `keysOnly`. After a check of `type`, TypeScript knows that `value` is there. */
export type WithValue<Event extends FilteredWatchEvent<T>, T> = Event &
  ({ readonly type: 'put' | 'state'; readonly value: T } | { readonly type: Exclude<Event['type'], 'put' | 'state'> });

/** A FilteredWatchEvent with the stored bytes. */
export interface RawFilteredWatchEvent extends Omit<RawWatchEvent, 'type'> {
  readonly type: FilteredWatchEvent['type'];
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
  /**
   * The keys that it may write, in order: from `startKey` up to `endKey`, which is null for the
   * end.
   */
  readonly write: readonly { readonly startKey: Uint8Array; readonly endKey: Uint8Array | null }[];
  readonly isAdmin: boolean;
}
