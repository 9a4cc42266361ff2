// What the management port answers (docs/reference/http-api.md).
import type { EncryptionProgress, ZoneStatus } from '../../base/cluster-json.js';
import type { EncryptionStatus } from '../../base/encryption-status.js';

/** The response of `GET /api/v1/cluster`: the cluster as one of its nodes knows it. */
export interface NodeView {
  readonly nodeId: string;
  readonly clusterId: string;
  readonly revision: number;
  /** Nodes of release 21ecdda report neither this nor `highestVersion`. */
  readonly clusterVersion?: number;
  readonly nodes: readonly {
    readonly id: string;
    readonly state: string;
    readonly roundTripMs?: number;
    readonly version?: string;
    readonly highestVersion?: number;
    readonly encryption?: EncryptionStatus;
    readonly startedAt?: string;
    readonly sizeBytes?: number;
    readonly advertiseHost?: string;
  }[];
  readonly partitions: readonly {
    readonly partition: number;
    readonly leader: string | null;
    readonly replicas: readonly string[];
    readonly role: string;
    readonly term: number;
    readonly followers?: readonly { readonly id: string; readonly state: string; readonly lag: number }[];
  }[];
  readonly members: {
    readonly waiting: number;
    readonly moving: number;
    readonly nodes: readonly Member[];
  } | null;
}

export interface Member {
  readonly id: string;
  readonly state: 'active' | 'draining' | 'leaving';
  readonly weight: number;
  readonly address: string;
  readonly toCome: number;
  readonly toGo: number;
}

export interface NodeViews {
  /** Absent while no node has a zone. */
  readonly zones?: ZoneStatus;
  /** Absent while no node needs a key. */
  readonly encryption?: EncryptionProgress;
  /** The node that was asked comes first. */
  readonly items: readonly NodeView[];
  readonly unreachable: readonly { readonly id: string; readonly reason: string }[];
}

type Measured = number | null;

export interface Sample {
  readonly at: string;
  readonly requests: { readonly reads: Measured; readonly writes: Measured };
  readonly latencyMs: {
    readonly readP50: Measured;
    readonly readP99: Measured;
    readonly writeP50: Measured;
    readonly writeP99: Measured;
  };
  readonly errors: Measured;
  readonly logBytes: Measured;
  readonly tableBytes: Measured;
  readonly freeBytes: Measured;
  readonly memoryBytes: Measured;
  readonly loopDelayP99Ms: Measured;
  readonly compactedBytes: Measured;
}

export interface Histories {
  readonly items: readonly { readonly nodeId: string; readonly samples: readonly Sample[] }[];
  readonly unreachable: NodeViews['unreachable'];
}

export interface SlowRequest {
  readonly at: string;
  readonly protocol: string;
  readonly kind: string;
  readonly durationMs: number;
  readonly status: number | string;
  readonly partition: number | null;
  readonly requestId: string;
}

/** Without a backup only `address` is there. */
export interface BackupStatus {
  readonly address: string | null;
  readonly state?: 'starting' | 'copying' | 'following' | 'trouble';
  readonly restorableUntil?: string | null;
  readonly copiedKeys?: number;
  readonly trouble?: string | null;
}
