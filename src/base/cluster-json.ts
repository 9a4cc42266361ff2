// The JSON of the routes that describe a cluster. The node, the `cairn` command and the console share these types.

import type { ClockSteps } from './clock-steps.ts';
import type { EncryptionStatus } from './encryption-status.ts';
import type { IntegrityJson } from './integrity-json.ts';
import type { Slowness } from './slowness.ts';
import type { SplitSpace, SplitStatus } from './split-json.ts';

/** What GET /api/v1/cluster answers: the cluster as one node knows it. */
export interface ClusterStatus {
  /** The node that answers. */
  readonly nodeId: string;
  readonly clusterId: string;
  /**
   * What nodes may write and send (base/versions.ts). A node that can only run version 5 omits it.
   */
  readonly clusterVersion?: number;
  readonly revision: number;
  /** The node that answers comes first. Only its entry has the fields from `version` on. */
  readonly nodes: readonly NodeEntry[];
  readonly partitions: readonly PartitionEntry[];
  /** The members of the cluster; null while it has no cluster map. */
  readonly members: MembersStatus | null;
  /** Absent while no node has a zone. Its round trips are those from the node that answers. */
  readonly zones?: ZoneStatus;
  readonly splits?: SplitStatus;
  /** This cluster was promoted, and has no backup although its old source had one. */
  readonly lacksBackup?: true;
}

export interface NodeEntry {
  readonly id: string;
  readonly zone?: string;
  readonly state: 'serving' | 'not_ready' | 'connected' | 'not_reached';
  readonly partitionsLed: number;
  readonly roundTripMs?: number;
  /** Present only while the node is not reached, and if the responding node has reached it before. */
  readonly lastSeenAt?: string;
  /** The highest cluster version that the node can run. Absent while it is not reached. */
  readonly highestVersion?: number;
  /** Absent if the node has not told its state. */
  readonly encryption?: EncryptionStatus;
  /** Absent while the node is healthy. */
  readonly slow?: Slowness;
  /** The nodes to which this node's link is broken, or was within the last 30 s. Absent if there are none. */
  readonly brokenLinks?: readonly string[];
  readonly version?: string;
  readonly integrity?: IntegrityJson;
  /** How far the revisions are ahead of the wall clock. Absent if the clock never stepped. */
  readonly clockOffsetMs?: number;
  readonly clockSteps?: ClockSteps;
  readonly startedAt?: string;
  /** The node was started with `--partitions`, which prevents automatic splits. */
  readonly hasFixedCount?: boolean;
  /** Present while splits are automatic, and the cluster has too few partitions for more nodes. */
  readonly splitSpace?: SplitSpace;
  /** The earliest expiry among the tokens that are in use on this node and expire soon. */
  readonly tokenExpiresAt?: string;
  readonly httpLibrary?: string;
  readonly dataDir?: string;
  readonly advertiseHost?: string | undefined;
  readonly sizeBytes?: number;
  readonly storage?: StorageSizes & { readonly tableBytes: number };
}

export interface StorageSizes {
  readonly memtableBytes: number;
  readonly frozenMemtables: number;
  readonly levels: readonly { readonly files: number; readonly bytes: number }[];
  readonly logBytes: number;
  readonly blockCacheBytes: number;
}

export interface PartitionEntry {
  readonly partition: number;
  /** Null: the node that answers knows no leader. */
  readonly leader: string | null;
  readonly replicas: readonly string[];
  /** The replicas that vote. It is empty while the members change. */
  readonly voters: readonly string[];
  /** This member and the next ones describe the replica on the responding node. The role is `none` without one. */
  readonly role: string;
  readonly term: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  /** Committed entries that the replica has not applied. */
  readonly lag: number;
  readonly elections: { readonly stood: number; readonly won: number };
  /**
   * Only a leader has this. `lag` counts entries of its log that are not on the follower's disk.
   */
  readonly followers?: readonly { readonly id: string; readonly state: string; readonly lag: number }[];
}

/** A node of the cluster map, as users see it. */
export interface MemberEntry {
  readonly id: string;
  readonly state: 'active' | 'draining' | 'leaving' | 'lost';
  readonly weight: number;
  /** The address at which the other nodes reach it. */
  readonly address: string;
  readonly zone?: string;
}

/** `members` in the answer to `GET /api/v1/cluster`. */
export interface MembersStatus {
  /** The epoch of the cluster map. */
  readonly epoch: number;
  /** The partitions that have to move and have not started. */
  readonly waiting: number;
  readonly moving: number;
  readonly nodes: readonly (MemberEntry & NodeMoves)[];
  readonly redundancy?: Redundancy;
}

