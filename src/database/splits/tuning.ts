/** Times and sizes that users have no option for. The simulator and tests make them smaller. */
export interface SplitTuning {
  /** How often the leader of the meta group looks at a split. */
  readonly pollMs: number;
  /** How long a node waits for the requests that are in progress when it begins to hold new requests. */
  readonly drainMs: number;
  /** An attempt that has not committed this long after its beginning is aborted. */
  readonly attemptMs: number;
  /** After a node has been silent or unable to copy for this long, the copies are dropped, so that replicas can move. */
  readonly problemMs: number;
  /** The active nodes must stay the same for this long before an automatic split, because more nodes may be joining. */
  readonly stableMs: number;
  /** The wait if the reason may pass: a single further node may be a replacement, and data may be deleted again. */
  readonly lastingMs: number;
  /** How often a node samples its large partitions. */
  readonly sampleMs: number;
  /** The count doubles if most partitions are larger. A move of this size takes between two and three minutes. */
  readonly maxPartitionBytes: number;
}

export const DEFAULT_SPLIT_TUNING: SplitTuning = {
  pollMs: 250,
  drainMs: 1000,
  attemptMs: 3000,
  problemMs: 10_000,
  stableMs: 15_000,
  lastingMs: 3_600_000,
  sampleMs: 60_000,
  maxPartitionBytes: 8 * 2 ** 30,
};
