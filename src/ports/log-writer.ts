import type { KeyId } from '../base/key-id.ts';

/**
 * The thread that writes the log, as the main thread sees it. Both share two areas: the ring with
 * the bytes of the records, and the control area that says which of them are published and durable
 * (layout: log/shared-area.ts). In the simulator timers replace the thread.
 */
export interface LogWriterJob {
  readonly directory: string;
  readonly ring: SharedArrayBuffer;
  readonly control: SharedArrayBuffer;
  /** 16 bytes that are part of every record's checksum. */
  readonly logId: Uint8Array;
  /** The `DirectoryKeys` of codec/keyring.ts. Records are encrypted under `writingId`. */
  readonly keys: {
    readonly writingId: KeyId;
    readonly keys: readonly { readonly id: KeyId; readonly secret: Uint8Array }[];
    readonly incarnation: string;
  };
}

export interface LogWriter {
  /**
   * Called when records became durable, or when the disk became full or has space again. The
   * control area has the details.
   */
  onProgress: () => void;
  /** Called at most once: the writer has failed or its thread has died. It writes nothing more. */
  onFailure: (error: Error) => void;
  /** Called once, before the first `wake`. */
  start(job: LogWriterJob): void;
  /** Tells the writer that more records were published. */
  wake(): void;
  /** Resolves when the writer has stopped. It may leave published records unwritten. */
  stop(): Promise<void>;
}

/**
 * A message from the log's thread to the main thread. Null reports progress: it comes after each
 * write, and is cheaper to clone than an object.
 */
export type LogThreadMessage =
  | null
  | { readonly type: 'stopped' }
  | { readonly type: 'failed'; readonly code: string; readonly path: string; readonly text: string };
