import { canRun } from '../../lsm/compaction/detours.ts';
import { backlogTables, mostOutputBytes, type Compaction } from '../../lsm/compaction/picker.ts';
import { rowRangesOf } from '../../lsm/compaction/older-rows.ts';
import { splitCompaction, type Subcompaction } from '../../lsm/compaction/subcompactions.ts';
import { compareBytes } from '../../../base/bytes.ts';
import { CairnError } from '../../../base/errors.ts';
import { failpoint } from '../../../base/failpoints.ts';
import { totalBytes, type TableFile } from '../../lsm/version/table-file.ts';
import { MAX_LEVELS, overlapping } from '../../lsm/version/version.ts';
import { intactRuns, type Hole } from '../damage/holes.ts';
import { newDamageNote, type DamageNote } from '../damage/read-errors.ts';
import type { CompactionSliceInput, CompactionSliceOutput } from '../jobs/compaction-slice.ts';
import type { SharedTable } from '../jobs/sync-block-source.ts';
import { shareTable } from '../shared-scan.ts';
import type { CompactorContext } from './tree-context.ts';
import { makeTablesDurable } from './durable-tables.ts';
import { shareOutside, tablesOutside } from './outside-tables.ts';
import type { OpenTable } from './table-store.ts';
import type { TreeView } from './version-set.ts';

/** Ends a merge because of `Compactor.defer`. */
export class CompactionDeferred extends Error {}

/** What one compaction has cost. */
export interface CompactionWork {
  readonly readBytes: number;
  readonly writtenBytes: number;
  /** By how much it has reduced the backlog. */
  readonly drainedTables: number;
}

/** Tables that take the place of a damaged table's holes. They are not part of the tree, and are in row order. */
export interface TablePatch {
  readonly table: OpenTable;
  readonly holes: readonly Hole[];
  readonly tables: readonly OpenTable[];
}

export interface RunOptions {
  readonly patch?: TablePatch;
  /** Called before each slice. True ends the compaction with `CompactionDeferred`. */
  readonly isDeferred?: () => boolean;
}

/**
 * Executes a compaction. It makes the history floor durable, merges the inputs in slices, syncs the new tables and
 * their directory, and writes the manifest edit. The inputs are removed when nobody reads them any more. A crash in
 * between leaves the old tables or the new ones, and files that the next start removes.
 *
 * Several workers may merge different rows of one compaction (rule subcompactions-commit-together).
 */
export class CompactionRunner {
  readonly #context: CompactorContext;
  readonly #withoutPlanLock: WithoutPlanLock;
  readonly #isUrgent: () => boolean;
  /** Urgent jobs have only one worker, so the slices of other subcompactions stay in the background. */
  #hasUrgentSlice = false;
  /** The compaction whose tables are being written. It does not change during `Compactor.pause`. */
  merging: Compaction | null = null;
  compactions = 0;
  readBytes = 0;
  writtenBytes = 0;

  constructor(context: CompactorContext, withoutPlanLock: WithoutPlanLock, isUrgent: () => boolean) {
    this.#context = context;
    this.#withoutPlanLock = withoutPlanLock;
    this.#isUrgent = isUrgent;
  }

