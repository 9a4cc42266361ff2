import type { ClusterStatus } from '../../../../base/cluster-json.js';
import type { Settings } from '../../../../replication/cluster/settings.js';
import type { MetricsHistory, NodeHistory } from '../../../observability/metrics-history.js';
import type { RecentSlowRequests } from '../../../observability/recent-slow-requests.js';
import type { Service } from '../../../../database/service/service.js';
import type { Members } from '../../management/members.js';
import type { Schema } from '../openapi-parts.js';
import type { DataCalls } from '../operation.js';
import type { AccessCalls } from './access-changes.js';
import type { BackupCalls } from './backup.js';
import type { ConsoleFile } from './console.js';
import type { FeedCalls } from './feeds.js';
import type { MirrorCalls } from './mirror-status.js';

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
  /** Asks another node for its status. */
  readonly askStatus: (nodeId: string, timeoutMs: number) => Promise<ClusterStatus>;
  /** Asks another node for its last hour. */
  readonly askHistory: (nodeId: string, timeoutMs: number) => Promise<NodeHistory>;
  /** Raises the cluster version as far as all nodes can run it, and resolves with that version. */
  readonly upgrade: () => Promise<number>;
  /** Merges all tables; resolves when that is done. */
  readonly compact: () => Promise<unknown>;
  readonly history: Pick<MetricsHistory, 'samples'>;
  readonly recentSlowRequests: Pick<RecentSlowRequests, 'items' | 'thresholdMs'>;
  /** Default: the node has no console. */
  readonly consoleFiles?: readonly ConsoleFile[];
  readonly openapi: Schema;
}
