export interface TriggerTimings {
  /** Another node takes over this long after the last sign of life. */
  readonly lockTtlMs: number;
  /** The checkpoint is saved this often while changes come, and else read this often. */
  readonly checkpointMs: number;
  /** Without changes it is still saved this often, so that it stays inside the history window. */
  readonly idleCheckpointMs: number;
  /** The deadline of a save. A handler may block the thread for 10 seconds while the answer waits. */
  readonly saveMs: number;
  /** The state is read at one revision for this long. Then the changes since that revision come first. */
  readonly stateSliceMs: number;
  /** The pause after a failure doubles from the first value to the second. */
  readonly firstPauseMs: number;
  readonly lastPauseMs: number;
  /** The status reports a call of the handler that takes longer. */
  readonly slowCallMs: number;
  /** A call that takes longer counts as failed. */
  readonly maxCallMs: number;
  /** A stop waits this long for a call under way, and as long for the last checkpoint. */
  readonly stopMs: number;
}

export const TIMINGS: TriggerTimings = {
  lockTtlMs: 5000,
  checkpointMs: 1000,
  idleCheckpointMs: 10_000,
  saveMs: 15_000,
  stateSliceMs: 30_000,
  firstPauseMs: 100,
  lastPauseMs: 30_000,
  slowCallMs: 30_000,
  maxCallMs: 300_000,
  stopMs: 1000,
};
