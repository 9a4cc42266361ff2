import type { Filter } from '../base/query-json.ts';
import type { Patch, UpdateOperators } from './update-types.ts';

/** A key, as text or bytes. Text is stored as UTF-8. */
export type Key = string | Uint8Array;

/** An array, a set or another iterable of keys. `object` rules out a string. */
export type KeyList = Iterable<Key> & object;

/** An authentication token, or a function that returns the token for each new connection. */
export type Token = string | (() => string | Promise<string>);

export interface ClientOptions {
  /** The addresses of nodes, as `host:port`. If a node is down, hangs or can't serve, the client tries the next. */
  readonly endpoints: readonly string[];
  /**
   * The token for a cluster with authentication. A function is called for each new connection, so it can read a file or
   * ask an identity provider again. The client reconnects when its token expires or is revoked.
   */
  readonly token?: Token;
  /**
   * Connects with TLS. `true` trusts the certificate authorities that Node.js trusts. A node's certificate must name
   * the host of its endpoint, or `serverName`. With a `token` and an endpoint on another machine, this option is
   * required, and `false` sends the token as plain text.
   */
  readonly tls?: boolean | TlsFiles;
  /** The name of this client in the logs of nodes. */
  readonly clientName?: string;
  /** The time limit for one call with all its retries, or for one page of a range. Default: 15,000. */
  readonly deadlineMs?: number;
  /** The time limit for connecting to one endpoint. Default: 5,000. */
  readonly connectTimeoutMs?: number;
  /**
   * If a node sends nothing for this long while calls are in flight, the client pings the node. If the node stays
   * silent for the same time again, the client tries the next node, or reconnects to its only node. Default: 1,500.
   */
  readonly silenceMs?: number;
  /** The maximum number of attempts for one call, including the first. Default: as many as the deadline allows. */
  readonly maxAttempts?: number;
  /** The delay before the first retry. The delay doubles up to `maxBackoffMs`, with jitter. Default: 50. */
  readonly backoffMs?: number;
  /** Default: 2,000. */
  readonly maxBackoffMs?: number;
  /**
   * By default the client learns which node leads each partition, and sends calls straight to it.
   * If one node leads all partitions, a busy client also sends gets to the followers.
   * If no endpoint serves, all calls continue at the other members of the cluster.
   * False: calls go to `endpoints` only.
   */
  readonly routing?: boolean;
  /** Every call checks its arguments, so this option is not needed. `false` is refused. */
  readonly strict?: true;
  /**
   * The client stays in the cluster that it connected to first. If only another cluster responds, calls fail with
   * `unavailable`. With false, the client warns and switches to that cluster, and its watches and locks end. Mirrors and
   * promoted standbys are treated as the same cluster. Default: true.
   */
  readonly sameCluster?: boolean;
  /**
   * The default consistency of reads. With `stale`, a mirror serves reads without asking its source, and the reads
   * still show this client's own writes. Locks, transactions and `deleteRange` are always linearizable. Default:
   * `linearizable`.
   */
  readonly consistency?: 'linearizable' | 'stale';
}

/**
 * The contents of PEM files, not their paths. `ca` is the certificate of the authority that signed the nodes'
 * certificates. `cert` and `key` are a client certificate, which identifies the user instead of a token.
 */
export interface TlsFiles {
  readonly ca?: string | Uint8Array;
  readonly cert?: string | Uint8Array;
  readonly key?: string | Uint8Array;
  /** The name to expect in the nodes' certificates, if it differs from the hosts in `endpoints`. */
  readonly serverName?: string;
  /** Returns renewed files for each new connection. If it throws or a file is invalid, the last files stay in use. */
  readonly reload?: () => Pick<TlsFiles, 'ca' | 'cert' | 'key'>;
}

export interface CallOptions {
  readonly deadlineMs?: number;
  /** Aborting rejects the call with the signal's reason. A write that was already sent may still take effect. */
  readonly signal?: AbortSignal;
}

export interface ConsistencyOptions {
  /**
   * With `stale`, a node responds from its own data. The result's `stalenessMs` says how outdated that data may be.
   * Default: the client's `consistency`.
   */
  readonly consistency?: 'linearizable' | 'stale';
  /**
   * A stale read includes all changes up to this revision, for example the revision of another client's write. With 0,
   * a client with `consistency: 'stale'` does not even wait for its own writes.
   */
  readonly minRevision?: number;
}

