import type { Revision } from '../../base/times.ts';
import type { Engine } from '../../storage/engine/engine.ts';
import type { SharedScan } from '../../storage/engine/shared-scan.ts';
import type { PinnedTimestamp } from './timestamps/read-timestamps.ts';
import { indexesOf, type ReplicaReads } from './replica-reads/replica-reads.ts';
import { passIntents, readableSpaces, type ReadReplicas } from './replica-checks.ts';
import type { BackupChunk, ChunkRequest } from './backup-chunks/chunk-rpc.ts';

/** A job stops when it has enough lines. A larger morsel thus costs little, and saves the seeks of a second morsel. */
const MORSEL_BYTES_PER_LINE_BYTE = 4;
/** A deadline that has passed: the caller does not wait, as it can scan the cluster instead. */
const NO_WAIT = 0;

export interface MorselReplicas extends ReadReplicas {
  readonly engine: Pick<Engine, 'shareMorsel' | 'history'>;
}

export interface TableReadsOptions extends Pick<MorselReplicas, 'engine' | 'groups' | 'gate'> {
  readonly replicaReads: ReplicaReads;
  /** Reads a chunk from the replicas of this node or another node. */
  readonly readChunk: (nodeId: string, request: ChunkRequest) => Promise<BackupChunk>;
}

/**
 * Hands the morsel that begins at `startKey` to a job (rule pieces-show-the-timestamp). The morsel usually has enough
 * keys for `lineBytes`. Rejects with `not_leader`, `history_gone` or `unavailable`, or as the job does.
 */
export async function readMorsel<T>(
  replicas: MorselReplicas,
  startKey: Uint8Array,
  lineBytes: number,
  job: (scan: SharedScan) => Promise<T>,
): Promise<T> {
  const passing = passIntents(replicas, { startKey, endKey: null });
  if (passing !== null) await passing;
  const range = { spaces: readableSpaces(replicas), startKey, endKey: null, at: replicas.revision };
  const morsel = replicas.engine.shareMorsel(range, MORSEL_BYTES_PER_LINE_BYTE * lineBytes);
  try {
    return await job(morsel.scan);
  } finally {
    morsel.release();
  }
}

/** The keys of all partitions at one read timestamp, for the workers that write a full backup. */
export class TableReads {
  readonly #options: TableReadsOptions;
  readonly #timestamp: PinnedTimestamp;
  readonly #partitions: readonly number[];

  constructor(options: TableReadsOptions, timestamp: PinnedTimestamp) {
    this.#options = options;
    this.#timestamp = timestamp;
    this.#partitions = options.groups.map(({ partition }) => partition);
  }

  get revision(): Revision {
    return this.#timestamp.revision;
  }

  /** For `readMorsel`. Null if this node does not have all partitions. */
  localReplicas(): MorselReplicas | null {
    const { engine, groups, gate } = this.#options;
    const indexes = indexesOf(this.#timestamp, this.#partitions);
    const hasAll = groups.every((group, i) => group.isCurrent && group.appliedIndex >= indexes[i]!);
    return hasAll ? { engine, groups, gate, indexes, revision: this.revision } : null;
  }

  /**
   * Chunks that together have all partitions, and about `maxBytes` of lines from `startKey` on. Rejects at once when a
   * partition has no node left.
   */
  chunks(startKey: Uint8Array, maxBytes: number): Promise<readonly BackupChunk[]> {
    const { replicaReads, readChunk } = this.#options;
    const bytesEach = Math.ceil(maxBytes / this.#partitions.length);
    const read = (nodeId: string, partitions: readonly number[]): Promise<BackupChunk> => {
      const replicas = { revision: this.revision, partitions, indexes: indexesOf(this.#timestamp, partitions) };
      return readChunk(nodeId, { ...replicas, startKey, maxBytes: partitions.length * bytesEach });
    };
    return replicaReads.fromReplicas(this.#timestamp, this.#partitions, read, NO_WAIT);
  }

  close(): void {
    this.#timestamp.release();
  }
}
