/**
 * Runs jobs beside the main thread: on a Piscina pool in production, inline in the simulator.
 * `Jobs` maps a job's name to its input and output. Inputs and outputs are structured-cloned; big
 * data crosses in SharedArrayBuffers inside them.
 */
export type JobMap = Record<string, { input: unknown; output: unknown }>;

export type JobPriority =
  /**
   * For flushes and urgent compactions, which may hold up writes. Never waits for background jobs.
   */
  | 'urgent'
  /** Uses the processor time that is left over. */
  | 'background'
  /** For short jobs of a query or a count. A client waits for them, so they get a fair share of the processor. */
  | 'query'
  /** For short jobs of an export or of an index build. They and background jobs never wait for each other. */
  | 'scan'
  /** Like `background`, for work that can use all cores. With one thread for scans, it is `background`. */
  | 'bulk';

export interface Executor<Jobs extends JobMap> {
  /**
   * Rejects with the job's own error (code and message kept), or `unavailable` when its worker
   * died.
   */
  run<Name extends keyof Jobs & string>(
    name: Name,
    input: Jobs[Name]['input'],
    priority: JobPriority,
  ): Promise<Jobs[Name]['output']>;
  close(): Promise<void>;
}
