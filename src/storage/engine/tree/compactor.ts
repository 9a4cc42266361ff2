import { REVISIONS_PER_MS, type Revision } from '../../../base/times.js';
import type { TableOptions } from '../../lsm/table/table-builder.js';
import type { Compaction, CompactionLimits } from '../../lsm/compaction/picker.js';
import { canRun, drainLevel0, pickAround, planRemoval } from '../../lsm/compaction/detours.js';
import { pickGarbage, type GarbageLimits } from '../../lsm/compaction/garbage.js';
import { backlogTables, deadTables, mostOutputBytes, pickFromLevel, planRewrite } from '../../lsm/compaction/picker.js';
import { rangesOf } from '../../lsm/compaction/older-rows.js';
import { splitCompaction, type Subcompaction } from '../../lsm/compaction/subcompactions.js';
import { compareBytes } from '../../../base/bytes.js';
import { CairnError } from '../../../base/errors.js';
import { failpoint } from '../../../base/failpoints.js';
import type { Logger } from '../../../base/logger.js';
import { Semaphore } from '../../../base/semaphore.js';
import { totalBytes, type TableFile } from '../../lsm/version/table-file.js';
import { MAX_LEVELS, overlapping, type Version } from '../../lsm/version/version.js';
import { isOutOfSpace, type Disk } from '../../../ports/disk.js';
import type { Executor } from '../../../ports/executor.js';
import { intactRuns, type Hole } from '../damage/holes.js';
import { isCorruption, newDamageNote, type DamageNote } from '../damage/read-errors.js';
import type { TableDamage } from '../damage/table-damage.js';
import type { CompactionSliceInput, CompactionSliceOutput } from '../jobs/compaction-slice.js';
import type { EngineJobs } from '../jobs/jobs.js';
import type { SharedTable } from '../jobs/sync-block-source.js';
import { EngineClosing, isMoreSpace, type Retry } from '../retry.js';
import { shareTable } from '../shared-scan.js';
import { makeTablesDurable } from './durable-tables.js';
import type { History } from './history.js';
import { shareOutside, tablesOutside } from './outside-tables.js';
import type { OpenTable, TableStore } from './table-store.js';
import type { TreeView, VersionSet } from './version-set.js';
import type { DiskSpace } from '../../space/disk-space.js';

/**
 * A table is rewritten when a quarter of it is garbage, which exceeds the normal space amplification of the levels. It
 * is also rewritten when it has contained garbage for a day, which costs at most one rewrite per day.
 */
const GARBAGE: GarbageLimits = { share: 0.25, age: 86_400_000 * REVISIONS_PER_MS };
/** How often the compactor looks for space when a compaction found too little. */
const SPACE_CHECK_MS = 1000;
/** The pause after a compaction failed with `corruption`. The verification of the damaged table usually ends it. */
const CORRUPTION_PAUSE_MS = 10_000;

/** Ends a merge because of `Compactor.defer`. */
class CompactionDeferred extends Error {}

/** What one compaction has cost. */
export interface CompactionWork {
  readonly readBytes: number;
  readonly writtenBytes: number;
}

/** Tables that take the place of a damaged table's holes. They are not part of the tree, and are in row order. */
export interface TablePatch {
  readonly table: OpenTable;
  readonly holes: readonly Hole[];
  readonly tables: readonly OpenTable[];
}

/** What compactions and imports of replicas share. */
export interface TreeContext {
  readonly versions: VersionSet;
  readonly store: TableStore;
  readonly history: History;
  readonly disk: Disk;
  readonly space: DiskSpace;
  readonly executor: Executor<EngineJobs>;
  readonly retry: Retry;
  readonly tablesDirectory: string;
  readonly limits: CompactionLimits;
  readonly targetTableBytes: number;
  readonly table: Partial<TableOptions>;
  /** An Int32: above 0 when the engine closes. */
  readonly closing: SharedArrayBuffer;
  /** Called for a failure that must end the node. */
  readonly onError: (error: unknown) => void;
}

