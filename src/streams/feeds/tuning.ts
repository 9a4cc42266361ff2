import { DEFAULT_HOLD_LIMITS, type StoredHoldLimits } from '../../database/watch/consumer.ts';

/** Internal times and sizes that users cannot configure. The simulator reduces them. */
export interface FeedTuning extends StoredHoldLimits {
  /** The checkpoints of all feeds are stored this often, in one entry. */
  readonly checkpointMs: number;
  /** The shortest and the longest pause before a batch is sent again. */
  readonly firstRetryMs: number;
  readonly lastRetryMs: number;
  /** A feed that is paused or changed waits this long for the answer to its last batch. */
  readonly graceMs: number;
  /** A file that is not full is written at most this often. */
  readonly fileMs: number;
  /** A feed pauses at a revision whose changes exceed this size. */
  readonly maxRevisionBytes: number;
  /** While a feed fails, the leader of the meta group looks for a better owner this often. */
  readonly probeMs: number;
}

export const DEFAULT_FEED_TUNING: FeedTuning = {
  checkpointMs: 1000,
  firstRetryMs: 1000,
  lastRetryMs: 60_000,
  graceMs: 1000,
  fileMs: 5000,
  maxRevisionBytes: 256 << 20,
  ...DEFAULT_HOLD_LIMITS,
  probeMs: 5000,
};