export interface ReadOptions extends CallOptions, ConsistencyOptions {
  /** A revision to read at, instead of the latest. */
  readonly at?: number;
}

export interface FieldsOptions {
  /**
   * Up to 100 paths. Each JSON value then has only these members, and a raw value stays whole. Do not `put` such a value
   * back, because the other members would be lost. Default: whole values.
   */
  readonly fields?: readonly string[];
}

export interface GetOptions extends ReadOptions, FieldsOptions {
  /** A stale read calls this before it returns, with an upper bound on its staleness, even if a key is absent. */
  readonly onStaleness?: (stalenessMs: number) => void;
}

export interface WriteOptions extends CallOptions {
  /** Throws a ConflictError unless the key has this revision. 0 means that the key must not exist. */
  readonly ifRevision?: number;
  /** Throws a ConflictError unless the key exists. */
  readonly ifExists?: boolean;
  /** Throws a ConflictError if the key exists. */
  readonly ifAbsent?: boolean;
  /**
   * Throws a ConflictError if the key was written or deleted after this revision. Nodes remember a deletion only for
   * their history window.
   */
  readonly ifUnchangedSince?: number;
}

/** A `Temporal.Instant`. It is described by its members, so that these types compile without Temporal's. */
export interface Instant {
  readonly [Symbol.toStringTag]: 'Temporal.Instant';
  readonly epochMilliseconds: number;
}

/** An object that is stored as a string, such as a Date, a URL or one of Temporal's. */
export interface Textual {
  toJSON(): string;
}

export interface PutOptions extends WriteOptions {
  /** Seconds until the key expires, at least 0.001. */
  readonly ttlSeconds?: number;
  /**
   * The time at which the key expires, instead of `ttlSeconds`; for example the `expiresAt` of an entry that you copy.
   * If that time has passed, the put succeeds and the key does not exist afterwards.
   */
  readonly expiresAt?: Date | Instant;
}

export interface PatchOptions extends WriteOptions {
  /**
   * Seconds until the key expires, or 0 for never. By default the key keeps its expiry. With the empty patch `[]`, only
   * the expiry changes.
   */
  readonly ttlSeconds?: number;
  /** Returns the entry that this call has stored, even if others have written the key since. */
  readonly returnValue?: boolean;
}

export interface UpdateOptions extends WriteOptions, Pick<PatchOptions, 'returnValue'> {
  /** Seconds until the key expires, or 0 for never. By default the key keeps its expiry. */
  readonly ttlSeconds?: number;
  /** Creates a missing key, instead of failing with `key_not_found`. */
  readonly upsert?: boolean;
  /**
   * One filter for each `$[name]` in the paths. Its paths begin with that name, which stands for an element.
   *
   * @example
   * await cairn.update('cart:7', { $inc: { 'items.$[line].count': 1 } }, { arrayFilters: [{ 'line.sku': 'tea' }] });
   */
  readonly arrayFilters?: readonly (Filter<bigint | Textual> | Uint8Array)[];
}

/** The expiry is that of the new key. The counter keeps its own. */
export interface AppendOptions extends CallOptions, Pick<PutOptions, 'ttlSeconds' | 'expiresAt'> {
  /** The key that holds the last number. It needs the same hash tag as the prefix. A missing counter starts at 0. */
  readonly counter: Key;
}

export interface TouchOptions extends WriteOptions {
  /** Seconds from now until the key expires; 0: never. */
  readonly ttlSeconds: number;
}

export interface IncrementOptions extends CallOptions {
  /** An integer, which may be negative. Default: 1. */
  readonly by?: number;
  /** The member to increment, as `stats.views` or as a JSON pointer. Default: the whole value. */
  readonly path?: string;
  /** If the increment creates the key, the key expires after this many seconds. An existing key keeps its expiry. */
  readonly ttlSeconds?: number;
}

export interface PutRawOptions extends PutOptions {
  /**
   * `application/octet-stream` by default. With `application/json` the bytes must be JSON text,
   * which is kept as it is.
   */
  readonly contentType?: string;
}

