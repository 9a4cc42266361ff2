// What a node reports about damage to its tables. The node, the `cairn` command and the console share these types.

export interface IntegrityJson {
  /** The damaged tables that the node still has. */
  readonly damagedTables: readonly DamagedTableJson[];
  readonly damagedReplicas: readonly DamagedReplicaJson[];
  /** Counted since the node started. */
  readonly repairedReplicas: number;
  /** When the scrub or a verification last finished reading all tables. Null: never. */
  readonly verifiedAt: string | null;
  /** The latest verification that was requested since the node started. */
  readonly verification: VerificationJson | null;
}

export interface DamagedTableJson {
  readonly path: string;
  readonly cause: 'corrupt' | 'missing' | 'truncated' | 'unreadable';
  readonly message: string;
}

/** The manifest, or another small file that a start needs. */
export interface DamagedFileJson {
  /** Names the file. */
  readonly message: string;
  readonly isRewritten: boolean;
}

export interface DamagedReplicaJson {
  /** Null for the meta group. */
  readonly partition: number | null;
  /** `waiting`: the repair has failed, and is retried. */
  readonly state: 'repairing' | 'waiting';
  /** True if the group has no other member, so that waiting cannot help. */
  readonly isOnlyReplica: boolean;
}

export interface VerificationJson {
  readonly state: 'running' | 'finished';
  readonly startedAt: string;
  readonly totalTables: number;
  readonly totalBytes: number;
  readonly checkedTables: number;
  readonly checkedBytes: number;
  /** Includes tables that have been repaired since. */
  readonly damagedTables: readonly DamagedTableJson[];
  readonly damagedFiles?: readonly DamagedFileJson[];
  /** The first error other than damage that kept a file from being checked. */
  readonly error: string | null;
}
