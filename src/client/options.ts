/** Text is stored as UTF-8. */
export type Key = string | Uint8Array;

/** A function is called for each new connection. */
export type Token = string | (() => string | Promise<string>);

/**
 * The constructor takes `ClientOptions<Token>`. Without the argument `token` has no type: programs
 * of release 0.1.0 read it as a string, later ones assign a function, and no other type allows
 * both.
 */
// oxlint-disable-next-line typescript/no-explicit-any
export interface ClientOptions<GivenToken extends Token = any> {
  /**
   * Each is `host:port`. When a node is lost, hangs or can't serve, the client tries the next one.
   */
  readonly endpoints: readonly string[];
  /**
   * For nodes with authentication. A function is called for each new connection, so that it can
   * read a file or ask an identity provider again. The client connects again when a token has
   * ended.
   */
  readonly token?: GivenToken;
  /**
   * For nodes with TLS. `ca` is the certificate (PEM) of the authority that has signed theirs;
   * `true` trusts those that Node.js trusts. The certificate must name the host of the endpoint, or
   * `serverName`. `cert` and `key` (PEM) say which user the client is, instead of a token.
   */
  readonly tls?: boolean | TlsFiles;
  /** The node's log calls the client by this name. */
  readonly clientName?: string;
  /** Limit for one call with all its retries, or for one page of a range. Default: 15,000. */
  readonly deadlineMs?: number;
  readonly connectTimeoutMs?: number;
  /**
   * When a node with calls under way is silent for this time, the client pings it. Without an
   * answer in the same time again, it tries the next node. Default: 1,500.
   */
  readonly silenceMs?: number;
  /** Attempts for one call, the first included. Default: as many as the deadline allows. */
  readonly maxAttempts?: number;
  /** The first wait before a retry. It doubles up to `maxBackoffMs`, with jitter. */
  readonly backoffMs?: number;
  readonly maxBackoffMs?: number;
  /**
   * By default the client learns which node leads each partition, and sends calls straight to it.
   * False: calls go to `endpoints` only.
   */
  readonly routing?: boolean;
  /**
   * True: arguments that are probably mistakes reject their call, for example an unknown option,
   * `ttlSeconds: 0` or `ifRevision: undefined`. By default they cause one warning for each kind.
   */
  readonly strict?: boolean;
  /**
   * The client prefers nodes of the cluster that it has reached first. If only another cluster answers,
   * it warns and goes on there, and its watches and locks end. True: calls fail with `unavailable`
   * instead. Mirrors and promoted standbys count as the same cluster.
   */
  readonly sameCluster?: boolean;
  /**
   * `stale`: reads are stale unless they say otherwise, so a mirror answers them without its source.
   * They show the writes of this client all the same. Locks, transactions and `deleteRange` stay
   * linearizable. Default: `linearizable`.
   */
  readonly consistency?: 'linearizable' | 'stale';
}

/** What the files hold. */
export interface TlsFiles {
  readonly ca?: string | Uint8Array;
  readonly cert?: string | Uint8Array;
  readonly key?: string | Uint8Array;
  /**
   * The name in the certificates of the nodes, if they are called by another one or by their
   * addresses.
   */
  readonly serverName?: string;
}

export interface CallOptions {
  readonly deadlineMs?: number;
  /** Rejects the call with the signal's reason. A write that had been sent may still take place. */
  readonly signal?: AbortSignal;
}

export interface ConsistencyOptions {
  /**
   * `stale`: a node answers from its own data, which may lag by the `stalenessMs` of the entry.
   * Default: that of the client.
   */
  readonly consistency?: 'linearizable' | 'stale';
  /**
   * A stale read shows all changes up to this revision, for example that of another client's write.
   * With 0, a stale client does not wait for its own writes either.
   */
  readonly minRevision?: number;
}

export interface ReadOptions extends CallOptions, ConsistencyOptions {
  /** A revision to read at, instead of the latest. */
  readonly at?: number;
}

export interface WriteOptions extends CallOptions {
  /** The key must have this revision, else ConflictError. 0: there must be no such key. */
  readonly ifRevision?: number;
  readonly ifExists?: boolean;
  readonly ifAbsent?: boolean;
  /**
   * Nobody may have written or deleted the key above this revision, else ConflictError. Nodes
   * remember a deletion for their history window only.
   */
  readonly ifUnchangedSince?: number;
}

export interface PutOptions extends WriteOptions {
  /** Seconds until the key expires, from 0.001 on. */
  readonly ttlSeconds?: number;
  /**
   * The instant at which the key expires, instead of `ttlSeconds`; for example the `expiresAt` of
   * an entry that you copy. If it has passed, the put succeeds and leaves the key absent.
   */
  readonly expiresAt?: Date;
}

export interface PatchOptions extends WriteOptions {
  /**
   * Seconds until the key expires; 0: never. Without it the key keeps its expiry. With the empty
   * patch `[]` only the expiry changes.
   */
  readonly ttlSeconds?: number;
}