export interface CountOptions extends ReadOptions {
  readonly prefix?: Key;
  /** The start of the range, inclusive. */
  readonly startKey?: Key;
  /** The end of the range, exclusive. */
  readonly endKey?: Key;
}

export interface RangeOptions extends CountOptions, FieldsOptions {
  readonly reverse?: boolean;
  readonly limit?: number;
  /** The maximum number of items that a node sends in one page. */
  readonly pageItems?: number;
}

export interface PageOptions {
  /** The maximum number of items in the page, at most 10,000. It may change from page to page. Default: 100. */
  readonly limit?: number;
  /** The `cursor` of the previous page, which may come from a URL. Null or an empty string requests the first page. */
  readonly after?: string | null | undefined;
}

export interface RangePageOptions extends CountOptions, PageOptions, FieldsOptions {
  readonly reverse?: boolean;
}

export interface ListOptions extends ReadOptions {
  readonly prefix?: Key;
  /** The first occurrence of this delimiter after the prefix ends the name of a group. Default: `/`. */
  readonly delimiter?: Key;
  readonly reverse?: boolean;
  /** The maximum number of entries, keys and groups together. */
  readonly limit?: number;
}

/** Give either `prefix`, or both `startKey` and `endKey`. An empty prefix selects all keys. */
export interface DeleteRangeOptions extends CallOptions {
  readonly prefix?: Key;
  /** The start of the range, inclusive. */
  readonly startKey?: Key;
  /** The end of the range, exclusive. */
  readonly endKey?: Key;
  /** Keys written after this revision are kept. It can be the revision of a `count`, for example. Default: now. */
  readonly revision?: number;
  /** Called after each page with the number of keys deleted so far. */
  readonly onProgress?: (deleted: number) => void;
}

export interface SchemaOptions extends CallOptions {
  /** With `warn`, nodes store values that violate the schema, and count them in a metric. Default: `enforce`. */
  readonly mode?: 'enforce' | 'warn';
  /**
   * Your number for this schema, from 1. Unless it is higher than the stored number, the call changes neither the schema
   * nor its mode. So an old release of your application cannot put its schema back.
   */
  readonly schemaVersion?: number;
}

export interface VersionsOptions extends CallOptions {
  readonly limit?: number;
}

export interface BatchOptions extends CallOptions {
  /** Runs the batch as one transaction of at most 1,000 operations, with one revision. Any error rejects the call. */
  readonly atomic?: boolean;
}

export interface TransactionOptions extends CallOptions {
  /** The maximum number of runs of the function. Each conflict causes another run. Default: until the deadline. */
  readonly maxAttempts?: number;
}

export interface ElectionOptions {
  /**
   * If this program dies, another program can get the lock after this time. The client renews the lock three times
   * within each ttl. Minimum: 1. Default: 15.
   */
  readonly ttlSeconds?: number;
  /** Aborting ends the wait with the signal's reason. If the lock is already held, the lock's signal aborts. */
  readonly signal?: AbortSignal;
  /** The name under which other programs see this holder. Default: the process id and the host name. */
  readonly holder?: string;
}

export interface LockOptions extends ElectionOptions {
  /**
   * How long to wait for the lock before throwing a LockHeldError. Default: no limit. 0 does not wait, with one
   * exception: if the holder has been silent for two ttls plus 5 seconds, the call waits for one ttl, and takes the lock.
   */
  readonly waitSeconds?: number;
  /** Called once if the caller has to wait. `holder` is null if the lock is free, but other callers are ahead. */
  readonly onWait?: (holder: string | null) => void;
}

/** With `ifRevision`, an operation fails with a ConflictError unless its key has that revision. 0 stands for an absent key. */
export type BatchOperation = (PutOrDelete | PatchOrUpdate) & Pick<WriteOptions, 'ifRevision'>;

export type PatchOrUpdate =
  /** Changes parts of a value, as `patch` of the client does. */
  | { readonly patch: Key; readonly changes: Patch; readonly ttlSeconds?: number }
  /** Applies operators to a value, as `update` of the client does. */
  | {
      readonly update: Key;
      readonly changes: UpdateOperators | Uint8Array;
      readonly ttlSeconds?: number;
      readonly upsert?: boolean;
      readonly arrayFilters?: NonNullable<UpdateOptions['arrayFilters']>;
    };

