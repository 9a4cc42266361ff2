import { REVISIONS_PER_MS, type Revision } from '../../../base/times.ts';
import type { Compaction } from '../../lsm/compaction/picker.ts';
import { drainLevel0, pickAround, planRemoval } from '../../lsm/compaction/detours.ts';
import { FullCompaction } from '../../lsm/compaction/full-compaction.ts';
import { pickGarbage, type GarbageLimits } from '../../lsm/compaction/garbage.ts';
import { backlogTables, deadTables, mostOutputBytes } from '../../lsm/compaction/picker.ts';
import { CairnError } from '../../../base/errors.ts';
import { Semaphore } from '../../../base/semaphore.ts';
import type { TableProperties } from '../../lsm/table/properties.ts';
import { totalBytes, type TableFile } from '../../lsm/version/table-file.ts';
import type { Version } from '../../lsm/version/version.ts';
import { isOutOfSpace } from '../../../ports/disk.ts';
import { isCorruption } from '../damage/read-errors.ts';
import { EngineClosing, isMoreSpace } from '../retry.ts';
import {
  CompactionDeferred,
  CompactionRunner,
  type CompactionWork,
  type RunOptions,
  type TablePatch,
} from './compaction-runner.ts';
import type { CompactorContext } from './tree-context.ts';
import type { TreeView } from './version-set.ts';

/**
 * A table is rewritten when a quarter of it is garbage, which exceeds the normal space amplification of the levels. It
 * is also rewritten when it has contained garbage for a day, which costs at most one rewrite per day.
 */
const GARBAGE: GarbageLimits = { share: 0.25, age: 86_400_000 * REVISIONS_PER_MS };
/** How often the compactor looks for space when a compaction found too little. */
const SPACE_CHECK_MS = 1000;
/** The pause after a compaction failed with `corruption`. The verification of the damaged table usually ends it. */
const CORRUPTION_PAUSE_MS = 10_000;

/** Keeps the levels within their limits. It decides which compaction runs next, and `runner` executes one at a time. */
export class Compactor {
  readonly runner: CompactionRunner;
  readonly #context: CompactorContext;
  /**
   * A plan relies on the tables below level 0, so an import takes this lock to add such tables. `#run` holds the lock
   * throughout, except between two compactions (`#yieldToOthers`) and during a merge (`#withoutPlanLock`).
   */
  readonly #planLock = new Semaphore(1);
  #running: Promise<void> | null = null;
  #wanted = false;
  #compactAllWaiters: ((refusal: CairnError | null) => void)[] = [];
  #garbageWanted = false;
  #garbageWork: CompactionWork | null = null;
  /** The free space at which garbage collection last ran out of space, or -1. */
  #tooFewBytesForGarbage = -1;
  /** Work that must not run during a compaction. */
  readonly #others: (() => Promise<void>)[] = [];
  #isShortOfSpace = false;
  /** The free space that was insufficient for the most urgent compaction, or -1. */
  #tooFewBytes = -1;
  #isWakeScheduled = false;
  #deferrals = 0;
  /** True if the last automatic compaction failed with `corruption`. */
  #hasMetCorruption = false;
  /** Never cleared: there are no compactions after a failure. */
  #failure: Error | null = null;
  #backlog: { readonly version: Version; readonly tables: number } | null = null;

