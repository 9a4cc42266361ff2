import { PLAIN } from '../../base/key-id.ts';
import { SILENT_LOGGER } from '../../base/logger.ts';
import { TableDamage } from './damage/table-damage.ts';
import {
  DEFAULT_LEVEL0_LIMITS,
  DEFAULT_MAX_FROZEN_MEMTABLES,
  LEVEL_FACTOR,
  MAX_TARGET_TABLE_SIZE_BYTES,
  tableOptionsOf,
  type CapturedState,
  type EngineOptions,
  type Level0Limits,
} from './engine-options.ts';
import { FlushPipeline } from './memtables/flush-pipeline.ts';
import { MemtableSet } from './memtables/memtable-set.ts';
import type { OpenedTree, TreeFiles } from './open-tree.ts';
import { PagePool } from './pages/page-pool.ts';
import type { Lookup } from './lookup.ts';
import { Retry } from './retry.ts';
import { ReplicaTransfers } from './snapshot/replica-transfers.ts';
import { ReplicaSplits } from './split/replica-splits.ts';
import { CompactionPace } from './tree/compaction-pace.ts';
import { Compactor } from './tree/compactor.ts';
import type { TreeContext } from './tree/tree-context.ts';
import { History } from './tree/history.ts';
import { KeyRewrite } from './tree/key-rewrite.ts';
import { Purge } from './tree/purge.ts';
import type { OpenTable } from './tree/table-store.ts';
import { VersionSet } from './tree/version-set.ts';

interface Owner {
  readonly hit: Lookup;
  flush(): Promise<void>;
}

/** Connects the memtables and the tables with the background work that changes them, and ends that work in order. */
export class EngineParts {
  readonly files: TreeFiles;
  readonly level0: Level0Limits;
  readonly maxFrozenMemtables: number;
  readonly retry: Retry;
  readonly versions: VersionSet;
  readonly history: History;
  readonly memtables: MemtableSet;
  readonly pages: PagePool | null;
  readonly damage: TableDamage;
  readonly pace: CompactionPace;
  readonly compactor: Compactor;
  readonly purge: Purge;
  readonly splits: ReplicaSplits;
  readonly keyRewrite: KeyRewrite;
  readonly transfers: ReplicaTransfers;
  readonly flushes: FlushPipeline;
  /** The first error that must end the node. */
  failure: Error | null = null;
  readonly #options: EngineOptions;
  readonly #owner: Owner;
  /** An Int32, which workers read. */
  readonly #closing = new SharedArrayBuffer(4);
  #arenaJobs: Promise<void> = Promise.resolve();

  constructor(options: EngineOptions, { files, version, tables }: OpenedTree, owner: Owner) {
    const { clock, pageThreads, log: logger = SILENT_LOGGER } = options;
    const { manifest, cache, store, space } = files;
    this.#options = options;
    this.#owner = owner;
    this.files = files;
    this.level0 = { ...DEFAULT_LEVEL0_LIMITS, ...options.level0 };
    this.maxFrozenMemtables = options.maxFrozenMemtables ?? DEFAULT_MAX_FROZEN_MEMTABLES;
    this.retry = new Retry({ ...options, space });
    this.versions = new VersionSet(manifest, store, this.retry, version, tables, this.#fail.bind(this));
    this.history = new History(this.versions, options);
    this.memtables = new MemtableSet(options.memtableSizeBytes, this.#prepareArena.bind(this));
    this.pages = pageThreads === undefined ? null : new PagePool({ ...pageThreads, store, clock, logger, cache });
    store.onClose = (fileNumber) => this.pages?.forget(fileNumber);

    const context = { ...this.#treeContext(), logger, flushesWaiting: new SharedArrayBuffer(4) };
    this.damage = new TableDamage(context);
    this.damage.onChange(() => this.compactor.wake());
    this.pace = new CompactionPace(clock, this.level0);
    const compacting = {
      ...context,
      pace: this.pace,
      damage: this.damage,
      urgentLevel0Tables: this.level0.slowTables,
      flushSpaceBytes: this.maxFrozenMemtables * options.memtableSizeBytes,
      threads: options.compactionThreads ?? 1,
      hasLittleMemory: options.hasLittleMemory ?? false,
      automatic: options.automaticCompaction ?? true,
    };
    this.compactor = new Compactor(compacting);

    const { versions, retry, memtables, compactor } = this;
    const frozenBytes = (): number => memtables.frozen.reduce((sum, { memtable }) => sum + memtable.usedBytes, 0);
    space.tree = { versions, retry, frozenBytes, isMerging: () => compactor.runner.merging !== null };
    const writingId = options.keys?.writingId ?? PLAIN;
    this.purge = new Purge({ ...compacting, compactor });
    this.splits = new ReplicaSplits({ ...compacting, compactor }, () => owner.flush());
    this.keyRewrite = new KeyRewrite({ ...compacting, compactor, writingId, manifest });
    this.transfers = new ReplicaTransfers({ ...context, compactor, memtables, clock });
    this.flushes = new FlushPipeline({ ...context, memtables, onInstalled: this.#onFlushed.bind(this) });
  }

  async settled(): Promise<void> {
    await this.flushes.idle();
    await this.damage.idle();
    await this.compactor.idle();
    await this.versions.idle();
  }

  async close(): Promise<void> {
    this.retry.close();
    // A running compaction slice ends at its next row.
    Atomics.store(new Int32Array(this.#closing), 0, 1);
    await this.transfers.close();
    await this.splits.idle();
    await this.settled();
    await this.#arenaJobs;
    await this.pages?.close();
    for (const meta of this.files.store.metas) this.#options.tableMetas?.set(meta.fileNumber, meta);
    await this.files.store.closeAll();
    await this.#options.blockReaderThread?.stop();
    await this.files.manifest.close();
  }

  #treeContext(): TreeContext {
    const options = this.#options;
    return {
      versions: this.versions,
      store: this.files.store,
      history: this.history,
      disk: options.disk,
      space: this.files.space,
      executor: options.executor,
      retry: this.retry,
      tablesDirectory: this.files.tablesDirectory,
      limits: {
        level0Tables: this.level0.compactionTables,
        levelBaseBytes: options.levelBaseSizeBytes ?? 4 * options.memtableSizeBytes,
        levelFactor: LEVEL_FACTOR,
      },
      targetTableBytes:
        options.targetTableSizeBytes ?? Math.min(MAX_TARGET_TABLE_SIZE_BYTES, options.memtableSizeBytes),
      tableOptions: tableOptionsOf(options),
      closing: this.#closing,
      onError: (error) => this.#fail(error),
    };
  }

  #onFlushed(captured: CapturedState, added: OpenTable | null): void {
    this.#owner.hit.clear();
    if (added !== null && added.reader.meta.properties.tombstoneCount > 0) this.purge.resetBackoff();
    this.#options.onFlushed?.(captured.groups);
    this.files.space.update();
    this.compactor.wake();
  }

  #prepareArena(buffer: SharedArrayBuffer, recycled: boolean): Promise<void> {
    const job = this.#options.executor.run('prepareArena', { buffer, recycled }, 'urgent').then(() => {});
    this.#arenaJobs = job.catch(() => {});
    return job;
  }

  #fail(error: unknown): void {
    if (this.failure !== null) return;
    this.failure = error instanceof Error ? error : new Error(String(error));
    this.#options.onError(this.failure);
  }
}