export interface Redundancy {
  readonly replicationFactor: number;
  /** The copies of the partition that has the fewest. */
  readonly copies: number;
  /** Present while an operator accepts fewer copies than the replication factor. */
  readonly acceptedCopies?: number;
  /** How far `copies` is below `acceptedCopies`, or else the replication factor. 0 if there never was a second node. */
  readonly missingCopies: number;
}

/** The numbers of replicas that still have to move to a node, and away from it. */
export interface NodeMoves {
  readonly toCome: number;
  readonly toGo: number;
}

/** The responses of all nodes to one request. */
export interface NodeAnswers<Answer> {
  /** The node that the client has called comes first. */
  readonly items: readonly Answer[];
  /** Nodes that did not answer. */
  readonly unreachable: readonly { readonly id: string; readonly reason: string }[];
}

/** What `GET /api/v1/cluster/nodes` answers: the cluster as each of its nodes knows it. */
export interface NodeStatuses extends NodeAnswers<ClusterStatus> {
  /** The zones as the first node knows them, with the round trips from all nodes. */
  readonly zones?: ZoneStatus;
  /** Absent while no node that answers needs a key. */
  readonly encryption?: EncryptionProgress;
}

export interface EncryptionProgress {
  /**
   * `unknown`: a node is silent. `rewriting`: a node has files in plain or
   * under an earlier key. `partial`: some nodes encrypt, and others do not.
   */
  readonly state: 'unknown' | 'rewriting' | 'partial' | 'encrypted' | 'plain';
  readonly isFinished: boolean;
  readonly message: string;
}

/** `zones` in the answer to `GET /api/v1/cluster`. */
export interface ZoneStatus extends ZoneFacts {
  /** Says which zones may fail. */
  readonly summary: string;
  readonly warnings: readonly ZoneWarning[];
}

export interface ZoneFacts {
  /** Placement follows the zones only in the state `active`. */
  readonly state: 'active' | 'incomplete';
  readonly leaderZone: string | null;
  readonly nodesWithoutZone: readonly string[];
  /** Sorted by name. */
  readonly items: readonly ZoneEntry[];
  /** The groups that have no majority already. */
  readonly stopped: Loss;
  /** Groups whose voters the answering node does not know. No zone may fail while there are any. */
  readonly unknownGroups: number;
  readonly roundTrips: readonly ZoneRoundTrip[];
}

export interface ZoneEntry {
  readonly name: string;
  readonly nodes: readonly string[];
  /** Its nodes that the answering node does not reach. */
  readonly down: readonly string[];
  /** The sum of the weights of its nodes, without those that drain or leave. */
  readonly weight: number;
  readonly partitionsLed: number;
  /** Every group keeps a majority without this zone and without the nodes that are down. */
  readonly mayFail: boolean;
  /** The groups that would lose their majority without this zone. */
  readonly stops: Loss;
}

/** The groups that have no majority without some nodes. Groups with unknown voters are left out. */
export interface Loss {
  readonly partitions: number;
  readonly meta: boolean;
}

/** A round trip from a node of one zone to a node of another, or of the same zone. */
export interface ZoneRoundTrip {
  readonly from: string;
  readonly to: string;
  readonly ms: number;
}

export const ZONE_WARNING_CODES = [
  'nodes_without_zone',
  'zone_down',
  'must_not_fail',
  'few_zones',
  'unequal_zones',
  'slow_round_trip',
] as const;

export interface ZoneWarning {
  readonly code: (typeof ZONE_WARNING_CODES)[number];
  /** The cause and the remedy. */
  readonly message: string;
}

/**
 * Ten seconds of a node, as `GET /api/v1/history` shows them. Null: there was nothing to measure.
 */
export interface HistorySample<Value = number> {
  /** The end of the ten seconds. */
  readonly at: string;
  /** Requests per second. */
  readonly requests: { readonly reads: Value; readonly writes: Value };
  readonly latencyMs: {
    readonly readP50: number | null;
    readonly readP99: number | null;
    readonly writeP50: number | null;
    readonly writeP99: number | null;
  };
  /** Requests per second that the node could not carry out. */
  readonly errors: Value;
  readonly logBytes: Value;
  readonly tableBytes: Value;
  readonly freeBytes: number | null;
  readonly memoryBytes: Value;
  readonly loopDelayP99Ms: number | null;
  /** Bytes per second that compactions have written. */
  readonly compactedBytes: Value;
}