  constructor(context: CompactorContext) {
    this.#context = context;
    this.runner = new CompactionRunner(context, this.#withoutPlanLock.bind(this), () => this.isPacing);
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

  /** See `backlogTables` in picker.ts. Every write asks, so the result is kept until the tree changes. */
  get backlogTables(): number {
    const { version } = this.#context.versions.current;
    if (this.#backlog?.version !== version)
      this.#backlog = { version, tables: backlogTables(version, this.#context.limits) };
    return this.#backlog.tables;
  }

  /** True from a large backlog on, until compactions have caught up. */
  get isPacing(): boolean {
    return this.#context.pace.isPacing(this.backlogTables);
  }

  get hasLargeBacklog(): boolean {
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
    return this.#deferrals > 0 && !this.hasLargeBacklog && !space.isInReserve && !retry.needsSpace;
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
      for (const compaction of [planned].flat()) await this.#runExtra(compaction);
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
      try {
        while (isLive()) {
          const spaceBytes = (await space.freeBytes()) - flushSpaceBytes;
          const step = planRemoval(versions.current.version, fileNumber, this.runner.unreadable(patch));
          if (step === null) throw new CairnError('corruption', 'other damaged tables must be repaired first');
          if (mostOutputBytes(step) + patchBytes >= spaceBytes)
            throw new CairnError('disk_full', 'not enough disk space to rewrite the table');
          await this.#runExtra(step, { patch });
        }
      } finally {
        this.wake();
      }
    });
  }

  /**
   * Rewrites all present data, and drops everything of it that may be dropped. See `FullCompaction`.
   * Rejects with `disk_full` when there is too little space, and with `corruption` at a damaged table. Resolves also when
   * compaction has stopped after a failure.
   */
  compactAll(): Promise<void> {
    if (this.#failure !== null) return Promise.resolve();
    const done = new Promise<void>((resolve, reject) => {
      this.#compactAllWaiters.push((refusal) => (refusal === null ? resolve() : reject(refusal)));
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

  /** Runs one compaction only to remove garbage. Null if there is too little of it, or other work, or no space. */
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
        await this.#yieldToOthers();
        if (!this.#wanted || this.#failure !== null || this.#context.retry.closing) break;
        this.#wanted = false;
        const waiters = this.#compactAllWaiters.splice(0);
        let refusal: CairnError | null = null;
        try {
          if (waiters.length > 0) await this.#compactAll();
        } catch (cause) {
          refusal = refusalOf(cause);
        } finally {
          for (const done of waiters) done(refusal);
        }
        await this.#compactWhereNeeded(() => this.#compactAllWaiters.length === 0);
        this.#context.pace.paused(this.backlogTables);
      }
    } catch (error) {
      if (!(error instanceof EngineClosing)) this.#fail(error);
    } finally {
      this.#context.pace.paused(this.backlogTables);
      this.#planLock.release();
      this.#running = null;
      for (const done of this.#compactAllWaiters.splice(0)) done(null);
      if (this.#others.length > 0) this.#start();
    }
  }

  async #yieldToOthers(): Promise<void> {
    this.#planLock.release();
    await this.#planLock.acquire();
    for (let work = this.#others.shift(); work !== undefined; work = this.#others.shift()) await work();
  }

  /** A merge can take minutes, so imports must not wait for it. */
  async #withoutPlanLock<T>(work: () => Promise<T>): Promise<T> {
    this.#planLock.release();
    try {
      return await work();
    } finally {
      await this.#planLock.acquire();
    }
  }

  #fail(error: unknown): void {
    this.#failure = error instanceof Error ? error : new Error(String(error));
    this.#context.onError(error);
  }

  /**
   * Runs a compaction that the levels do not need. Level 0 has to wait for it all the same, so its time lowers the pace
   * of writes. The pace forgets that time if no compaction is due afterwards.
   */
  async #runExtra(compaction: Compaction, options?: RunOptions): Promise<CompactionWork> {
    const { pace } = this.#context;
    pace.began();
    const work = await this.runner.run(compaction, options);
    if (work.drainedTables > 0) pace.drained(work.drainedTables);
    return work;
  }

  async #compactWhereNeeded(mayContinue: () => boolean): Promise<void> {
    const { automatic, retry, space, logger, pace } = this.#context;
    while (automatic && !retry.closing && mayContinue()) {
      await this.#yieldToOthers();
      if (this.#isDeferred) return this.#wakeLater();
      await this.#dropDeadTables();
      const needed = await this.#pick();
      if (needed === null) pace.paused(this.backlogTables);
      else pace.began();
      const compaction = needed ?? this.#pickGarbage();
      if (compaction === null) {
        this.#hasMetCorruption = false;
        return;
      }
      try {
        const options = { isDeferred: () => this.#isDeferred };
        if (needed === null) this.#garbageWork = await this.#runExtra(compaction, options);
        else pace.drained((await this.runner.run(compaction, options)).drainedTables);
        this.#tooFewBytesForGarbage = -1;
        this.#hasMetCorruption = false;
      } catch (error) {
        if (error instanceof CompactionDeferred) continue;
        if (isCorruption(error)) {
          if (!this.#hasMetCorruption)
            logger.warn({ error: error.message }, 'a compaction could not read a damaged table, and will be retried');
          this.#hasMetCorruption = true;
          return this.#wakeLater(CORRUPTION_PAUSE_MS);
        }
        if (!isOutOfSpace(error)) throw error;
        this.#tooFewBytes = await space.freeBytes();
        if (needed === null) this.#tooFewBytesForGarbage = this.#tooFewBytes;
        // Retry later, because the reported free space may be unusable, for example because of a quota.
        return this.#wakeLater();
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
    this.#wakeLater();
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

  #wakeLater(delayMs = SPACE_CHECK_MS): void {
    if (this.#isWakeScheduled) return;
    this.#isWakeScheduled = true;
    void this.#context.retry.sleep(delayMs).then(() => {
      this.#isWakeScheduled = false;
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
    const { versions, damage } = this.#context;
    return pickGarbage(versions.current.version, propertiesIn(versions.current), floor, GARBAGE, damage.quarantined);
  }

  /**
   * The needed compactions run between the steps, and may read as many bytes as the steps have read. So each kind gets
   * about half of the time on a saturated node. A level 0 that slows writes down always goes first.
   */
  async #compactAll(): Promise<void> {
    const { versions, history, urgentLevel0Tables } = this.#context;
    await this.#dropDeadTables();
    const floor = await history.advance();
    const full = new FullCompaction(versions.current.version, floor);
    const nextStep = (): Compaction | null => full.nextStep(versions.current.version, propertiesIn(versions.current));
    let allowedReadBytes = this.runner.readBytes;
    const isTurnOfNeeded = (): boolean =>
      this.runner.readBytes < allowedReadBytes || versions.current.version.levels[0]!.length >= urgentLevel0Tables;
    while (nextStep() !== null) {
      await this.#compactWhereNeeded(isTurnOfNeeded);
      await this.#yieldToOthers();
      const step = nextStep();
      if (step !== null) {
        allowedReadBytes += 2 * (await this.#runExtra(step)).readBytes;
        full.finishStep(step);
      }
      await versions.whenRemoved();
    }
    // The pointer of a level is the last row that has left the level, which may be an erased key.
    const pointers = versions.current.version.pointers.flatMap((row, level) =>
      row?.length ? [{ level, row: new Uint8Array(0) }] : [],
    );
    if (pointers.length > 0) await versions.commit(() => ({ pointers }));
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
}

function propertiesIn({ levels }: TreeView): (table: TableFile) => TableProperties {
  const readers = new Map(levels.flat().map(({ file, reader }) => [file.fileNumber, reader]));
  return ({ fileNumber }) => readers.get(fileNumber)!.meta.properties;
}

/** The error for the callers of `compactAll`. Any other cause is thrown, and stops all compactions. */
function refusalOf(cause: unknown): CairnError {
  if (isCorruption(cause)) return cause;
  if (!isOutOfSpace(cause)) throw cause;
  const problem = 'not enough disk space to rewrite all tables; free some space and retry';
  return new CairnError('disk_full', problem, { cause });
}
