import { EngineClosing } from '../retry.ts';
import { BatchBuffers } from './batch-buffers.ts';
import { ReplicaImporter, type ReplicaImportContext } from './replica-importer.ts';
import { ReplicaSnapshot, type ReplicaSnapshotContext, type ReplicaSnapshotRequest } from './replica-snapshot.ts';

/** The input of one table, uncompressed. An import has two of these in memory. */
const MAX_BATCH_BYTES = 16 * 1024 * 1024;
const MIN_BATCH_BYTES = 4 * 1024 * 1024;

export interface ReplicaImportOptions {
  /** How many bytes of chunks make one table. Default: a sixth of a memtable, from 4 to 16 MiB. */
  readonly batchBytes?: number;
}

/** The open snapshots and imports of an engine, so that the engine can end them. */
export class ReplicaTransfers {
  readonly #context: ReplicaSnapshotContext & ReplicaImportContext;
  readonly #snapshots = new Set<ReplicaSnapshot>();
  readonly #importers = new Set<ReplicaImporter>();
  readonly #buffers: BatchBuffers;

  constructor(context: ReplicaSnapshotContext & ReplicaImportContext) {
    const batchBytes = Math.floor(context.memtables.sizeBytes / 6);
    this.#buffers = new BatchBuffers(Math.max(MIN_BATCH_BYTES, Math.min(batchBytes, MAX_BATCH_BYTES)));
    this.#context = context;
  }

  open(request: ReplicaSnapshotRequest): ReplicaSnapshot {
    const snapshot = new ReplicaSnapshot(this.#context, request, (closed) => void this.#snapshots.delete(closed));
    this.#snapshots.add(snapshot);
    return snapshot;
  }

  /**
   * Makes the new replica id durable first, so that no later start gives it again (rule
   * numbers-never-reused).
   */
  async begin({ batchBytes }: ReplicaImportOptions): Promise<ReplicaImporter> {
    let replicaId = 0;
    await this.#context.versions.commit((version) => {
      replicaId = version.nextReplicaId;
      return { nextReplicaId: replicaId + 1 };
    });
    return this.#beginImport(replicaId, batchBytes === undefined ? this.#buffers : new BatchBuffers(batchBytes));
  }

  /** Begins temporary tables with rows of an existing replica. Such an import is prepared, read and then aborted. */
  beginPatch(replicaId: number): ReplicaImporter {
    if (this.#context.retry.closing) throw new EngineClosing();
    return this.#beginImport(replicaId, this.#buffers);
  }

  #beginImport(replicaId: number, buffers: BatchBuffers): ReplicaImporter {
    const onEnd = (ended: ReplicaImporter): void => void this.#importers.delete(ended);
    const importer = new ReplicaImporter(this.#context, replicaId, buffers, onEnd);
    this.#importers.add(importer);
    return importer;
  }

  /** Ends all snapshots and imports. When this resolves, they use no table file any more. */
  async close(): Promise<void> {
    for (const snapshot of this.#snapshots) snapshot.close();
    await Promise.all([...this.#importers].map((importer) => importer.abort()));
  }
}
