import type { CairnError } from '../base/errors.js';
import type { PartRange } from '../codec/part-protocol.js';
import type { ItemView, PastVersion, StoredVersion, VersionView } from '../codec/versions.js';
import type { Revision } from '../lsm/row-key.js';
import type { Command, Done } from '../commands/command.js';
import type { Key } from '../commands/key.js';
import type { Watch } from '../watch/watch.js';
import type { WatchOptions } from '../watch/watches.js';

/**
 * All that the protocols offer. HTTP and TCP adapters decode requests, call the service and encode
 * its answers.
 *
 * Keys and values are views that the service reads only during the call, so adapters may pass
 * scratch memory. Adapters have checked that keys have 1 to 4,096 bytes and that JSON is valid.
 */
export interface Service {
  readonly nodeId: string;
  /** For `hashKey`. */
  readonly partitionCount: number;

  /**
   * Linearizable point read that never waits. 'found' leaves the version in `found`, valid until
   * the current call stack returns to the event loop or calls the service again; 'blocked' means:
   * use `get`.
   */
  tryGet(key: Uint8Array, start: number, length: number): 'found' | 'absent' | 'blocked';
  readonly found: VersionView;
  /** The partition of the key that `tryGet` looked up last, also if it was not found. */
  readonly triedPartition: number;

  /**
   * Point read that may wait for the disk; null if absent. The key's bytes must not change until
   * then. Rejects with a CairnError.
   */
  get(key: Key, options: ReadOptions): Promise<StoredVersion | null>;

  /**
   * Lists versions of a key, newest first. Linearizable: a write that was answered before is in the
   * list. The key's bytes must not change until then. Rejects with a CairnError.
   */
  versions(key: Key, options: VersionsOptions): Promise<VersionsPage>;

  /** Executes a command; a batch is answered with a result for each operation. */
  write(command: Command, done: Done): void;
  /** Reads all keys at one instant; null where absent. */
  multiGet(keys: readonly Uint8Array[], options: ReadOptions): Promise<MultiGetResult>;

  /**
   * Starts a scan over all partitions at one instant. The caller must `close` it. Rejects with
   * CairnError.
   */
  openScan(options: ScanOptions): Promise<Scan>;

  /**
   * Follows changes. The caller must `close` the watch. Rejects with `invalid_request` if `since` is in
   * the future, with `overloaded` or `unavailable`.
   */
  openWatch(options: WatchOptions): Promise<Watch>;

  /** `checks` names each check and what it found. */
  readiness(): Readiness;
  status(): NodeStatus;
}

/** Serves a node's own groups. */
export interface LocalService extends Omit<Service, 'write' | 'openWatch'> {
  /**
   * Executes a command whose keys are all in `partition`. Null: it was taken, and `done` is called
   * later. Otherwise the reason: nothing was executed, and `done` is not called.
   */
  write(partition: number, command: Command, done: Done): CairnError | null;
  /**
   * As `write`, for a command that becomes an entry in this step. 'later': it has to wait, for example
   * for the disk, or changes nothing. Then nothing has happened, and `write` can take it.
   */
  writeNow(partition: number, command: Command, done: Done): CairnError | 'later' | null;
}

/** The client that waits for the answer. */
export interface Caller {
  /** False once it is gone. A read that still waits for a leader is then dropped. */
  readonly isOpen: boolean;
}

export interface ReadOptions {
  /**
   * The revision to read at, or 0 for the latest. Rejects with `history_gone` (extra `minRevision`)
   * if it is too old, with `invalid_request` if it is in the future.
   */
  readonly at: Revision;
  /** `stale`: any replica may answer, and says by how much it may lag. Linearizable without it. */
  readonly consistency?: 'stale';
  /**
   * For a read of several keys with `at` 0: chooses an instant of all partitions. A later read of any
   * key at its revision sees every write that was answered before this one began.
   */
  readonly everywhere?: boolean;
  readonly caller?: Caller;
  /** As in a command. */
  readonly user?: string;
  /** For a stale read of one key. Called before the answer, with the age that it has at most. */
  readonly onStaleness?: (stalenessMs: number) => void;
}

