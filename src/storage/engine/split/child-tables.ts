import { compareBytes } from '../../../base/bytes.ts';
import { CairnError } from '../../../base/errors.ts';
import { replicaStart } from '../../lsm/row-key.ts';
import type { TableFile } from '../../lsm/version/table-file.ts';
import { newDamageNote } from '../damage/read-errors.ts';
import type { SplitOutput, SplitSliceInput, SplitSliceOutput } from '../jobs/split-slice.ts';
import { EngineClosing } from '../retry.ts';
import { shareTable } from '../shared-scan.ts';
import { placeTables } from '../snapshot/place-tables.ts';
import type { Compactor } from '../tree/compactor.ts';
import type { CompactorContext, TreeContext } from '../tree/tree-context.ts';
import { makeTablesDurable } from '../tree/durable-tables.ts';
import type { OpenTable } from '../tree/table-store.ts';
import { replicaBytes, tablesOfReplica } from './replica-tables.ts';

export interface ChildTablesContext
  extends TreeContext, Pick<CompactorContext, 'damage' | 'urgentLevel0Tables' | 'flushSpaceBytes'> {
  readonly compactor: Compactor;
}

/** A replica, and the partitions that get its rows. */
export interface ParentReplica {
  readonly replicaId: number;
  readonly firstChild: number;
  readonly childCount: number;
  /** Runs `splitSliceSteps` in a worker, with the router for this replica. */
  runSlice(input: SplitSliceInput): Promise<SplitSliceOutput>;
}

/** A worker has a table builder for each child. A replica with more children is read several times. */
const MAX_OPEN_CHILDREN = 16;
/** A slice makes tables of at least this share of the usual size, so that a split leaves no flood of small files. */
const MIN_TABLE_SHARE = 1 / 2;
const BACKLOG_PAUSE_MS = 100;

/**
 * Copies the tables of replicas into the tables of their children, on the background workers. The copies are not part
 * of the tree until one manifest edit adds them all. After a crash before that edit, the next start removes them.
 *
 * Each slice reads the tables that are current when it begins, so the copy pins no old tables and no history. The
 * children therefore have at least all that was flushed before `run`, and some later versions. They are complete once
 * the caller has inserted the rows of all later entries. A version may then be in two levels, as after a repair.
 */
export class ChildTables {
  /** The share of the work that is done, from 0 to 1. */
  progress = 0;
  /** Rises with each slice, and whenever the compactions that the copy waits for have reduced their backlog. */
  steps = 0;
  readonly #context: ChildTablesContext;
  /** An Int32, which ends the running slice. */
  readonly #stopFlag = new SharedArrayBuffer(4);
  /** The files that are removed if the copy fails. */
  readonly #files = new Set<number>();
  readonly #tables: OpenTable[] = [];

  constructor(context: ChildTablesContext) {
    this.#context = context;
  }