export interface TouchOptions extends WriteOptions {
  /** Seconds from now until the key expires; 0: never. */
  readonly ttlSeconds: number;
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
  /** Included. */
  readonly startKey?: Key;
  /** Excluded. */
  readonly endKey?: Key;
}

export interface RangeOptions extends CountOptions {
  readonly reverse?: boolean;
  readonly limit?: number;
  /** Items in one page. */
  readonly pageItems?: number;
}

export interface ListOptions extends ReadOptions {
  readonly prefix?: Key;
  /** Ends the name of a group, behind the prefix. Default: `/`. */
  readonly delimiter?: Key;
  readonly reverse?: boolean;
  /** Keys and groups. */
  readonly limit?: number;
}

/** `prefix`, or `startKey` and `endKey`. An empty prefix stands for all keys. */
export interface DeleteRangeOptions extends CallOptions {
  readonly prefix?: Key;
  /** Included. */
  readonly startKey?: Key;
  /** Excluded. */
  readonly endKey?: Key;
  /**
   * Delete only what has not changed since this revision, for example that of a `count`. Default:
   * now.
   */
  readonly revision?: number;
  /** Called now and then with the number of keys that are deleted so far. */
  readonly onProgress?: (deleted: number) => void;
}

export interface VersionsOptions extends CallOptions {
  readonly limit?: number;
}

export interface BatchOptions extends CallOptions {
  /**
   * All operations in one transaction, or none: they get one revision, and an error rejects the
   * call. At most 1,000.
   */
  readonly atomic?: boolean;
}

export interface TransactionOptions extends CallOptions {
  /**
   * How often the function may run. It runs again when something that it had read was changed by
   * others. Default: until the deadline.
   */
  readonly maxAttempts?: number;
}

export interface ElectionOptions {
  /**
   * If this program dies, others get the lock after this time. At least 1; default: 15. The client
   * renews the lock three times as often.
   */
  readonly ttlSeconds?: number;
  /** Ends the waiting with the signal's reason, and aborts the signal of a lock that is held. */
  readonly signal?: AbortSignal;
  /** Tells others who has the lock. Default: the host and the process. */
  readonly holder?: string;
}

export interface LockOptions extends ElectionOptions {
  /**
   * How long to wait for the lock before a LockHeldError; 0: not at all. Default: as long as it
   * takes.
   */
  readonly waitSeconds?: number;
  /**
   * Called once if the lock is not free, with who has it. Null: it is free, but others are next.
   */
  readonly onWait?: (holder: string | null) => void;
}

/** The members beside key and value mean the same as in PutOptions and PutRawOptions. */
export type BatchOperation =
  | { readonly put: Key; readonly value: unknown; readonly ttlSeconds?: number; readonly expiresAt?: Date }
  | {
      readonly put: Key;
      readonly bytes: Uint8Array;
      readonly contentType?: string;
      readonly ttlSeconds?: number;
      readonly expiresAt?: Date;
    }
  | { readonly delete: Key };

/** If all of `compare` hold, the operations in `success` are carried out, otherwise `failure`. */
export interface TxnRequest {
  readonly compare?: readonly TxnCompare[];
  readonly success?: readonly TxnOperation[];
  readonly failure?: readonly TxnOperation[];
}

export type CompareOperator = '=' | '!=' | '<' | '<=' | '>' | '>=';

export type TxnCompare =
  /** The revision of an absent key is 0. */
  | { readonly key: Key; readonly revision: number; readonly op?: CompareOperator }
  | { readonly key: Key; readonly exists: boolean }
  /**
   * `path` is a JSON pointer to a part of the value. A Uint8Array as the `value` is JSON text,
   * which keeps every digit.
   */
  | { readonly key: Key; readonly value: unknown; readonly path?: string; readonly op?: CompareOperator };

export type TxnOperation =
  | BatchOperation
  | { readonly get: Key }
  /** Changes parts of a value, as `patch` of the client does. */
  | { readonly patch: Key; readonly changes: object; readonly ttlSeconds?: number }
  /** Adds `by`, or 1, to a whole number. What is absent counts as 0. */
  | { readonly increment: Key; readonly path?: string; readonly by?: number };

export interface WatchOptions extends CallOptions {
  /** One key. Or give `prefix`, or `startKey` and `endKey`. */
  readonly key?: Key;
  /** One or several prefixes. An empty one stands for all keys. */
  readonly prefix?: Key | readonly Key[];
  readonly startKey?: Key;
  readonly endKey?: Key;
  /** Tell what happened behind this revision. Default: what happens from now on. */
  readonly since?: number;
  /** Begin with what the keys have now. */
  readonly initial?: boolean;
  /** Tell what each key had before. */
  readonly previous?: boolean;
  readonly keysOnly?: boolean;
  /** Tell at least every second up to which revision everything was told. */
  readonly progress?: boolean;
}
