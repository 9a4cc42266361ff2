// The JSON that describes splits of partitions. The node, the `cairn` command and the console share these types.

export const MAX_PARTITIONS = 256;

/**
 * - `waiting`: the split cannot begin yet, and `problem` says why.
 * - `copying`: each node copies its replicas in the background.
 * - `switching`: requests wait while the nodes change to the new partitions.
 */
export const SPLIT_STAGES = ['waiting', 'copying', 'switching'] as const;
export type SplitStage = (typeof SPLIT_STAGES)[number];

/** A split that has not ended. */
export interface SplitJson {
  /** The number of partitions after the split. */
  readonly partitions: number;
  readonly stage: SplitStage;
  readonly isAutomatic: boolean;
  readonly requestedAt: string;
  /** Why the split is waiting, or why its last attempt to switch was aborted. */
  readonly problem?: string;
}

/** An automatic split that will begin unless its reason goes away. */
export interface PlannedSplitJson {
  readonly partitions: number;
  readonly reason: 'nodes' | 'size';
  readonly beginsAt: string;
  /** Says when and why the split will begin, and how to start or prevent it. */
  readonly message: string;
}

/** The free disk space that a node needs for the next split, and the free space that it has. */
export interface SplitSpace {
  readonly neededBytes: number;
  readonly freeBytes: number;
}

export interface SplitStatus {
  /** The current number of partitions. */
  readonly partitions: number;
  /** Whether the cluster splits by itself as it grows. */
  readonly automatic: boolean;
  /** Null while no split is in progress. */
  readonly split: SplitJson | null;
  readonly planned?: PlannedSplitJson;
}

/** A `SplitStatus` with what each node reports. */
export interface SplitProgress extends SplitStatus {
  readonly nodes: readonly NodeSplitProgress[];
}

export interface CopyProgress {
  readonly copiedBytes: number;
  readonly totalBytes: number;
}

export interface NodeSplitProgress extends CopyProgress {
  readonly id: string;
  /** `catching_up`: the tables are copied, and the node applies the writes that came meanwhile. */
  readonly state: 'idle' | 'copying' | 'catching_up' | 'ready' | 'not_reached';
  /** The node was started with `--partitions`, which prevents automatic splits. */
  readonly hasFixedCount: boolean;
  /** Why the node cannot take part in a split now. */
  readonly problem?: string;
}
