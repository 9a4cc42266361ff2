import type { AccessConfig } from '../../database/access/access.ts';
import type { IndexTuning } from '../../database/indexes/indexes.ts';
import type { StepLimits } from '../../database/queries/step-server.ts';
import type { ReplicaReadsOptions } from '../../database/reads/replica-reads/replica-reads.ts';
import type { ScanPoolLimits } from '../../database/reads/pool/scan-pool.ts';
import type { RoutedServiceOptions } from '../../database/service/routing/routed-service.ts';
import type { NodeStatus } from '../../database/service/service.ts';
import type { RequestHold } from '../../database/splits/participant.ts';
import type { SplitTuning } from '../../database/splits/tuning.ts';
import type { WatchesOptions } from '../../database/watch/watches.ts';
import type { MemoryBudget } from '../../ports/memory-budget.ts';
import type { Network } from '../../ports/network.ts';
import type { QueuePool } from '../../ports/queue-pool.ts';
import type { RaftTransport } from '../../replication/groups/host/raft-transport.ts';
import type { PeerLimits } from '../../replication/peers/limits.ts';
import type { BackupsOptions } from '../../streams/backup/backups.ts';
import type { BackupTuning } from '../../streams/backup/write/tuning.ts';
import type { FeedsOptions } from '../../streams/feeds/context.ts';
import type { FeedTuning } from '../../streams/feeds/tuning.ts';
import type { MirrorFrom } from '../../streams/mirror/link.ts';
import type { BootstrapOptions } from './claim-identity.ts';
import type { LocalNode, LocalNodeOptions } from './local-node.ts';
import type { RequestSeries } from '../observability/request-metrics.ts';

export interface NodeOptions
  extends
    BootstrapOptions,
    Omit<
      LocalNodeOptions,
      'identity' | 'keys' | 'transport' | 'roundTrips' | 'links' | 'directory' | 'missingMembers'
    > {
  readonly network: Network;
  /** The address on which this node listens for peers. Port 0 picks a free port. */
  readonly host: string;
  readonly peerPort: number;
  /** The host name by which peers reach this node. '' means `host`. */
  readonly advertiseHost: string;
  /** All nodes that the cluster should have, including this node. Replaces `cluster` and `join`. */
  readonly discover?: BootstrapOptions['cluster'];
  /** Makes a start fail that still waits for the nodes of `discover` or `join`. */
  readonly stopSignal?: AbortSignal | undefined;
  /** Returns the port of the binary protocol, or 0 until that port is open. */
  readonly clientPort: () => number;
  /** Returns the requests that the ports have served. If it is absent, every write counts as the write of a user. */
  readonly servedRequests?: () => readonly RequestSeries[];
  readonly maxValueBytes: number;
  /** The memory for the requests and responses of all ports. */
  readonly memoryBudgetBytes?: number;
  /** A budget that outlives the node, as the ports do. Default: the node has its own, of `memoryBudgetBytes`. */
  readonly memory?: MemoryBudget;
  /** The pool outlives the node too. Default: only each queue's own limit applies. */
  readonly queuePool?: QueuePool;
  readonly deadAfterMs?: number;
  /** The executor's threads for scans. Default: 1. */
  readonly workers?: number;
  readonly access?: AccessConfig;
  /** For `NodeStatus`. */
  readonly about: () => Pick<NodeStatus, 'version' | 'startedAtMs' | 'httpLibrary'>;
  /** Called when the groups are open, before the node connects to others. */
  readonly onOpened?: (node: LocalNode) => Promise<void> | void;
  /** Opens backup targets. If it is absent, this node runs no backup. */
  readonly backups?: Pick<BackupsOptions, 'openTarget' | 'compressor'>;
  /** Opens the sinks of feeds. If it is absent, this node has no feeds. */
  readonly feeds?: Pick<FeedsOptions, 'sinks'>;
  /** Where the cluster finds its source while it is a mirror. */
  readonly mirrorFrom?: MirrorFrom | undefined;
  /** See shutdown.ts. If it is absent, this node does not wait for the clients of any node that leaves. */
  readonly prepareRemoval?: (epoch: number) => boolean;
  /** The node was removed from its cluster and must be stopped. */
  readonly onRemoved: () => void;
  /** Makes new client requests wait at the ports. `drained` resolves when the requests in progress are answered. */
  readonly holdRequests?: () => RequestHold;
  /** A split is about to attempt its switch, so `onReopen` will probably follow. */
  readonly onReopenSoon?: () => void;
  /** The node must be closed and opened again, and will then have another partition count. */
  readonly onReopen: () => void;
  /**
   * The process has stored its start before this reopening. A reopening must end no timeline, because connections
   * outlive it, and a mirror goes on reading with its token (rule readers-notice-a-rewind).
   */
  readonly isStartStored?: boolean;
  /** True while requests are held. Nodes then close their connections to each other on purpose. */
  readonly isHolding?: () => boolean;
  /** Returns why the ports refuse new connections, or null. */
  readonly connectionProblem?: () => string | null;
  /** Returns false if `dataDir` is no longer the directory that the process has locked. */
  readonly isDirectoryInPlace?: () => Promise<boolean>;
  /** Sizes that users have no option for; the simulator makes them tiny. */
  readonly tuning?: LocalNodeOptions['tuning'] & {
    readonly peers?: Partial<PeerLimits>;
    readonly routed?: Pick<RoutedServiceOptions, 'maxCalls' | 'maxBytes'>;
    readonly replicaReads?: Pick<ReplicaReadsOptions, 'pageBytes'>;
    readonly pool?: Partial<ScanPoolLimits>;
    readonly queries?: Partial<StepLimits>;
    readonly planner?: { readonly minRowsOfPartition: number };
    readonly minCleanedTtlMs?: number;
    readonly watches?: Pick<WatchesOptions, 'indexBytes'>;
    readonly indexes?: IndexTuning;
    readonly backups?: Partial<BackupTuning>;
    readonly feeds?: Partial<FeedTuning>;
    readonly splits?: Partial<SplitTuning>;
    readonly scrubPassMs?: number;
    /** How long a new single node listens for former peers. */
    readonly formerPeersMs?: number;
    /** While this returns true, revisions count as times even after a step of the wall clock. */
    readonly ignoresClockSteps?: () => boolean;
    readonly mirror?: { readonly pageBytes: number };
    /** Wraps the transport of the groups. The simulator loses single messages there. */
    readonly carry?: (transport: RaftTransport) => RaftTransport;
  };
}
