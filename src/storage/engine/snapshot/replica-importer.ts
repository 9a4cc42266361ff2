import { AssertionFailure } from '../../../base/assert.ts';
import { compareBytes } from '../../../base/bytes.ts';
import { CairnError, CorruptionError } from '../../../base/errors.ts';
import type { Revision } from '../../../base/times.ts';
import type { TableFile } from '../../lsm/version/table-file.ts';
import type { Version } from '../../lsm/version/version.ts';
import type { GroupState, VersionEdit } from '../../lsm/version/version-edit.ts';
import type { BuildSnapshotTableOutput } from '../jobs/build-snapshot-table.ts';
import type { CompactionSliceInput, CompactionSliceOutput } from '../jobs/compaction-slice.ts';
import { EngineClosing } from '../retry.ts';
import type { Compactor } from '../tree/compactor.ts';
import type { TreeContext } from '../tree/tree-context.ts';
import { makeTablesDurable } from '../tree/durable-tables.ts';
import type { OpenTable } from '../tree/table-store.ts';
import type { BatchBuffers } from './batch-buffers.ts';
import { readChunkHeader, type ChunkPosition } from './chunk-format.ts';
import { placeTables } from './place-tables.ts';

export interface ReplicaImportContext extends TreeContext {
  readonly compactor: Compactor;
}

export interface InstallOptions {
  /** The snapshot's history floor. The floor of the whole engine rises to it if it is lower. */
  readonly floor: Revision;
  /** See VersionEdit. It is raised if `floor` and the state's revision need a higher one. */
  readonly clockBound?: Revision;
  /**
   * Called in the turn in which the new replica replaces the old one. Readers and writers must use
   * the new one from then on.
   */
  readonly onInstalled?: () => void;
}

/** A batch that is this full becomes a table as soon as a chunk begins with a new row. */
const BATCH_FULL = 0.75;

/**
 * Turns the chunks of another node's snapshot into this node's replica of the group. Two batches of chunks are in
 * memory: one that fills, and one that a worker writes as a table. The tables are not part of the tree until the
 * manifest edit of `finish`, the only commit point (rule snapshot-before-log). After a crash before that, the next
 * start removes them.
 *
 * When `add`, `prepare` or `finish` rejects, only `abort` may follow. When the edit itself fails,
 * the process ends.
 */
export class ReplicaImporter {
  readonly replicaId: number;
  readonly #context: ReplicaImportContext;
  readonly #onEnd: (importer: ReplicaImporter) => void;
  readonly #buffers: BatchBuffers;
  /** The buffer that gathers chunks. */
  #filling: SharedArrayBuffer | null = null;
  #filledBytes = 0;
  #filledEntries = 0;
  #building: Promise<void> = Promise.resolve();
  readonly #built: BuildSnapshotTableOutput[] = [];
  /** Files that `abort` removes. */
  readonly #files = new Set<number>();
  #open: OpenTable[] = [];
  /** The tables that `prepare` made; null before. */
  #tables: TableFile[] | null = null;
  #pausesCompactions = false;
  #resumeCompactions: () => void = () => {};
  #sequence = 0;
  #checksum = 0;
  #hasLast = false;
  /** Resolves when the latest call has finished. Used to serialize calls. */
  #turn: Promise<void> = Promise.resolve();
  #failure: Error | null = null;
  #committing = false;
  #ended: Promise<void> | null = null;
  #cancel: () => void = () => {};
  readonly #cancelled: Promise<never>;

