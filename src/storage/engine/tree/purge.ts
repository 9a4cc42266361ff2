// An ordinary compaction drops a deleted value only when it merges the value with its tombstone, and may need space for
// whole levels on the way. A purge frees space on a full disk. It rewrites one table at a time, and looks up each row
// in the other tables instead of merging them. So it needs space only for what stays of one table, and a table that
// holds only garbage is dropped without writing (rule full-disks-can-be-emptied).
//
// A pass samples every table, which is wasted on a disk full of live data. So passes that free nothing become rarer,
// until there is a sign of new garbage.

import type { Revision } from '../../../base/times.ts';
import { planLevel, planRewrite, type Compaction } from '../../lsm/compaction/picker.ts';
import { splitCompaction } from '../../lsm/compaction/subcompactions.ts';
import { totalBytes, type TableFile } from '../../lsm/version/table-file.ts';
import { isOutOfSpace } from '../../../ports/disk.ts';
import { isCorruption, newDamageNote } from '../damage/read-errors.ts';
import { EngineClosing } from '../retry.ts';
import { shareTable } from '../shared-scan.ts';
import type { Compactor } from './compactor.ts';
import type { CompactorContext } from './tree-context.ts';
import { shareOutside, overlappingTables, tablesOutside } from './outside-tables.ts';

/** A table with less garbage than this is not rewritten. */
const MIN_GARBAGE_SHARE = 1 / 32;
/** A log that is full may never let the history floor rise. */
const MAX_FLOOR_WAIT_MS = 5000;
/** The backoff skips at most this many rounds in a small store. */
const MAX_SKIPPED_ROUNDS = 3;
/** A large store may skip more rounds, until it samples this many tables for each round. */
const TABLES_PER_ROUND = 32;

export interface PurgeContext extends Pick<
  CompactorContext,
  'versions' | 'store' | 'history' | 'executor' | 'retry' | 'space' | 'damage' | 'onError'
> {
  readonly compactor: Compactor;
}

export class Purge {
  readonly #context: PurgeContext;
  #running: Promise<void> | null = null;
  #floor: Revision = 0;
  #allowFloor: () => Promise<void> = () => Promise.resolve();
  /** The number of consecutive passes that freed nothing. */
  #futilePasses = 0;
  #skippedRounds = 0;
  /** The last pass saw the garbage up to this history floor. */
  #passedFloor: Revision = 0;

  constructor(context: PurgeContext) {
    this.#context = context;
  }

  /** Counts a round, and returns false if the backoff skips that round. */
  isDue(floor: Revision): boolean {
    const tables = this.#context.versions.current.levels.flat();
    const isNew = (revision: Revision): boolean => revision > this.#passedFloor && revision <= floor;
    const hasNewGarbage = tables.some(({ file, reader }) => {
      const { quarterGarbageRevision, tombstoneCount } = reader.meta.properties;
      return isNew(quarterGarbageRevision) || (tombstoneCount > 0 && isNew(file.largestRevision));
    });
    if (hasNewGarbage) this.resetBackoff();
    const limit = Math.max(MAX_SKIPPED_ROUNDS, tables.length / TABLES_PER_ROUND);
    return this.#skippedRounds++ >= Math.min(2 ** (this.#futilePasses - 1) - 1, limit);
  }

  resetBackoff(): void {
    this.#futilePasses = 0;
  }

