import { CairnError } from '../../../base/errors.ts';
import { failpoint } from '../../../base/failpoints.ts';
import type { SharedScan } from '../../../storage/engine/shared-scan.ts';
import type { Executor } from '../../../ports/executor.ts';
import { PinCache } from '../replica-reads/pin-cache.ts';
import { readReplicas, type ReplicaReadServerOptions } from '../replica-reads/replica-read-server.ts';
import { readMorsel } from '../table-reads.ts';
import type { ChunkRequest, BackupChunk } from './chunk-rpc.ts';

export interface ReadChunkInput {
  readonly scan: SharedScan;
  readonly maxBytes: number;
}

/** What a worker does for a chunk. */
export type ChunkJobs = { readChunk: { input: ReadChunkInput; output: BackupChunk } };

export interface ChunkServerOptions extends ReplicaReadServerOptions {
  readonly executor: Executor<ChunkJobs>;
}

/** Has a worker read the keys of the local replicas, at a read timestamp that another node has chosen. */
export class ChunkServer {
  readonly #options: ChunkServerOptions;
  readonly #pins: PinCache;

  constructor(options: ChunkServerOptions) {
    this.#options = options;
    this.#pins = new PinCache(options.engine, options.clock);
  }

  /** Rejects as `ReplicaReadServer.handle` does, and with `corruption`. */
  handle(request: ChunkRequest): Promise<BackupChunk> {
    const { revision, indexes, maxBytes } = request;
    return readReplicas(this.#options, request, async (groups) => {
      failpoint('server-run-read');
      const replicas = { ...this.#options, groups, indexes, revision };
      const chunks: BackupChunk[] = [];
      let next: Uint8Array | null = request.startKey;
      let leftBytes = maxBytes;
      // A short chunk would waste the rest of the other nodes' chunks, so it is filled from further morsels.
      do {
        const chunk: BackupChunk = await readMorsel(replicas, next, maxBytes, (scan) =>
          this.#readChunk(scan, leftBytes),
        );
        chunks.push(chunk);
        leftBytes -= chunk.lines.length;
        next = chunk.next;
      } while (next !== null && leftBytes > 0);
      this.#pins.keep(revision);
      if (chunks.length === 1) return chunks[0]!;
      return {
        keys: Buffer.concat(chunks.map(({ keys }) => keys)),
        lines: Buffer.concat(chunks.map(({ lines }) => lines)),
        next,
      };
    });
  }

  #readChunk(scan: SharedScan, maxBytes: number): Promise<BackupChunk> {
    return this.#options.executor.run('readChunk', { scan, maxBytes }, 'background').catch((error: Error) => {
      // A file could not be opened, for example. Another node can serve the chunk.
      throw error instanceof CairnError ? error : new CairnError('disk_error', error.message, { cause: error });
    });
  }
}