  /**
   * Creates one replica for each of `partitionCount` partitions, and resolves with the id of the first. The others
   * have the following ids. No group uses them yet. After a rejection, nothing is left of them.
   */
  async run(parents: readonly ParentReplica[], partitionCount: number): Promise<number> {
    const { versions, store } = this.#context;
    let firstId = 0;
    try {
      await versions.commit(({ nextReplicaId }) => ({ nextReplicaId: (firstId = nextReplicaId) + partitionCount }));
      const passes = parents.flatMap(passesOf);
      for (const [i, pass] of passes.entries()) {
        await this.#copy(pass, firstId, (share) => (this.progress = (i + share) / passes.length));
      }
      this.#checkRunning();
    } catch (error) {
      for (const { file } of this.#tables) await store.close(file.fileNumber);
      // The next start removes what can't be removed now.
      for (const fileNumber of this.#files) await store.remove(fileNumber).catch(() => {});
      throw error;
    }
    await this.#install(firstId, partitionCount);
    this.progress = 1;
    return firstId;
  }

  /** Makes `run` reject soon, unless its manifest edit has begun. */
  stop(): void {
    Atomics.store(new Int32Array(this.#stopFlag), 0, 1);
  }

  #checkRunning(): void {
    if (this.#context.retry.closing) throw new EngineClosing();
    if (Atomics.load(new Int32Array(this.#stopFlag), 0) > 0)
      throw new CairnError('unavailable', 'the copy was stopped');
  }

  async #copy(parent: ParentReplica, firstId: number, onProgress: (share: number) => void): Promise<void> {
    const { versions, retry, store } = this.#context;
    for (let after: Uint8Array | null = replicaStart(parent.replicaId); after !== null;) {
      await this.#waitForTurn(parent);
      const from: Uint8Array = after;
      const slice: SplitSliceOutput = await retry.run('split', () => this.#runSlice(parent, firstId, from), 'fail');
      await makeTablesDurable(this.#context, slice.tables);
      for (const table of slice.tables) this.#tables.push(await retry.run('table open', () => store.open(table)));
      this.steps++;
      after = slice.resumeAfter;
      const leftBytes = after === null ? 0 : replicaBytes(versions.current, parent.replicaId, after);
      onProgress(1 - leftBytes / Math.max(1, replicaBytes(versions.current, parent.replicaId)));
    }
  }

  /** Compactions that are behind get the worker first, and flushes keep their disk space. */
  async #waitForTurn(parent: ParentReplica): Promise<void> {
    const { compactor, urgentLevel0Tables, retry, space, flushSpaceBytes } = this.#context;
    this.#checkRunning();
    while (compactor.backlogTables >= urgentLevel0Tables) {
      const { backlogTables } = compactor;
      await retry.sleep(BACKLOG_PAUSE_MS);
      if (compactor.backlogTables < backlogTables) this.steps++;
      this.#checkRunning();
    }
    if ((await space.freeBytes()) < flushSpaceBytes + this.#sliceBytes(parent)) {
      throw new CairnError('disk_full', 'the disk has no room for a copy of the data');
    }
  }

  #sliceBytes({ childCount }: ParentReplica): number {
    return this.#context.targetTableBytes * childCount * MIN_TABLE_SHARE;
  }

  async #runSlice(parent: ParentReplica, firstId: number, after: Uint8Array): Promise<SplitSliceOutput> {
    const { versions, store, damage, tableOptions, closing } = this.#context;
    const outputs: SplitOutput[] = [];
    for (let i = 0; i < parent.childCount; i++) {
      const fileNumber = await versions.allocateFileNumber();
      outputs.push({ replicaId: firstId + parent.firstChild + i, fileNumber, path: store.path(fileNumber) });
    }
    const view = versions.pin();
    const note = newDamageNote();
    const [level0, ...levels] = tablesOfReplica(view, parent.replicaId, after).map((tables) =>
      tables.map((open) => shareTable(open, store.path(open.file.fileNumber), note)),
    );
    let written: readonly TableFile[] | null = null;
    try {
      const slice = await parent.runSlice({
        overlapping: level0!,
        sorted: levels.filter((tables) => tables.length > 0),
        resumeAfter: after,
        lastRow: replicaStart(parent.replicaId + 1),
        targetBytes: this.#sliceBytes(parent),
        table: tableOptions,
        keys: store.keys,
        floor: view.version.historyFloor,
        liveReplicas: [parent.replicaId],
        olderRows: [],
        stopFlags: [closing, this.#stopFlag],
        firstPartition: parent.firstChild,
        outputs,
      });
      written = slice.tables;
      return slice;
    } finally {
      // A slice that has failed may have created any of its files.
      for (const { fileNumber } of written ?? outputs) this.#files.add(fileNumber);
      damage.takeNote(note);
      versions.unpin(view);
    }
  }

  async #install(firstId: number, partitionCount: number): Promise<void> {
    const { versions, compactor, limits, onError } = this.#context;
    const tables = this.#tables.map(({ file }) => file).sort((a, b) => compareBytes(a.smallestRow, b.smallestRow));
    const createdReplicas = Array.from({ length: partitionCount }, (_, partition) => firstId + partition);
    try {
      await compactor.pause(() =>
        versions.commit((version) => {
          const level = tables.length === 0 ? 0 : placeTables(version, tables, limits, compactor.runner.merging);
          return { createdReplicas, added: tables.map((table) => ({ level, table })) };
        }, this.#tables),
      );
    } catch (error) {
      // The manifest may have the edit although it has failed, so the files stay.
      if (!(error instanceof EngineClosing)) onError(error);
      throw error;
    }
    compactor.wake();
  }
}

function passesOf(parent: ParentReplica): ParentReplica[] {
  const childCount = Math.min(parent.childCount, MAX_OPEN_CHILDREN);
  return Array.from({ length: parent.childCount / childCount }, (_, i) => ({
    ...parent,
    firstChild: parent.firstChild + i * childCount,
    childCount,
  }));
}