  /** The quarantined tables that have no patch. */
  unreadable(patch: TablePatch | undefined): ReadonlySet<number> {
    const patched = patch?.table.file.fileNumber;
    return new Set([...this.#context.damage.quarantined].filter((fileNumber) => fileNumber !== patched));
  }

  /** The caller holds the plan lock. The lock is free during the merge, and is held again when this call settles. */
  async run(compaction: Compaction, options: RunOptions = {}): Promise<CompactionWork> {
    if (!canRun(compaction, this.unreadable(options.patch))) {
      const problem = 'cannot compact a damaged table until its data has been repaired from other nodes';
      throw new CairnError('corruption', problem);
    }
    this.compactions++;
    if (compaction.trivialMove) {
      return { readBytes: 0, writtenBytes: 0, drainedTables: await this.#install(compaction, compaction.inputs, []) };
    }
    const { history, retry, versions } = this.#context;
    await history.advance();
    const write = (): Promise<Outputs> => {
      this.merging = compaction;
      return this.#withoutPlanLock(() => this.#writeOutputs(compaction, options)).finally(() => (this.merging = null));
    };
    // The whole compaction is repeated, because a sync that finds no space has lost the data that
    // it should have made durable.
    const { written, opened } = await retry.run('compaction', write, 'fail');
    const readBytes = totalBytes(compaction.inputs) + totalBytes(compaction.outputInputs);
    const writtenBytes = totalBytes(written);
    this.readBytes += readBytes;
    this.writtenBytes += writtenBytes;
    // A new table in level 0 would count as the newest one. So a purge that has found rows to keep there is undone.
    const isUndone = compaction.outputLevel === 0 && written.length > 0;
    if (isUndone) await this.#discard(written, opened);
    const drainedTables = isUndone ? 0 : await this.#install(compaction, written, opened);
    // The next step of a purge needs the space of these inputs.
    if (compaction.isPurge) await versions.whenRemoved();
    return { readBytes, writtenBytes, drainedTables };
  }

  async #writeOutputs(compaction: Compaction, options: RunOptions): Promise<Outputs> {
    const { versions, retry, store } = this.#context;
    // Pinned, so that no input is removed while workers read it.
    const view = versions.pin();
    const written: TableFile[] = [];
    const opened: OpenTable[] = [];
    try {
      await this.#merge(view, compaction, options, written);
      await makeTablesDurable(this.#context, written);
      for (const table of written) opened.push(await retry.run('table open', () => store.open(table)));
      return { written, opened };
    } catch (error) {
      await this.#discard(written, opened);
      throw error;
    } finally {
      versions.unpin(view);
    }
  }

  /** Adds the new tables to `written` in row order. Rejects only when all workers have ended, so no file is missed. */
  async #merge(view: TreeView, compaction: Compaction, options: RunOptions, written: TableFile[]): Promise<void> {
    const { damage } = this.#context;
    const failures: unknown[] = [];
    const mergePart = async (part: Subcompaction): Promise<void> => {
      const note = newDamageNote();
      const base = this.#sliceBase(view, part, note, options.patch);
      const ballastBytes = compaction.isPurge ? Math.min(base.targetBytes, mostOutputBytes(part)) : 0;
      let resumeAfter = part.after;
      do {
        if (options.isDeferred?.() === true) throw new CompactionDeferred();
        const output = await this.#runSlice(base, resumeAfter, ballastBytes).finally(() => damage.takeNote(note));
        if (output.table !== null) written.push(output.table);
        resumeAfter = output.resumeAfter;
      } while (resumeAfter !== null && failures.length === 0);
    };
    // Throttled writes leave the main thread's core idle, so the worker of urgent jobs takes an additional part.
    const { threads, hasLittleMemory } = this.#context;
    const parts = splitCompaction(compaction, threads + (this.#isUrgent() && !hasLittleMemory ? 1 : 0));
    await Promise.all(parts.map((part) => mergePart(part).catch((error: unknown) => void failures.push(error))));
    if (failures.length > 0) throw failures.find((error) => !(error instanceof CompactionDeferred)) ?? failures[0];
    written.sort((a, b) => compareBytes(a.smallestRow, b.smallestRow));
  }

  #runSlice(base: SliceBase, resumeAfter: Uint8Array | null, ballastBytes: number): Promise<CompactionSliceOutput> {
    const { executor, retry, store, versions, flushesWaiting, closing } = this.#context;
    const slice = async (): Promise<CompactionSliceOutput> => {
      const fileNumber = await versions.allocateFileNumber();
      const urgent = !this.#hasUrgentSlice && this.#isUrgent();
      if (urgent) this.#hasUrgentSlice = true;
      const stopFlags = urgent ? [closing, flushesWaiting] : [closing];
      const input = { ...base, resumeAfter, fileNumber, path: store.path(fileNumber), stopFlags };
      try {
        return await store.write(fileNumber, ballastBytes, (isPreallocated) =>
          executor.run('compactionSlice', { ...input, isPreallocated }, urgent ? 'urgent' : 'background'),
        );
      } finally {
        if (urgent) this.#hasUrgentSlice = false;
      }
    };
    // Fail instead of waiting for space, because the earlier slices occupy space that a flush may need.
    return retry.run('compaction slice', slice, 'fail');
  }

  #sliceBase(view: TreeView, compaction: Subcompaction, note: DamageNote, offered: TablePatch | undefined): SliceBase {
    const { store, damage, tableOptions, targetTableBytes } = this.#context;
    const { version } = view;
    const inputs = [...compaction.inputs, ...compaction.outputInputs];
    const smallest = inputs.map((table) => table.smallestRow).reduce((a, b) => (compareBytes(a, b) <= 0 ? a : b));
    const largest = inputs.map((table) => table.largestRow).reduce((a, b) => (compareBytes(a, b) >= 0 ? a : b));
    const patch = inputs.some(({ fileNumber }) => fileNumber === offered?.table.file.fileNumber) ? offered! : null;
    // The holes of a patch refer to the blocks of its own reader, which may not be the current reader.
    const patchTables = patch === null ? [] : [patch.table, ...patch.tables];
    const openTables = new Map([...view.levels.flat(), ...patchTables].map((open) => [open.file.fileNumber, open]));
    const share = ({ fileNumber }: TableFile): SharedTable => ({
      ...shareTable(openTables.get(fileNumber)!, store.path(fileNumber), note),
      // A merge needs no filter, and a worker would keep the filter's memory until its next garbage collection.
      filter: new Uint8Array(0),
    });
    const holesOf = ({ fileNumber }: TableFile): readonly Hole[] =>
      fileNumber === patch?.table.file.fileNumber ? patch.holes : damage.deadHoles(fileNumber);
    const isWhole = (file: TableFile): boolean => holesOf(file).length === 0;
    // Each run of blocks between the holes of a table is merged like a table of its own.
    const shareRuns = (file: TableFile): SharedTable[] => {
      const { index } = openTables.get(file.fileNumber)!.reader.meta;
      return intactRuns(index, holesOf(file)).map((run) => ({ ...share(file), index: run.arrays }));
    };
    const runs = inputs.filter((file) => !isWhole(file)).flatMap(shareRuns);
    const level0 = compaction.level === 0 ? compaction.inputs.filter(isWhole).map(share) : [];
    const levels = compaction.level === 0 ? [compaction.outputInputs] : [compaction.inputs, compaction.outputInputs];
    if (patch !== null) levels.push(patch.tables.map(({ file }) => file));
    const olderRows = [];
    for (let level = compaction.outputLevel + 1; level < MAX_LEVELS; level++) {
      olderRows.push(rowRangesOf(overlapping(version.levels[level]!, smallest, largest)));
    }
    return {
      overlapping: [...level0, ...runs],
      sorted: levels.map((tables) => tables.filter(isWhole).map(share)).filter((tables) => tables.length > 0),
      lastRow: compaction.lastRow,
      targetBytes: compaction.targetBytes ?? targetTableBytes,
      table: tableOptions,
      keys: store.keys,
      floor: version.historyFloor,
      liveReplicas: [...version.liveReplicas],
      olderRows,
      ...(compaction.isPurge && { outside: shareOutside(tablesOutside(view, inputs), store, note) }),
    };
  }

  async #discard(written: readonly TableFile[], opened: readonly OpenTable[]): Promise<void> {
    const { store } = this.#context;
    for (const { file } of opened) await store.close(file.fileNumber);
    for (const { fileNumber } of written) await store.remove(fileNumber).catch(() => {});
  }

  /** Resolves with the number of tables by which the backlog has fallen. */
  async #install(compaction: Compaction, tables: readonly TableFile[], opened: readonly OpenTable[]): Promise<number> {
    const { versions, limits } = this.#context;
    const overflowTables = (): number => {
      const { version } = versions.current;
      return backlogTables(version, limits) - version.levels[0]!.length;
    };
    const overflowBefore = overflowTables();
    const { level, outputLevel, inputs, outputInputs, piece } = compaction;
    const merged = piece === undefined || piece.lastRow === null ? inputs : [];
    const largest = inputs.map((table) => table.largestRow).reduce((a, b) => (compareBytes(a, b) >= 0 ? a : b));
    failpoint('engine-tables-compacted');
    await versions.commit(
      () => ({
        removed: [
          ...merged.map(({ fileNumber }) => ({ level, fileNumber })),
          ...outputInputs.map(({ fileNumber }) => ({ level: outputLevel, fileNumber })),
        ],
        added: tables.map((table) => ({ level: outputLevel, table })),
        pointers: level === 0 || level === outputLevel ? [] : [{ level, row: largest }],
      }),
      opened,
    );
    // A flush may have added to level 0 meanwhile.
    return (level === 0 ? merged.length : 0) + overflowBefore - overflowTables();
  }
}

type WithoutPlanLock = (work: () => Promise<Outputs>) => Promise<Outputs>;
type Outputs = { readonly written: TableFile[]; readonly opened: OpenTable[] };
type SliceBase = Omit<CompactionSliceInput, 'resumeAfter' | 'fileNumber' | 'path' | 'stopFlags'>;
