/**
 * A thread that reads and decodes blocks for the main thread (engine/block-reader). The two talk
 * through shared memory; this port only starts the thread and carries wake-ups. The thread only
 * makes reads faster: without it the main thread reads blocks through `Disk`.
 */
export interface BlockReaderJob {
  /** Laid out by engine/block-reader/shared-slots.ts. */
  readonly slots: SharedArrayBuffer;
  readonly tablesDirectory: string;
}

export interface BlockReaderThread {
  /** Called when the thread has answered requests. Set before `start`. */
  onProgress: () => void;
  /** Called when the thread has ended, for whatever reason. It answers nothing more. */
  onEnd: () => void;
  /** The thread gets a structured clone of `job`, with all members that the engine has added. */
  start(job: BlockReaderJob): void;
  /** Wakes the thread when it sleeps. */
  wake(): void;
  /** `needed`: a request waits for its answer. Only then does the thread keep the process alive. */
  hold(needed: boolean): void;
  stop(): Promise<void>;
}