export interface VersionsOptions {
  /** 0 for the first page, then the revision of the last version of the page before. */
  readonly before: Revision;
  /** The most versions of the page, which may have fewer; 0: no limit of the caller. */
  readonly limit: number;
  readonly caller?: Caller;
  /** As in a command. */
  readonly user?: string;
}

export interface VersionsPage {
  readonly versions: readonly PastVersion[];
  /** False: older versions follow on the next page. */
  readonly done: boolean;
  /** The history begins here: a read at this revision or later shows a version of the list. */
  readonly minRevision: Revision;
}

export interface MultiGetResult {
  readonly revision: Revision;
  readonly versions: readonly (StoredVersion | null)[];
  /** For a stale read: the age that the answer has at most. Missing if it can't lag. */
  readonly stalenessMs?: number;
}

export interface ScanOptions extends PartRange {
  /** As in ReadOptions: 0 pins the scan to now. */
  readonly at: Revision;
  readonly consistency?: 'stale';
  /** As in ReadOptions. */
  readonly everywhere?: boolean;
  /** About how many items the caller will read first. As many are read ahead from other nodes. */
  readonly expectedItems?: number;
}

/** Items in the order of their keys, or in reverse. */
export interface ItemSource {
  /** True when no item is left. */
  readonly done: boolean;
  /**
   * Calls `take` with at most `limit` items and about `maxBytes` of keys and values, but with at
   * least one item unless done.
   */
  read(limit: number, maxBytes: number, take: TakeItem): Promise<void>;
  close(): void;
}

export interface Scan extends ItemSource {
  /** The instant that the scan sees. */
  readonly revision: Revision;
  /** As in MultiGetResult. */
  readonly stalenessMs?: number;
}

/** The views are valid until it returns. */
export type TakeItem = (item: ItemView) => void;

export interface Readiness {
  readonly ready: boolean;
  readonly checks: readonly { readonly name: string; readonly ok: boolean; readonly detail: string }[];
}

export interface NodeStatus {
  readonly nodeId: string;
  readonly version: string;
  readonly startedAtMs: number;
  readonly httpLibrary: string;
  readonly dataDir: string;
  /** The host that others reach the node by, when there is one. */
  readonly advertiseHost?: string;
  readonly clusterId: string;
  /** As in base/versions.ts: what the cluster runs, and the most that this node can. */
  readonly clusterVersion?: number;
  readonly highestVersion?: number;
  readonly revision: Revision;
  readonly partitions: readonly {
    readonly partition: number;
    /** '' when none is known. */
    readonly leader: string;
    /** The nodes that have a replica. */
    readonly replicas: readonly string[];
    /** Those of them that vote; empty while that changes. */
    readonly voters: readonly string[];
    /** The role of this node's replica. `none`: it has none, and the fields behind `term` are 0. */
    readonly role: string;
    readonly term: number;
    readonly commitIndex: number;
    readonly appliedIndex: number;
    /** Elections that this replica stood in, and won, since the node started. */
    readonly electionsStood: number;
    readonly electionsWon: number;
    /** On the leader: how far the disks of the others are behind its log. Else empty. */
    readonly followers: readonly { readonly nodeId: string; readonly state: string; readonly lagEntries: number }[];
  }[];
  /** The other nodes of the cluster. */
  readonly peers: readonly {
    readonly nodeId: string;
    readonly isUp: boolean;
    /** Absent while it is not connected. */
    readonly highestVersion?: number;
    /** Null until it was measured. */
    readonly roundTripMs: number | null;
  }[];
  readonly storage: {
    readonly memtableBytes: number;
    readonly frozenMemtables: number;
    readonly levels: readonly { readonly files: number; readonly bytes: number }[];
    readonly logBytes: number;
    readonly blockCacheBytes: number;
  };
}
