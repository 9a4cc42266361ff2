export type { BatchResult, BatchSuccess } from './errors.ts';

export interface Entry<T> {
  readonly value: T;
  readonly revision: number;
  readonly expiresAt?: Date;
  /** For a stale read: an upper bound on how outdated the result is. */
  readonly stalenessMs?: number;
}

export interface RawEntry {
  readonly bytes: Uint8Array;
  /** `application/json` for JSON. */
  readonly contentType: string;
  readonly revision: number;
  readonly expiresAt?: Date;
  /** For a stale read: an upper bound on how outdated the result is. */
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
       * True if the value expired before the next version was written. For the newest version: true if it has expired.
       */
      readonly expired: boolean;
    })
  /** The key was deleted, so there is no value. */
  | { readonly deleted: true; readonly revision: number };

export interface RangeItem<T> extends Entry<T> {
  readonly key: string;
  /** The exact key, which may not be valid UTF-8. `JSON.stringify` and `console.log` of the item omit this member. */
  readonly keyBytes: Uint8Array;
}

export interface RawRangeItem extends RawEntry {
  readonly keyBytes: Uint8Array;
}

/** One page of a range or a query. */
export interface Page<Item> {
  readonly items: readonly Item[];
  /** The read timestamp. Pass it as `at` to read the next page from the same snapshot. */
  readonly revision: number;
  /** Pass it as `after` for the next page. It needs no escapes in a URL, and never expires. Null on the last page. */
  readonly cursor: string | null;
  /** For a stale read: an upper bound on how outdated the page is. */
  readonly stalenessMs?: number;
}

/** A key, or a group of keys. */
export interface ListEntry {
  /** The key, or the prefix that all keys of the group have, the delimiter included. */
  readonly key: string;
  readonly keyBytes: Uint8Array;
  readonly isGroup: boolean;
  /** The revision of a key. A group has none. */
  readonly revision?: number;
  /** For a stale read: an upper bound on how outdated the list is. Omitted if it is 0. */
  readonly stalenessMs?: number;
}

/** `Result` is a TxnResult or a RawTxnResult. */
export interface TxnAnswer<Result> {
  /** True if all comparisons held and `success` was executed. False if `failure` was executed. */
  readonly succeeded: boolean;
  /** The position in `compare` of a comparison that was false. */
  readonly failedCompare?: number;
  /** The revision of all changes, or the revision that was read if nothing changed. */
  readonly revision: number;
  /** One result for each executed operation. The result of a `get` is null if the key does not exist. */
  readonly results: readonly (Result | null)[];
}

export interface Appended {
  /** The prefix, followed by the number in 16 digits. */
  readonly key: string;
  readonly number: number;
  readonly revision: number;
}

/** Only the result of an append has `key` and `number`. */
export interface TxnResult extends Partial<Appended> {
  readonly revision: number;
  /** Whether a delete found a value. */
  readonly deleted?: boolean;
  /** The value that a get found, or the new number after an increment. */
  readonly value?: unknown;
  readonly expiresAt?: Date;
}

export interface RawTxnResult extends Partial<Appended> {
  readonly revision: number;
  readonly deleted?: boolean;
  /** The value as it is stored. */
  readonly bytes?: Uint8Array;
  readonly contentType?: string;
  readonly expiresAt?: Date;
}

/**
 * An event of a watch. With `initial`, the watch begins with one `state` event for each key, and then one `live` event.
 * With `progress`, an event arrives every `progressSeconds`. `live` and `progress` events have an empty key.
 */
export interface WatchEvent<T = unknown> {
  readonly type: 'put' | 'delete' | 'expire' | 'state' | 'live' | 'progress';
  readonly key: string;
  readonly keyBytes: Uint8Array;
  /**
   * The revision of the change. All changes of one transaction share a revision. So to resume a watch, pass the
   * revision of a `progress` event as `since`: all changes up to that revision have been delivered.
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
   * The fencing token, which is higher for each new holder. It equals the revision of `key` until another caller gets
   * the lock. So a transaction that compares the revision of `key` with `token` fails once the lock is lost.
   */
  readonly token: number;
  readonly key: string;
}

/** A lock that its holder releases, at the end of an `await using` block or with `release`. */
export interface AcquiredLock extends HeldLock, AsyncDisposable {
  /** If no node is reachable, the promise still resolves, and the lock is free after its ttl. */
  release(): Promise<void>;
}

/** The leader of an election. */
export interface Leader<T> {
  /** The value that the leader passed to `elect`. */
  readonly value: T;
  readonly token: number;
}

/** The rights of a client's user. While authentication is off, the client has all rights. */
export interface Rights {
  /** The key ranges that the user may write, sorted. An `endKey` of null means that the range has no end. */
  readonly write: readonly { readonly startKey: Uint8Array; readonly endKey: Uint8Array | null }[];
  readonly isAdmin: boolean;
}

/** The JSON Schema of a prefix. */
export interface SchemaEntry {
  readonly prefix: string;
  readonly version: number;
  readonly mode: 'enforce' | 'warn';
  /** Absent if the schema was set without a `schemaVersion`. */
  readonly schemaVersion?: number;
  readonly schema: unknown;
}

/** The result of setting or deleting a schema. It has either `revision` or `pending`. */
export interface SchemaChange {
  readonly version: number;
  /** The schema version in effect. It is higher than the requested number if a newer schema was kept. */
  readonly schemaVersion?: number;
  /** The change applies to every write with a higher revision. */
  readonly revision?: number;
  /** The partitions that have not confirmed the change yet. They adopt it when they accept writes again. */
  readonly pending?: readonly number[];
  /** The keywords of the schema that Cairn does not check, such as misspelled keywords. */
  readonly unchecked?: readonly string[];
}