  /**
   * Passes over all tables once, or joins the pass that is running. The history floor can reach `floor` after
   * `allowFloor`. That call takes space in the log, so it is made only if there is garbage.
   */
  run(floor: Revision, allowFloor: () => Promise<void>): Promise<void> {
    this.#floor = floor;
    this.#allowFloor = allowFloor;
    return (this.#running ??= this.#pass()
      .catch((error: unknown) => {
        if (!(error instanceof EngineClosing)) this.#context.onError(error);
      })
      .finally(() => (this.#running = null)));
  }

  /** The oldest tables come first, because a tombstone can go only after the versions that it hides. */
  async #pass(): Promise<void> {
    const { versions } = this.#context;
    const { levels } = versions.current.version;
    const floor = this.#floor;
    for (const [level, tables] of [...levels.entries()].toReversed()) {
      for (const table of tables.toReversed()) await this.#attempt(() => this.#planRewrite(level, table));
    }
    for (const table of levels[0]!.toReversed()) await this.#attempt(() => this.#planDrain(table));
    const hasFreed = totalBytes(versions.current.version.levels.flat()) < totalBytes(levels.flat());
    this.#futilePasses = hasFreed ? 0 : this.#futilePasses + 1;
    this.#skippedRounds = 0;
    this.#passedFloor = Math.min(floor, this.#floor);
  }

  async #attempt(plan: () => Promise<readonly Compaction[] | null>): Promise<void> {
    try {
      await this.#context.compactor.runPlanned(plan);
    } catch (error) {
      // Another table may fit, or be readable.
      if (!isOutOfSpace(error) && !isCorruption(error)) throw error;
    }
  }

  async #planRewrite(level: number, table: TableFile): Promise<Compaction[] | null> {
    const share = await this.#garbageShare(level, table);
    // File numbers order level 0, so a table there can be dropped, but not replaced.
    if (share === null || share < (level === 0 ? 1 : MIN_GARBAGE_SHARE)) return null;
    return this.#fits((1 - share) * table.sizeBytes) ? [{ ...planRewrite(level, table), isPurge: true }] : null;
  }

  /** Merges the oldest table of level 0 into level 1, with one commit for each table of level 1. */
  async #planDrain(table: TableFile): Promise<Compaction[] | null> {
    const share = await this.#garbageShare(0, table);
    const { version } = this.#context.versions.current;
    if (share === null || version.levels[0]!.at(-1)!.fileNumber !== table.fileNumber) return null;
    const whole: Compaction = { ...planLevel(version, 0, [table]), trivialMove: false, isPurge: true };
    const largestBytes = Math.max(0, ...whole.outputInputs.map(({ sizeBytes }) => sizeBytes));
    if (!this.#fits((1 - share) * table.sizeBytes + largestBytes)) return null;
    return splitCompaction(whole, Infinity, 1).map((piece) => ({ ...piece, piece }));
  }

  #fits(bytes: number): boolean {
    return bytes <= Math.max(0, this.#context.space.roomBytes);
  }

  /** Null if the table has left the level, or if a damaged table is in the way. */
  async #garbageShare(level: number, table: TableFile): Promise<number | null> {
    const { history, retry } = this.#context;
    const share = await this.#sample(level, table);
    if (share === null || share < MIN_GARBAGE_SHARE || this.#floor <= history.attainable) return share;
    await Promise.race([this.#allowFloor(), retry.sleep(MAX_FLOOR_WAIT_MS)]);
    this.#floor = history.attainable;
    return this.#sample(level, table);
  }

  async #sample(level: number, table: TableFile): Promise<number | null> {
    const { versions, store, executor, retry, damage } = this.#context;
    const view = versions.pin();
    const note = newDamageNote();
    try {
      const open = overlappingTables(view, level, table).find(({ file }) => file.fileNumber === table.fileNumber);
      if (open === undefined) return null;
      const outside = tablesOutside(view, [table]);
      const needed = new Set([open, ...outside.flat()].map(({ file }) => file.fileNumber));
      if (damage.tables.some(({ fileNumber }) => needed.has(fileNumber))) return null;
      const input = {
        table: shareTable(open, store.path(table.fileNumber), note),
        outside: shareOutside(outside, store, note),
        keys: store.keys,
        floor: this.#floor,
        liveReplicas: [...view.version.liveReplicas],
      };
      return await retry.run('garbage sample', () => executor.run('sampleGarbage', input, 'background'));
    } finally {
      damage.takeNote(note);
      versions.unpin(view);
    }
  }
}
