/** The resources whose latencies the nodes compare. */
export const RESOURCES = ['cpu', 'log', 'tables', 'network'] as const;
export type Resource = (typeof RESOURCES)[number];

/** In milliseconds. */
export type Latencies = Readonly<Record<Resource, number>>;

export const SLOW_CAUSES: readonly SlowCause[] = [...RESOURCES, 'disk_full'];
export type SlowCause = Resource | 'disk_full';

/** Why a node should lead no group and run no job. */
export interface Slowness {
  readonly cause: SlowCause;
  /** The fault is over, but the node has not been healthy for long enough. */
  readonly isRecovering: boolean;
}

/** What a node knows of its own links. Empty lists are absent. */
export interface LinkReport {
  /** The peers that the node does not reach. They may be down. */
  readonly unreached?: readonly string[];
  /** The peers that the node has recently missed for seconds while other nodes reached them. */
  readonly brokenLinks?: readonly string[];
  /** The nodes that a peer reports as unreached, and that are missing from this node's cluster map. */
  readonly unknown?: readonly string[];
}

/** What a node tells its peers with each ping. */
export interface HealthReport extends LinkReport {
  /** The highest latencies of the last seconds. */
  readonly peaks: Latencies;
  readonly slowness: Slowness | null;
  /** The node is shutting down, and accepts no transfer of leadership. */
  readonly isStopping?: true;
  /** At most the reserve of the disk is left. Unlike `slowness`, this ends as soon as there is space. */
  readonly isDiskFull?: true;
}