/** The members beside key and value mean the same as in PutOptions and PutRawOptions. */
export type PutOrDelete =
  | { readonly put: Key; readonly value: unknown; readonly ttlSeconds?: number; readonly expiresAt?: Date | Instant }
  | {
      readonly put: Key;
      readonly bytes: Uint8Array;
      readonly contentType?: string;
      readonly ttlSeconds?: number;
      readonly expiresAt?: Date | Instant;
    }
  | { readonly delete: Key };

/** If all of `compare` hold, the operations in `success` are carried out, otherwise `failure`. */
export interface TxnRequest {
  readonly compare?: readonly (TxnCompare | TxnRangeCompare)[];
  readonly success?: readonly TxnOperation[];
  readonly failure?: readonly TxnOperation[];
}

export type CompareOperator = '=' | '!=' | '<' | '<=' | '>' | '>=';

export type TxnCompare =
  /** The revision of an absent key is 0. */
  | { readonly key: Key; readonly revision: number; readonly op?: CompareOperator }
  | { readonly key: Key; readonly exists: boolean }
  /** Holds if the value matches the filter, as in a query. A missing or raw value matches no filter. */
  | { readonly key: Key; readonly filter: Filter<bigint | Textual> | Uint8Array }
  /**
   * `path` is a JSON pointer to a part of the value. A Uint8Array as the `value` is JSON text,
   * which keeps every digit.
   */
  | { readonly key: Key; readonly value: unknown; readonly path?: string; readonly op?: CompareOperator };

/** Holds if no key that `range` would select was added, changed or deleted, or has expired, after a revision. */
export interface TxnRangeCompare extends Pick<RangeOptions, 'prefix' | 'startKey' | 'endKey'> {
  /** The `revision` of the page that was read. A revision below the history throws a HistoryGoneError. */
  readonly unchangedSince: number;
}

export type TxnOperation =
  | PutOrDelete
  | PatchOrUpdate
  | { readonly get: Key }
  /** Stores a value under a prefix and the next number, as `append` of the client does. All appends need one hash tag. */
  | ({ readonly append: string } & Omit<AppendOptions, keyof CallOptions> &
      ({ readonly value: unknown } | { readonly bytes: Uint8Array; readonly contentType?: string }))
  /** Sets a new time to live, as `touch` of the client does. */
  | { readonly touch: Key; readonly ttlSeconds: number }
  /** Adds to an integer. `path` is `stats.views` or a JSON pointer. A missing parent needs `createParents`. */
  | {
      readonly increment: Key;
      readonly path?: string;
      readonly by?: number;
      readonly createParents?: boolean;
      readonly ttlSeconds?: number;
    };

export interface WatchOptions extends CallOptions, FieldsOptions {
  /** Watches one key. Give exactly one of `key`, `prefix`, or a range with `startKey` and `endKey`. */
  readonly key?: Key;
  /** One or several prefixes. An empty one stands for all keys. */
  readonly prefix?: Key | readonly Key[];
  readonly startKey?: Key;
  readonly endKey?: Key;
  /** Delivers the changes after this revision. Default: the changes from now on. */
  readonly since?: number;
  /** Begins with a `state` event for each existing key, followed by one `live` event. */
  readonly initial?: boolean;
  /** Adds the key's previous value to each change. */
  readonly previous?: boolean;
  readonly keysOnly?: boolean;
  /** Delivers a `progress` event every `progressSeconds`. All changes up to its revision have been delivered. */
  readonly progress?: boolean;
  /**
   * The longest time between a node's progress reports, from 1 (the default) to 60. A higher value makes an idle watch
   * cheaper, but the watch notices a hung node later. Changes are not delayed.
   */
  readonly progressSeconds?: number;
  /**
   * Called once for each outage that lasts for `deadlineMs`: no node answers, or a partition has no leader. The watch
   * keeps trying, unless this function throws. By default the client emits the warning `CAIRN_WATCH_OUTAGE`.
   */
  readonly onOutage?: (error: Error) => void;
}
