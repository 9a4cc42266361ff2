import { failpoint } from '../../../base/failpoints.ts';
import type { TableOptions } from '../../lsm/table/table-builder.ts';
import type { TableFile } from '../../lsm/version/table-file.ts';
import type { Version } from '../../lsm/version/version.ts';
import type { GroupState } from '../../lsm/version/version-edit.ts';
import type { CapturedState } from '../engine-options.ts';
import type { EngineJobs } from '../jobs/jobs.ts';
import type { Executor } from '../../../ports/executor.ts';
import { EngineClosing, type Retry } from '../retry.ts';
import type { OpenTable, TableStore } from '../tree/table-store.ts';
import type { VersionSet } from '../tree/version-set.ts';
import type { HeldMemtable, MemtableSet } from './memtable-set.ts';

interface WaitingFlush {
  /** Null: only the captured state must become durable. */
  readonly held: HeldMemtable | null;
  readonly captured: CapturedState;
  readonly done: () => void;
  readonly failed: (error: unknown) => void;
}

export interface FlushContext {
  readonly memtables: MemtableSet;
  readonly versions: VersionSet;
  readonly store: TableStore;
  readonly executor: Executor<EngineJobs>;
  readonly retry: Retry;
  /**
   * An Int32: above 0 while a flush waits for its worker. Urgent compaction slices then end early.
   */
  readonly flushesWaiting: SharedArrayBuffer;
  readonly tableOptions: Partial<TableOptions>;
  readonly onInstalled: (captured: CapturedState, added: OpenTable | null) => void;
  readonly onError: (error: unknown) => void;
}

/**
 * Writes frozen memtables as tables of level 0, one at a time and in order (rule
 * newest-table-first).
 */
export class FlushPipeline {
  readonly #context: FlushContext;
  readonly #waitingFlag: Int32Array;
  readonly #queue: WaitingFlush[] = [];
  #running: Promise<void> | null = null;
  /**
   * Why a flush failed. No flush may follow: it would record the failed one's entries as flushed.
   */
  #failure: Error | null = null;
  flushedTables = 0;
  flushedBytes = 0;

  constructor(context: FlushContext) {
    this.#context = context;
    this.#waitingFlag = new Int32Array(context.flushesWaiting);
  }

  /**
   * Resolves when the memtable is in the tables and the captured state in the manifest. Rejects
   * when that fails for good.
   */
  add(held: HeldMemtable | null, captured: CapturedState): Promise<void> {
    if (this.#failure !== null) return rejected(this.#failure);
    const flushed = new Promise<void>((done, failed) => void this.#queue.push({ held, captured, done, failed }));
    // `onError` reports the failure if the caller does not await this promise.
    flushed.catch(() => {});
    this.#running ??= this.#run();
    return flushed;
  }

  /** Resolves when all flushes that were added have ended. */
  async idle(): Promise<void> {
    while (this.#running !== null) await this.#running;
  }

  async #run(): Promise<void> {
    for (let next = this.#queue[0]; next !== undefined; next = this.#queue[0]) {
      try {
        await this.#flush(next.held, next.captured);
        next.done();
      } catch (error) {
        this.#failure = error instanceof Error ? error : new Error(String(error));
        for (const waiting of this.#queue.splice(0)) waiting.failed(error);
        if (!(error instanceof EngineClosing)) this.#context.onError(error);
        break;
      }
      this.#queue.shift();
    }
    this.#running = null;
  }

  async #flush(held: HeldMemtable | null, captured: CapturedState): Promise<void> {
    const { memtables, versions, store, retry, onInstalled } = this.#context;
    const empty = held === null || held.memtable.versionCount === 0;
    const table = empty ? null : await this.#writeTable(held);
    failpoint('engine-memtable-written');
    const open = table === null ? null : await retry.run('table open', () => store.open(table));
    await versions.commit(
      (version) => ({
        groups: stillCurrent(version, captured.groups),
        clockBound: captured.clockBound,
        added: table === null ? [] : [{ level: 0, table }],
      }),
      open === null ? [] : [open],
      () => {
        if (held !== null) memtables.removeOldest(held);
      },
    );
    if (table !== null) {
      this.flushedTables++;
      this.flushedBytes += table.sizeBytes;
    }
    onInstalled(captured, open);
  }

  #writeTable(held: HeldMemtable): Promise<TableFile | null> {
    const { versions, store, executor, retry, tableOptions } = this.#context;
    return retry.run('flush', async () => {
      // A new number for each attempt: the worker of an earlier one may have left a file.
      const fileNumber = await versions.allocateFileNumber();
      const version = versions.current.version;
      const input = {
        buffer: held.memtable.buffer,
        fileNumber,
        path: store.path(fileNumber),
        table: tableOptions,
        keys: store.keys,
        floor: version.historyFloor,
        liveReplicas: [...version.liveReplicas],
      };
      Atomics.add(this.#waitingFlag, 0, 1);
      try {
        const output = await store.write(fileNumber, held.memtable.usedBytes, (isPreallocated) =>
          executor.run('flush', { ...input, isPreallocated }, 'urgent'),
        );
        return output.table;
      } finally {
        Atomics.sub(this.#waitingFlag, 0, 1);
      }
    });
  }
}

/** The result need not be awaited, because `onError` has already reported the failure. */
function rejected(failure: Error): Promise<void> {
  const flushed = Promise.reject(failure);
  flushed.catch(() => {});
  return flushed;
}

/** Leaves out groups that were removed, or got another replica, after the state was captured. */
function stillCurrent(version: Version, groups: readonly GroupState[]): GroupState[] {
  return groups.filter((state) => {
    const known = version.groups.get(state.groupId);
    return version.liveReplicas.has(state.replicaId) && (known === undefined || known.replicaId === state.replicaId);
  });
}