export interface CompactorContext extends TreeContext {
  /** With a backlog of this many tables, writes are slowed down, and compaction is urgent. */
  readonly urgentLevel0Tables: number;
  /**
   * Disk space that compactions leave to flushes, so that they never make the node refuse writes.
   */
  readonly flushSpaceBytes: number;
  /** An Int32: above 0 while a flush waits for the worker of urgent jobs. */
  readonly flushesWaiting: SharedArrayBuffer;
  /** The number of workers that may share one compaction. */
  readonly threads: number;
  /** Each part of a compaction holds a block of every input, which can take more than a small node has left. */
  readonly hasLittleMemory: boolean;
  /** False: only `compactAll` compacts. */
  readonly automatic: boolean;
  readonly damage: TableDamage;
  readonly logger: Logger;
}

/**
 * Keeps the levels within their limits, one compaction at a time. A compaction makes the history
 * floor durable, merges its inputs in slices, syncs the new tables and their directory, and writes
 * the manifest edit. The inputs are removed when nobody reads them any more. A crash in between
 * leaves the old tables or the new ones, and files that the next start removes.
 *
 * Several workers may merge different rows of one compaction (rule subcompactions-commit-together).
 */
export class Compactor {
  readonly #context: CompactorContext;
  /**
   * Held while a compaction is planned or committed, because a plan relies on the tables below level 0. An import holds
   * this lock to add such tables. The lock is free during the merge, which can take minutes.
   */
  readonly #planLock = new Semaphore(1);
  #merging: Compaction | null = null;
  /** Set during `mergePatch`. */
  #patch: TablePatch | null = null;
  #running: Promise<void> | null = null;
  #wanted = false;
  #fullWanted: ((refusal: CairnError | null) => void)[] = [];
  #garbageWanted = false;
  #garbageWork: CompactionWork | null = null;
  /** The free space at which garbage collection last ran out of space, or -1. */
  #tooFewBytesForGarbage = -1;
  /** Work that must not run during a compaction. */
  readonly #others: (() => Promise<void>)[] = [];
  #isShortOfSpace = false;
  /** The free space that was insufficient for the most urgent compaction, or -1. */
  #tooFewBytes = -1;
  #isWaiting = false;
  #deferrals = 0;
  /** The latest compaction that no caller waits for. */
  #automatic: Compaction | null = null;
  /** True if the last automatic compaction failed with `corruption`. */
  #hasMetCorruption = false;
  /** Urgent jobs have only one worker, so the slices of other subcompactions stay in the background. */
  #hasUrgentSlice = false;
  /** Never cleared: there are no compactions after a failure. */
  #failure: Error | null = null;
  #backlog: { readonly version: Version; readonly tables: number } | null = null;
  compactions = 0;
  readBytes = 0;
  writtenBytes = 0;

  constructor(context: CompactorContext) {
    this.#context = context;
  }

  /** The error that stopped compaction, or null. */
  get failure(): Error | null {
    return this.#failure;
  }

  /** Whether damaged tables keep level 0 from being compacted. */
  get isBlocked(): boolean {
    const { versions, damage } = this.#context;
    const { version } = versions.current;
    return (
      this.#hasMetCorruption || (version.levels[0]!.length > 0 && drainLevel0(version, damage.quarantined) === null)
    );
  }

  /** There is not enough disk space for the whole of the most urgent compaction. */
  get isShortOfSpace(): boolean {
    return this.#isShortOfSpace;
  }

  /** The compaction whose tables are being written. It does not change during `pause`. */
  get merging(): Compaction | null {
    return this.#merging;
  }

  /** See `backlogTables` in picker.ts. Every write asks, so the result is kept until the tree changes. */
  get backlogTables(): number {
    const { version } = this.#context.versions.current;
    if (this.#backlog?.version !== version)
      this.#backlog = { version, tables: backlogTables(version, this.#context.limits) };
    return this.#backlog.tables;
  }

  get #isUrgent(): boolean {
    return this.backlogTables >= this.#context.urgentLevel0Tables;
  }

  get running(): boolean {
    return this.#running !== null;
  }

  /** Runs the compactions that the levels need. Call it when the tree has changed. */
  wake(): void {
    if (this.#failure !== null) return;
    this.#wanted = true;
    this.#start();
  }

  /**
   * Stops automatic compactions for this long, unless writes or the disk space depend on them. A running compaction
   * is given up after its current slice.
   */
  defer(durationMs: number): void {
    this.#deferrals++;
    void this.#context.retry.sleep(durationMs).then(() => this.#deferrals--);
  }

  get #isDeferred(): boolean {
    const { space, retry } = this.#context;
    return this.#deferrals > 0 && !this.#isUrgent && !space.isInReserve && !retry.needsSpace;
  }