  constructor(
    context: ReplicaImportContext,
    replicaId: number,
    buffers: BatchBuffers,
    onEnd: (importer: ReplicaImporter) => void,
  ) {
    this.replicaId = replicaId;
    this.#context = context;
    this.#buffers = buffers;
    this.#onEnd = onEnd;
    this.#cancelled = new Promise((_, reject) => {
      this.#cancel = () =>
        reject(
          new CairnError(
            'unavailable',
            `the snapshot for replica ${replicaId} is no longer being received, so it accepts no more data`,
          ),
        );
    });
    this.#cancelled.catch(() => {});
  }

  /**
   * Takes the next chunk, which must not change until this resolves. Wait for that before you ask
   * the sender for more, so that memory stays bounded. Rejects with CorruptionError for a chunk
   * that is damaged or not the next one, and with errors from writing earlier chunks, such as a
   * DiskError with ENOSPC.
   */
  add(chunk: Uint8Array): Promise<void> {
    return this.#inTurn(() => this.#take(chunk));
  }

  /** The position after the last chunk that `add` has taken. */
  get position(): ChunkPosition {
    return { sequence: this.#sequence, checksum: this.#checksum };
  }

  /**
   * Writes the remaining chunks, syncs and opens the tables, and waits for readers of history below `floor`, which the
   * snapshot does not have. Call it after the last chunk. A full disk or a missing chunk is found here, while the
   * caller can still abort the import. Votes and acknowledgements wait for `finish`, so it should be short. After
   * `prepare` and `pauseCompactions`, only the manifest edit remains.
   */
  prepare(floor: Revision): Promise<void> {
    return this.#inTurn(async () => {
      await this.#prepare();
      await Promise.race([this.#context.history.raise(floor), this.#cancelled]);
    });
  }

  /** The tables that `prepare` has made, in row order. */
  get tables(): readonly OpenTable[] {
    return this.#open;
  }

  /** Lets no compaction begin or commit until the import ends. Does not wait for a running merge. */
  pauseCompactions(): Promise<void> {
    return this.#inTurn(() => this.#pauseCompactions());
  }

  /**
   * Installs the replica with the group's `state` and drops the replica that the group had before.
   * All of it is durable when this resolves. `state.replicaId` must be this import's. Does first
   * what `prepare` and `pauseCompactions` do, if they were not called.
   */
  finish(state: GroupState, options: InstallOptions): Promise<void> {
    if (state.replicaId !== this.replicaId)
      throw new AssertionFailure(`a state of replica ${state.replicaId} for ${this.replicaId}`);
    return this.#inTurn(() => this.#finish(state, options));
  }

  /**
   * Removes the files that were written, unless the edit of `finish` is under way or done. Resolves
   * when no work goes on.
   */
  abort(): Promise<void> {
    if (!this.#committing) this.#cancel();
    this.#ended ??= this.#turn.then(() => this.#discard()).finally(() => this.#resumeCompactions());
    return this.#ended;
  }

  #inTurn(work: () => Promise<void>): Promise<void> {
    const turn = this.#turn.then(async () => {
      if (this.#ended !== null) await this.#cancelled;
      if (this.#failure !== null) throw this.#failure;
      try {
        await work();
      } catch (error) {
        this.#failure ??= error instanceof Error ? error : new Error(String(error));
        throw error;
      }
    });
    this.#turn = turn.catch(() => {});
    return turn;
  }

  async #take(chunk: Uint8Array): Promise<void> {
    if (this.#hasLast) throw new CorruptionError('snapshot', 'nothing after the last chunk', 'another chunk');
    const header = readChunkHeader(chunk, this.#sequence, this.#checksum);
    this.#sequence++;
    this.#checksum = header.checksum;
    this.#hasLast = header.isLast;
    const { batchBytes } = this.#buffers;
    const filled = this.#filledBytes;
    const isFull = filled >= BATCH_FULL * batchBytes && !header.continuesRow;
    if (isFull || filled + chunk.length > batchBytes) await this.#buildBatch();
    this.#filling ??= this.#buffers.acquire(chunk.length);
    new Uint8Array(this.#filling).set(chunk, this.#filledBytes);
    this.#filledBytes += chunk.length;
    this.#filledEntries += header.entryCount;
  }

  /** Waits until the previous batch is written, then passes the collected chunks to a worker. */
  async #buildBatch(): Promise<void> {
    await this.#building;
    const buffer = this.#filling;
    const byteLength = this.#filledBytes;
    const isEmpty = this.#filledEntries === 0;
    this.#filling = null;
    this.#filledBytes = 0;
    this.#filledEntries = 0;
    if (buffer === null) return;
    if (isEmpty) {
      this.#buffers.release(buffer);
      return;
    }
    this.#building = this.#buildTable(buffer, byteLength).finally(() => this.#buffers.release(buffer));
    // The next call rejects with this error.
    this.#building.catch(() => {});
  }

  async #buildTable(buffer: SharedArrayBuffer, byteLength: number): Promise<void> {
    const { executor, store } = this.#context;
    const table = this.#context.tableOptions;
    const built = await this.#runJob('snapshot table', ({ fileNumber, path }) => {
      const input = { buffer, byteLength, replicaId: this.replicaId, fileNumber, path, table, keys: store.keys };
      // The group lacks a replica until the import ends, so this job must not queue behind compactions.
      return executor.run('buildSnapshotTable', input, 'urgent');
    });
    const last = this.#built.at(-1);
    if (last !== undefined && !isBefore(last, built)) {
      throw new CorruptionError('snapshot', 'rows ascending and versions descending', 'chunks out of order');
    }
    this.#built.push(built);
  }

  /**
   * Runs a job again when its worker died. On a full disk it fails at once, unlike a flush, because
   * giving up the import frees space.
   */
  #runJob<T>(what: string, run: (file: { fileNumber: number; path: string }) => Promise<T>): Promise<T> {
    const { retry, versions, store } = this.#context;
    const job = async (): Promise<T> => {
      const fileNumber = await versions.allocateFileNumber();
      this.#files.add(fileNumber);
      try {
        return await run({ fileNumber, path: store.path(fileNumber) });
      } catch (error) {
        await store.remove(fileNumber).catch(() => {});
        throw error;
      }
    };
    return retry.run(what, job, 'fail');
  }

  async #prepare(): Promise<void> {
    if (this.#tables !== null) return;
    const { retry, store } = this.#context;
    if (!this.#hasLast) throw new CorruptionError('snapshot', 'a last chunk', `${this.#sequence} chunks without one`);
    await this.#buildBatch();
    await this.#building;
    const tables = await this.#wholeRowTables();
    await makeTablesDurable(this.#context, tables);
    for (const table of tables) this.#open.push(await retry.run('table open', () => store.open(table)));
    this.#tables = tables;
  }

  async #pauseCompactions(): Promise<void> {
    if (this.#pausesCompactions) return;
    const paused = new Promise<void>((resolve) => {
      const pause = (): Promise<void> => {
        if (this.#ended !== null) return Promise.resolve();
        this.#pausesCompactions = true;
        resolve();
        return new Promise((resume) => (this.#resumeCompactions = resume));
      };
      void this.#context.compactor.pause(pause);
    });
    await Promise.race([paused, this.#cancelled]);
  }

  async #finish(state: GroupState, options: InstallOptions): Promise<void> {
    await this.#prepare();
    await Promise.race([this.#context.history.raise(options.floor), this.#cancelled]);
    await this.#pauseCompactions();
    try {
      await this.#commit(state, this.#tables!, options);
    } finally {
      this.#resumeCompactions();
    }
    this.#ended ??= Promise.resolve();
    this.#cancel();
    this.#onEnd(this);
    this.#context.compactor.wake();
  }

  /**
   * Merges tables that share a row: no row may be in two tables of a level (rule
   * versions-move-together).
   */
  async #wholeRowTables(): Promise<TableFile[]> {
    const tables: TableFile[] = [];
    let run: TableFile[] = [];
    for (const { table } of this.#built) {
      const last = run.at(-1);
      if (last !== undefined && compareBytes(last.largestRow, table.smallestRow) !== 0) {
        tables.push(...(await this.#mergeRun(run)));
        run = [];
      }
      run.push(table);
    }
    if (run.length > 0) tables.push(...(await this.#mergeRun(run)));
    return tables;
  }

  async #mergeRun(run: readonly TableFile[]): Promise<TableFile[]> {
    if (run.length === 1) return [...run];
    const { executor, store, tableOptions, targetTableBytes, closing } = this.#context;
    const base: Omit<CompactionSliceInput, 'resumeAfter' | 'fileNumber' | 'path'> = {
      overlapping: [],
      lastRow: null,
      sorted: [run.map(({ fileNumber }) => ({ fileNumber, path: store.path(fileNumber) }))],
      targetBytes: targetTableBytes,
      table: tableOptions,
      keys: store.keys,
      // Nothing is dropped.
      floor: 0,
      liveReplicas: [this.replicaId],
      olderRows: [],
      stopFlags: [closing],
    };
    const merged: TableFile[] = [];
    let resumeAfter: Uint8Array | null = null;
    do {
      const from: Uint8Array | null = resumeAfter;
      const slice: CompactionSliceOutput = await this.#runJob('snapshot merge', (file) =>
        executor.run('compactionSlice', { ...base, ...file, resumeAfter: from }, 'background'),
      );
      if (slice.table !== null) merged.push(slice.table);
      resumeAfter = slice.resumeAfter;
    } while (resumeAfter !== null);
    for (const { fileNumber } of run) {
      await store.remove(fileNumber);
      this.#files.delete(fileNumber);
    }
    return merged;
  }

  async #commit(state: GroupState, tables: readonly TableFile[], options: InstallOptions): Promise<void> {
    const { versions, onError } = this.#context;
    if (this.#ended !== null) await this.#cancelled;
    // From here on the tables must stay: after a crash the manifest may have the edit although it
    // failed.
    this.#committing = true;
    const edit = (version: Version): VersionEdit => installEdit(version, state, tables, options, this.#context);
    try {
      await versions.commit(edit, this.#open, options.onInstalled);
    } catch (error) {
      if (!(error instanceof EngineClosing)) onError(error);
      throw error;
    }
  }

  async #discard(): Promise<void> {
    if (this.#committing) return;
    const { store } = this.#context;
    await this.#building.catch(() => {});
    for (const { file } of this.#open) await store.close(file.fileNumber);
    this.#open = [];
    // The next start removes what can't be removed now.
    for (const fileNumber of this.#files) await store.remove(fileNumber).catch(() => {});
    if (this.#filling !== null) this.#buffers.release(this.#filling);
    this.#filling = null;
    this.#onEnd(this);
  }
}

/** One atomic edit adds the tables, the new replica and its group's state, and drops the old replica. */
function installEdit(
  version: Version,
  state: GroupState,
  tables: readonly TableFile[],
  { floor, clockBound = 0 }: InstallOptions,
  { limits, compactor }: ReplicaImportContext,
): VersionEdit {
  const former = version.groups.get(state.groupId)?.replicaId;
  const level = tables.length === 0 ? 0 : placeTables(version, tables, limits, compactor.runner.merging);
  return {
    createdReplicas: [state.replicaId],
    droppedReplicas: former !== undefined && version.liveReplicas.has(former) ? [former] : [],
    groups: [state],
    historyFloor: Math.max(version.historyFloor, floor),
    // After a restart the clock must be above every revision that can be read, whatever the wall
    // clock shows.
    clockBound: Math.max(clockBound, floor + 1, state.revision + 1),
    added: tables.map((table) => ({ level, table })),
  };
}

/** Whether the last entry of `a` comes before the first one of `b`. */
function isBefore(a: BuildSnapshotTableOutput, b: BuildSnapshotTableOutput): boolean {
  const order = compareBytes(a.table.largestRow, b.table.smallestRow);
  return order < 0 || (order === 0 && a.lastRevision > b.firstRevision);
}
