// Clients reach a node by HTTP or by the binary protocol, and nodes forward requests to each other.
// All of them need the same semantics, and none should know about Raft groups or the LSM tree.
//
// `Service` is the one interface between the protocols and the store: linearizable point reads,
// MVCC snapshot reads at a read timestamp, commands and watches. Its implementations are stacked:
// `GuardedService` (access/) checks the user's rights, `RoutedService` finds the node that can
// serve a call, and `NodeService` serves it from this node's replicas.

import type { ClockSteps } from '../../base/clock-steps.ts';
import type { StorageSizes } from '../../base/cluster-json.ts';
import type { EncryptionStatus } from '../../base/encryption-status.ts';
import type { CairnError } from '../../base/errors.ts';
import type { Slowness } from '../../base/slowness.ts';
import type { Revision } from '../../base/times.ts';
import type { StoredVersion, VersionView } from '../../encoding/codec/versions.ts';
import type { Command, Done } from '../commands/command.ts';
import type { Key } from '../commands/key.ts';
import type { AnyRequest } from '../../encoding/json/query/request.ts';
import type { QueryOptions } from '../queries/query-options.ts';
import type {
  MultiGetResult,
  ReadOptions,
  Scan,
  ScanOptions,
  TriedGet,
  TryOptions,
  VersionsOptions,
  VersionsPage,
} from '../reads/scan.ts';
import type { Watch } from '../watch/watch.ts';
import type { WatchOptions } from '../watch/watches.ts';
import type { IntegrityJson } from '../../base/integrity-json.ts';
import type { RecentRefusals } from './routing/recent-refusals.ts';
import type { Repeat } from '../writes/discarded-writes.ts';

/**
 * All that the protocols offer. HTTP and TCP adapters decode requests, call the service and encode
 * its answers.
 *
 * Keys and values are views that the service reads only during the call, so adapters may pass
 * scratch memory. Adapters have checked that keys have 1 to 4,096 bytes and that JSON is valid.
 */
export interface Service {
  readonly nodeId: string;
  /** Callers pass this to `hashKey`. */
  readonly partitionCount: number;

  /**
   * Point read that never waits. `nowMs`, a monotonic time of this loop turn, saves a reading of the clock.
   * - 'found' leaves the version in `found`, until the caller returns to the event loop or calls the service again.
   * - A pending confirmation means: wait until it has ended, and then try again with its `options`.
   * - A disk read means: begin it at once, and try again with its `options` in its callback. Or treat it as 'blocked'.
   * - 'blocked' means: call `get` with the same options.
   */
  tryGet(key: Uint8Array, start: number, length: number, options?: TryOptions, nowMs?: number): TriedGet;
  /** An upper bound of the staleness of the last result of `tryGet`. */
  readonly stalenessMs?: number;
  readonly found: VersionView;
  /** The partition of the key that `tryGet` looked up last, even if it was not found. */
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
  /** Lets an adapter reject a transaction for a full queue before it decodes the transaction. */
  readonly recentRefusals?: Pick<RecentRefusals, 'isEmpty' | 'predict'> | undefined;
  /** Reads all keys at one read timestamp. An absent key gives null. The keys must not change until the result. */
  multiGet(keys: readonly Uint8Array[], options: ReadOptions): Promise<MultiGetResult>;

  /**
   * Starts a scan over all partitions at one read timestamp. The caller must `close` it. Rejects
   * with a CairnError.
   */
  openScan(options: ScanOptions): Promise<Scan>;

  /**
   * Answers a page of a query, an aggregate, or the plan of either, at one read timestamp. Resolves
   * with the JSON of the answer. Rejects with a CairnError.
   */
  query(request: AnyRequest, options: QueryOptions): Promise<Uint8Array>;

  /**
   * Follows changes. The caller must `close` the watch. Rejects with `invalid_request` if `since`
   * is in the future, with `overloaded` or `unavailable`.
   */
  openWatch(options: WatchOptions): Promise<Watch>;

  /** `checks` names each check and what it found. */
  readiness(): Readiness;
  status(): NodeStatus;
}

/** Serves a node's own groups. */
export interface LocalService extends Omit<Service, 'write' | 'query' | 'openWatch'> {
  /**
   * Executes a command in its primary partition. Returns null if it was taken, and `done` is called
   * later. Otherwise it returns the reason: nothing was executed, and `done` is not called.
   */
  write(partition: number, command: Command, done: Done): CairnError | null;
  /**
   * Takes a command only if it becomes an entry in this step. 'later' means that it has to wait,
   * for example for the disk, or changes nothing. Then nothing has happened, and `write` can take
   * it. If a new leader discards the entry, `repeat` gets the command with valid bytes.
   */
  writeNow(partition: number, command: Command, done: Done, repeat?: Repeat): CairnError | 'later' | null;
}

export interface Readiness {
  /** Whether the node can serve the requests that reach it. */
  readonly ready: boolean;
  /** Why a port refuses new connections of clients. It concerns only load balancers, so `ready` ignores it. */
  readonly connectionProblem?: string | null;
  /** The local replicas that hear no leader, or are far behind. A node with such replicas forwards their requests. */
  readonly laggingReplicas?: number;
  readonly checks: readonly { readonly name: string; readonly ok: boolean; readonly detail: string }[];
}

export interface NodeStatus {
  readonly nodeId: string;
  readonly version: string;
  readonly startedAtMs: number;
  readonly httpLibrary: string;
  readonly integrity?: IntegrityJson;
  /** Absent if the wall clock never stepped. */
  readonly clockSteps?: ClockSteps;
  readonly dataDir: string;
  /** The host that others reach the node by, when there is one. */
  readonly advertiseHost?: string;
  readonly clusterId: string;
  /** The version that the cluster runs, and the highest that this node can (base/versions.ts). */
  readonly clusterVersion?: number;
  readonly highestVersion?: number;
  readonly revision: Revision;
  readonly partitions: readonly {
    readonly partition: number;
    /** The leader's node, or '' when none is known. */
    readonly leader: string;
    /** The nodes that have a replica. */
    readonly replicas: readonly string[];
    /** The replicas that vote. Empty during a configuration change. */
    readonly voters: readonly string[];
    /** The role of this node's replica. `none`: it has none, and the fields behind `term` are 0. */
    readonly role: string;
    readonly term: number;
    readonly commitIndex: number;
    readonly appliedIndex: number;
    /** Elections that this replica stood in, and won, since the node started. */
    readonly electionsStood: number;
    readonly electionsWon: number;
    /** How far the disks of the followers are behind the leader's log. Only the leader knows. */
    readonly followers: readonly { readonly nodeId: string; readonly state: string; readonly lagEntries: number }[];
  }[];
  /** Absent while this node is healthy. */
  readonly slow?: Slowness;
  /** The nodes to which this node has a broken link. Absent if there are none. */
  readonly brokenLinks?: readonly string[];
  /** The other nodes of the cluster. */
  readonly peers: readonly {
    readonly nodeId: string;
    readonly isUp: boolean;
    /** Present only after the connection to the node was lost. */
    readonly lastSeenAtMs?: number;
    /** What the node reported last. Absent if it was healthy. */
    readonly slow?: Slowness;
    readonly brokenLinks?: readonly string[];
    /** This is absent while the node is not connected. */
    readonly highestVersion?: number;
    /** Present only for a node that is known to have no keys. Any other node has to be asked. */
    readonly encryption?: EncryptionStatus;
    /** This is null until it was measured. */
    readonly roundTripMs: number | null;
  }[];
  readonly storage: StorageSizes;
  readonly encryption?: EncryptionStatus;
}