  /** No compaction begins or commits until `work` has settled. A merge that has begun continues. */
  pause(work: () => Promise<void>): Promise<void> {
    return this.#planLock.run(work);
  }

  /**
   * Runs `work` while no compaction is planned or running. It waits for the running compaction, but not for those that
   * are due. It also runs when compaction has stopped after a failure.
   */
  between(work: () => Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#others.push(() => work().then(resolve, reject));
      this.#start();
    });
  }

  /**
   * Runs the compactions that `plan` returns, between two others. False if it returns none. A failure
   * goes to the caller alone, and does not stop the other compactions.
   */
  async runPlanned(plan: () => Promise<Compaction | readonly Compaction[] | null>): Promise<boolean> {
    let hasRun = false;
    await this.between(async () => {
      const planned = await plan();
      if (planned === null) return;
      for (const compaction of [planned].flat()) await this.#compact(compaction);
      hasRun = true;
      this.wake();
    });
    return hasRun;
  }

  /** Compacts until the damaged table has left the tree. A failure goes to the caller alone. */
  mergePatch(patch: TablePatch): Promise<void> {
    const { versions, space, flushSpaceBytes } = this.#context;
    const { fileNumber } = patch.table.file;
    const isLive = (): boolean => versions.current.version.levels.flat().some((file) => file.fileNumber === fileNumber);
    const patchBytes = totalBytes(patch.tables.map(({ file }) => file));
    return this.between(async () => {
      this.#patch = patch;
      try {
        while (isLive()) {
          const spaceBytes = (await space.freeBytes()) - flushSpaceBytes;
          const step = planRemoval(versions.current.version, fileNumber, this.#unreadable);
          if (step === null) throw new CairnError('corruption', 'other damaged tables must be repaired first');
          if (mostOutputBytes(step) + patchBytes >= spaceBytes)
            throw new CairnError('disk_full', 'not enough disk space to rewrite the table');
          await this.#compact(step);
        }
      } finally {
        this.#patch = null;
        this.wake();
      }
    });
  }

  /** The quarantined tables that have no patch. */
  get #unreadable(): ReadonlySet<number> {
    const patched = this.#patch?.table.file.fileNumber;
    return new Set([...this.#context.damage.quarantined].filter((fileNumber) => fileNumber !== patched));
  }

  /**
   * Moves all data into the lowest level that has any, and drops everything that may be dropped.
   * Rejects with `disk_full` when there is too little space, and with `corruption` at a damaged table. Resolves also when
   * compaction has stopped after a failure.
   */
  compactAll(): Promise<void> {
    if (this.#failure !== null) return Promise.resolve();
    const done = new Promise<void>((resolve, reject) => {
      this.#fullWanted.push((refusal) => (refusal === null ? resolve() : reject(refusal)));
    });
    this.wake();
    return done;
  }

  /** Whether `collectGarbage` would have work if the history floor could go to `floor`. */
  async hasGarbage(floor: Revision): Promise<boolean> {
    const { automatic, space } = this.#context;
    if (!automatic || this.running || this.#failure !== null || this.#garbageAt(floor) === null) return false;
    if (this.#tooFewBytesForGarbage === -1) return true;
    // Each attempt would fill the disk again.
    return isMoreSpace(await space.freeBytes(), this.#tooFewBytesForGarbage);
  }

  /**
   * Runs one compaction only to remove garbage. Null if there is too little of it, or other work,
   * or no space.
   */
  async collectGarbage(): Promise<CompactionWork | null> {
    if (!this.#context.automatic || this.running) return null;
    this.#garbageWanted = true;
    this.#garbageWork = null;
    this.wake();
    await this.idle();
    return this.#garbageWork;
  }

  async idle(): Promise<void> {
    while (this.#running !== null) await this.#running;
  }

  #start(): void {
    // Start asynchronously: `#run` ends by clearing `#running`, which must happen after this assignment.
    this.#running ??= Promise.resolve().then(() => this.#run());
  }

  async #run(): Promise<void> {
    await this.#planLock.acquire();
    try {
      for (;;) {
        await this.#letOthers();
        if (!this.#wanted || this.#failure !== null || this.#context.retry.closing) break;
        this.#wanted = false;
        const waiters = this.#fullWanted.splice(0);
        let refusal: CairnError | null = null;
        try {
          if (waiters.length > 0) await this.#compactAll();
        } catch (cause) {
          if (isCorruption(cause)) refusal = cause;
          else if (!isOutOfSpace(cause)) throw cause;
          else
            refusal = new CairnError(
              'disk_full',
              'not enough disk space to rewrite all tables; free some space and retry',
              { cause },
            );
        } finally {
          for (const done of waiters) done(refusal);
        }
        if (this.#context.automatic) await this.#compactWhereNeeded();
      }
    } catch (error) {
      if (!(error instanceof EngineClosing)) this.#fail(error);
    } finally {
      this.#planLock.release();
      this.#running = null;
      for (const done of this.#fullWanted.splice(0)) done(null);
      if (this.#others.length > 0) this.#start();
    }
  }

  async #letOthers(): Promise<void> {
    this.#planLock.release();
    await this.#planLock.acquire();
    for (let work = this.#others.shift(); work !== undefined; work = this.#others.shift()) await work();
  }

  #fail(error: unknown): void {
    this.#failure = error instanceof Error ? error : new Error(String(error));
    this.#context.onError(error);
  }

  async #compactWhereNeeded(): Promise<void> {
    const { retry, space, logger } = this.#context;
    while (!retry.closing && this.#fullWanted.length === 0) {
      await this.#letOthers();
      if (this.#isDeferred) return this.#lookAgain();
      await this.#dropDeadTables();
      const needed = await this.#pick();
      const compaction = needed ?? this.#pickGarbage();
      if (compaction === null) {
        this.#hasMetCorruption = false;
        return;
      }
      this.#automatic = compaction;
      try {
        const work = await this.#compact(compaction);
        if (needed === null) this.#garbageWork = work;
        this.#tooFewBytesForGarbage = -1;
        this.#hasMetCorruption = false;
      } catch (error) {
        if (error instanceof CompactionDeferred) continue;
        if (isCorruption(error)) {
          if (!this.#hasMetCorruption)
            logger.warn({ error: error.message }, 'a compaction could not read a damaged table, and will be retried');
          this.#hasMetCorruption = true;
          this.#lookAgain(CORRUPTION_PAUSE_MS);
          return;
        }
        if (!isOutOfSpace(error)) throw error;
        this.#tooFewBytes = await space.freeBytes();
        if (needed === null) this.#tooFewBytesForGarbage = this.#tooFewBytes;
        // Retry later, because the reported free space may be unusable, for example because of a quota.
        this.#lookAgain();
        return;
      }
    }
  }

  /**
   * The most urgent compaction that there is space for. When none is sure to fit, it picks the most
   * urgent one anyway, because much of its inputs may be garbage.
   */
  async #pick(): Promise<Compaction | null> {
    const { versions, limits, damage, flushSpaceBytes, space } = this.#context;
    const freeBytes = await space.measure();
    const { version } = versions.current;
    const spaceBytes = Math.max(0, freeBytes - flushSpaceBytes);
    const removal = this.#pickRemoval(spaceBytes);
    if (removal !== null) return removal;
    const urgent = pickAround(version, limits, damage.quarantined);
    const fitting = pickAround(version, limits, damage.quarantined, spaceBytes);
    const isShortOfSpace = fitting?.level !== urgent?.level || fitting?.inputs.length !== urgent?.inputs.length;
    if (isShortOfSpace && versions.isRemoving) {
      await versions.whenRemoved();
      return await this.#pick();
    }
    this.#isShortOfSpace = isShortOfSpace;
    if (!this.#isShortOfSpace) this.#tooFewBytes = -1;
    if (fitting !== null || urgent === null) return fitting;
    if (isMoreSpace(freeBytes, this.#tooFewBytes)) return urgent;
    this.#lookAgain();
    return null;
  }

  /** A step towards rewriting a damaged table whose holes no live replica needs. */
  #pickRemoval(spaceBytes: number): Compaction | null {
    const { versions, damage } = this.#context;
    for (const { fileNumber } of damage.tables) {
      if (damage.quarantined.has(fileNumber)) continue;
      const step = planRemoval(versions.current.version, fileNumber, damage.quarantined);
      if (step !== null && mostOutputBytes(step) < spaceBytes) return step;
    }
    return null;
  }

  #lookAgain(delayMs = SPACE_CHECK_MS): void {
    if (this.#isWaiting) return;
    this.#isWaiting = true;
    void this.#context.retry.sleep(delayMs).then(() => {
      this.#isWaiting = false;
      this.wake();
    });
  }

  #pickGarbage(): Compaction | null {
    const { history, flushesWaiting } = this.#context;
    if (!this.#garbageWanted) return null;
    this.#garbageWanted = false;
    if (Atomics.load(new Int32Array(flushesWaiting), 0) > 0) return null;
    return this.#garbageAt(history.attainable);
  }

  #garbageAt(floor: Revision): Compaction | null {
    const { version, levels } = this.#context.versions.current;
    const readers = new Map(levels.flat().map(({ file, reader }) => [file.fileNumber, reader]));
    const { quarantined } = this.#context.damage;
    return pickGarbage(version, (table) => readers.get(table.fileNumber)!.meta.properties, floor, GARBAGE, quarantined);
  }

  async #compactAll(): Promise<void> {
    const { versions } = this.#context;
    await this.#dropDeadTables();
    const deepest = versions.current.version.levels.findLastIndex((tables) => tables.length > 0);
    // Tables of level 0 overlap each other, so they move down even when no other level has tables.
    const bottom = Math.max(1, deepest);
    const untouched = new Set(versions.current.version.levels[bottom]!.map((table) => table.fileNumber));
    for (let level = 0; level < bottom; level++) {
      for (;;) {
        await this.#letOthers();
        const step = pickFromLevel(versions.current.version, level);
        if (step === null) break;
        await this.#compact(step);
        await versions.whenRemoved();
      }
    }
    for (const table of versions.current.version.levels[bottom]!) {
      await this.#letOthers();
      // A key rotation may have replaced the table meanwhile.
      const isCurrent = versions.current.version.levels[bottom]!.some(
        ({ fileNumber }) => fileNumber === table.fileNumber,
      );
      if (isCurrent && untouched.has(table.fileNumber)) await this.#compact(planRewrite(bottom, table));
      await versions.whenRemoved();
    }
  }

  async #dropDeadTables(): Promise<void> {
    const { versions, space } = this.#context;
    const dead = deadTables(versions.current.version);
    if (dead.length === 0) return;
    for (const { table } of dead) versions.removeSlowly(table.fileNumber, () => space.isInReserve);
    await versions.commit((version) => ({
      removed: deadTables(version).map(({ level, table }) => ({ level, fileNumber: table.fileNumber })),
    }));
  }

  async #compact(compaction: Compaction): Promise<CompactionWork> {
    if (!canRun(compaction, this.#unreadable)) {
      throw new CairnError(
        'corruption',
        'cannot compact a damaged table until its data has been repaired from other nodes',
      );
    }
    this.compactions++;
    if (compaction.trivialMove) {
      await this.#install(compaction, compaction.inputs, []);
      return { readBytes: 0, writtenBytes: 0 };
    }
    const { history, retry, versions } = this.#context;
    await history.advance();
    // The whole compaction is repeated, because a sync that finds no space has lost the data that
    // it should have made durable.
    const { written, opened } = await retry.run('compaction', () => this.#writeOutputs(compaction), 'fail');
    const readBytes = totalBytes(compaction.inputs) + totalBytes(compaction.outputInputs);
    const writtenBytes = totalBytes(written);
    this.readBytes += readBytes;
    this.writtenBytes += writtenBytes;
    // A new table in level 0 would count as the newest one. So a purge that has found rows to keep there is undone.
    if (compaction.outputLevel === 0 && written.length > 0) await this.#discard(written, opened);
    else await this.#install(compaction, written, opened);
    // The next step of a purge needs the space of these inputs.
    if (compaction.isPurge) await versions.whenRemoved();
    return { readBytes, writtenBytes };
  }

  async #writeOutputs(compaction: Compaction): Promise<{ written: TableFile[]; opened: OpenTable[] }> {
    const { versions } = this.#context;
    // Pinned, so that no input is removed while workers read it.
    const view = versions.pin();
    const written: TableFile[] = [];
    const opened: OpenTable[] = [];
    this.#merging = compaction;
    this.#planLock.release();
    try {
      await this.#merge(view, compaction, written);
      await makeTablesDurable(this.#context, written);
      for (const table of written) opened.push(await this.#open(table));
      return { written, opened };
    } catch (error) {
      await this.#discard(written, opened);
      throw error;
    } finally {
      versions.unpin(view);
      await this.#planLock.acquire();
      this.#merging = null;
    }
  }

  /** Adds the new tables to `written` in row order. Rejects only when all workers have ended, so no file is missed. */
  async #merge(view: TreeView, compaction: Compaction, written: TableFile[]): Promise<void> {
    const { damage } = this.#context;
    const failures: unknown[] = [];
    const mergePart = async (part: Subcompaction): Promise<void> => {
      const note = newDamageNote();
      const base = this.#sliceBase(view, part, note);
      const ballastBytes = compaction.isPurge ? Math.min(base.targetBytes, mostOutputBytes(part)) : 0;
      let resumeAfter = part.after;
      do {
        if (compaction === this.#automatic && this.#isDeferred) throw new CompactionDeferred();
        const output: CompactionSliceOutput = await this.#runSlice(base, resumeAfter, ballastBytes).finally(() =>
          damage.takeNote(note),
        );
        if (output.table !== null) written.push(output.table);
        resumeAfter = output.resumeAfter;
      } while (resumeAfter !== null && failures.length === 0);
    };
    // Throttled writes leave the main thread's core idle, so the worker of urgent jobs takes an additional part.
    const { threads, hasLittleMemory } = this.#context;
    const parts = splitCompaction(compaction, threads + (this.#isUrgent && !hasLittleMemory ? 1 : 0));
    await Promise.all(parts.map((part) => mergePart(part).catch((error: unknown) => void failures.push(error))));
    if (failures.length > 0) throw failures.find((error) => !(error instanceof CompactionDeferred)) ?? failures[0];
    written.sort((a, b) => compareBytes(a.smallestRow, b.smallestRow));
  }

  #runSlice(base: SliceBase, resumeAfter: Uint8Array | null, ballastBytes: number): Promise<CompactionSliceOutput> {
    const { executor, retry, store, versions, flushesWaiting, closing } = this.#context;
    const slice = async (): Promise<CompactionSliceOutput> => {
      const fileNumber = await versions.allocateFileNumber();
      const urgent = !this.#hasUrgentSlice && this.#isUrgent;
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

  #sliceBase(view: TreeView, compaction: Subcompaction, note: DamageNote): SliceBase {
    const { store, damage, table, targetTableBytes } = this.#context;
    const { version } = view;
    const inputs = [...compaction.inputs, ...compaction.outputInputs];
    const smallest = inputs.map((table) => table.smallestRow).reduce((a, b) => (compareBytes(a, b) <= 0 ? a : b));
    const largest = inputs.map((table) => table.largestRow).reduce((a, b) => (compareBytes(a, b) >= 0 ? a : b));
    const patch = inputs.some(({ fileNumber }) => fileNumber === this.#patch?.table.file.fileNumber)
      ? this.#patch
      : null;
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
      olderRows.push(rangesOf(overlapping(version.levels[level]!, smallest, largest)));
    }
    return {
      overlapping: [...level0, ...runs],
      sorted: levels.map((tables) => tables.filter(isWhole).map(share)).filter((tables) => tables.length > 0),
      lastRow: compaction.lastRow,
      targetBytes: compaction.targetBytes ?? targetTableBytes,
      table,
      keys: store.keys,
      floor: version.historyFloor,
      liveReplicas: [...version.liveReplicas],
      olderRows,
      ...(compaction.isPurge && { outside: shareOutside(tablesOutside(view, inputs), store, note) }),
    };
  }

  #open(table: TableFile): Promise<OpenTable> {
    return this.#context.retry.run('table open', () => this.#context.store.open(table));
  }

  async #discard(written: readonly TableFile[], opened: readonly OpenTable[]): Promise<void> {
    const { store } = this.#context;
    for (const { file } of opened) await store.close(file.fileNumber);
    for (const { fileNumber } of written) await store.remove(fileNumber).catch(() => {});
  }

  async #install(compaction: Compaction, tables: readonly TableFile[], opened: readonly OpenTable[]): Promise<void> {
    const { level, outputLevel, inputs, outputInputs, piece } = compaction;
    const merged = piece === undefined || piece.lastRow === null ? inputs : [];
    const largest = inputs.map((table) => table.largestRow).reduce((a, b) => (compareBytes(a, b) >= 0 ? a : b));
    failpoint('engine-tables-compacted');
    await this.#context.versions.commit(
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
  }
}

type SliceBase = Omit<CompactionSliceInput, 'resumeAfter' | 'fileNumber' | 'path' | 'stopFlags'>;
