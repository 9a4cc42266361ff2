import type { ClusterStatus } from '../../../../base/cluster-json.ts';
import type { MirrorStatusJson } from '../../../../base/mirror-json.ts';
import type { PromotionJson } from '../../../../base/promotion-json.ts';
import type { Access } from '../../../../database/access/access.ts';
import type { DescribedChange } from '../../../../database/access/described-change.ts';
import type { Logins } from '../../../../database/access/logins.ts';
import type { EtcdKeyspace } from '../../../../database/etcd/keyspace.ts';
import type { LeaseBrowser } from '../../../../database/etcd/leases/lease-browser.ts';
import type { Splits } from '../../../../database/splits/splits.ts';
import type { ConsoleFile } from '../../../../ports/http.ts';
import type { Settings } from '../../../../replication/cluster/settings.ts';
import type { Backups } from '../../../../streams/backup/backups.ts';
import type { Feeds } from '../../../../streams/feeds/feeds.ts';
import type { AuditedFields } from '../../../observability/audit-log.ts';
import type { MetricsHistory, NodeHistory } from '../../../observability/metrics-history.ts';
import type { Service } from '../../../../database/service/service.ts';
import type { DiskUsageJson, SlowRequestJson } from '../../../../base/diagnosis-json.ts';
import type { NodeLoad } from '../../../observability/load-profiler.ts';
import type { RecentSlowRequests } from '../../../observability/slow-requests.ts';
import type { Members } from '../../management/members.ts';
import type { DataCalls } from '../data-calls.ts';
import type { IntegrityJson } from '../../../../base/integrity-json.ts';

/** The parts of a node that the management operations use. */
export interface ManagementCalls extends DataCalls {
  /** The service without a user's limits, for the state of the node. */
  readonly service: Pick<Service, 'nodeId' | 'status' | 'readiness'>;
  readonly members: Members;
  readonly settings: Pick<Settings, 'restore'>;
  readonly accessCalls: AccessCalls;
  /** Null if the node was opened without backups. */
  readonly backups: BackupCalls | null;
  /** Null if the node was opened without feeds. */
  readonly feeds: FeedCalls | null;
  readonly mirror: MirrorCalls;
  readonly etcdKeyspace: EtcdCalls;
  readonly etcdLeases: Pick<LeaseBrowser, 'page' | 'keys'>;
  /** Takes the `Host` header of a request. Resolves with no URL if this node has no etcd port. */
  readonly etcdEndpoints: (authority: string) => Promise<string[]>;
  /** Asks another node for its status. */
  readonly askStatus: (nodeId: string, timeoutMs: number) => Promise<ClusterStatus>;
  /** Asks another node for its last hour. */
  readonly askHistory: (nodeId: string, timeoutMs: number) => Promise<NodeHistory>;
  /** Raises the cluster version as far as all nodes can run it, and resolves with that version. */
  readonly upgrade: () => Promise<number>;
  readonly splits: Pick<Splits, 'status' | 'hasFixedCount' | 'space' | 'request'>;
  /** Merges all tables and erases the write-ahead log. Resolves to whether the erasure succeeded. */
  readonly compact: () => Promise<boolean>;
  readonly integrity: { ofNode(nodeId: string, request: { readonly start: boolean }): Promise<IntegrityJson> };
  readonly history: Pick<MetricsHistory, 'samples'>;
  readonly recentSlowRequests: Pick<RecentSlowRequests, 'items' | 'thresholdMs'>;
  readonly diagnosis: DiagnosisCalls;
  /** Default: the node has no console. */
  readonly consoleFiles?: readonly ConsoleFile[];
}

export interface LoadRequest {
  readonly durationMs: number;
  readonly limit: number;
}

type NodeCall<Request, Response> = (nodeId: string, timeoutMs: number, request: Request) => Promise<Response>;

/** Asks any node of the cluster, including this one. */
export interface DiagnosisCalls {
  readonly load: NodeCall<LoadRequest, NodeLoad>;
  readonly slowRequests: NodeCall<null, { readonly nodeId: string; readonly items: readonly SlowRequestJson[] }>;
  readonly diskUsage: NodeCall<null, DiskUsageJson>;
  /** A rough number of keys in the cluster, from this node's replicas and without I/O. */
  estimateKeys(prefix: string): number;
}

export interface AccessCalls {
  readonly access: Pick<Access, 'known' | 'change' | 'update' | 'latest' | 'newKey' | 'randomText' | 'refuseOnMirror'>;
  readonly logins: Pick<Logins, 'check' | 'hash' | 'hasPassword' | 'knows' | 'login'>;
  readonly directoryToken: DirectoryToken;
  /** Keeps a record of each change. */
  readonly onChanged: (change: RecordedChange) => void;
}

/** The secret in the data directory of this node. Whoever can read it owns the node. */
export interface DirectoryToken {
  /** A `first` token creates the first administrator. A `reset` token resets the password of an administrator. */
  kindOf(token: string): 'first' | 'reset' | null;
  used(): void;
}

export type CallerFields = Pick<AuditedFields, 'user' | 'address' | 'requestId'>;

/** An audit record of a change, without secrets. With the outcome 'unknown', the change may have been stored. */
export type RecordedChange = DescribedChange & CallerFields & { readonly outcome: 'ok' | 'unknown' };

export type BackupCalls = Pick<Backups, 'set' | 'status'>;

export type FeedCalls = Pick<
  Feeds,
  'allowed' | 'list' | 'get' | 'put' | 'pause' | 'pauseOfDeletedUser' | 'resume' | 'skip' | 'delete'
>;

export interface EtcdCalls extends Pick<EtcdKeyspace, 'enable' | 'position' | 'leader'> {
  readonly group: { readonly partition: number };
}

export interface MirrorCalls {
  readonly lacksBackup: boolean;
  status(): MirrorStatusJson;
  promote(options: { readonly force: boolean }): Promise<PromotionJson>;
  forgetStandby(name: string): Promise<void>;
  forgetFormerSource(): Promise<void>;
}
