import type { DataDirectory } from '../../raft/configuration.ts';
import type { Message } from '../../raft/message.ts';
import type { BulkSink } from '../snapshots/snapshot-sender.ts';

/**
 * Carries Raft messages to other nodes. Messages may be lost. When `flush` returns, their entries
 * are encoded and their memory may be used again.
 */
export interface RaftTransport {
  /** Sends only over a connection that leads to the data directory of `to`. */
  send(to: DataDirectory, message: Message): void;
  flush(): void;
  /**
   * Opens a stream for a snapshot, also only to the data directory of `to`. Rejects if that can't
   * be reached.
   */
  openBulk(to: DataDirectory, header: Uint8Array): Promise<BulkSink>;
}
