import type { ClusterContext } from '../../../replication/cluster/context.js';
import { indexesOf, type ReplicaTimestamp, type ReplicaReads } from '../replica-reads/replica-reads.js';
import { RUN, type ChunkRequest, type BackupChunk } from './chunk-rpc.js';

export interface ChunkReadsOptions extends Pick<ClusterContext, 'nodeId' | 'ask'> {
  /** Chooses the nodes. */
  readonly replicaReads: ReplicaReads;
  /** Reads the local replicas. */
  readonly server: { handle(request: ChunkRequest): Promise<BackupChunk> };
}

/** A chunk waits for a worker, which may be busy with compactions. */
const RESPONSE_MS = 10_000;
/** A deadline that has passed: the caller does not wait, as it can scan the cluster instead. */
const NO_WAIT = 0;

/**
 * Reads the lines of a backup from the nodes that have the partitions, all at the same read timestamp.
 */
export class ChunkReads {
  readonly #options: ChunkReadsOptions;

  constructor(options: ChunkReadsOptions) {
    this.#options = options;
  }

  /**
   * Chunks that together have the partitions, and about `maxBytes`. Rejects at once when a partition
   * has no node left.
   */
  read(
    timestamp: ReplicaTimestamp,
    partitions: readonly number[],
    startKey: Uint8Array,
    maxBytes: number,
  ): Promise<readonly BackupChunk[]> {
    const { nodeId: self, replicaReads, server, ask } = this.#options;
    const bytesEach = Math.ceil(maxBytes / partitions.length);
    const readChunk = (nodeId: string, own: readonly number[]): Promise<BackupChunk> => {
      const replicas = { revision: timestamp.revision, partitions: own, indexes: indexesOf(timestamp, own) };
      const request = { ...replicas, startKey, maxBytes: own.length * bytesEach };
      return nodeId === self ? server.handle(request) : ask(RUN, nodeId, request, RESPONSE_MS);
    };
    return replicaReads.fromReplicas(timestamp, partitions, readChunk, NO_WAIT);
  }
}
