import type { Revision } from '../../../base/times.ts';
import type { TableProperties } from '../table/properties.ts';
import { tablesOverlap, type TableFile } from '../version/table-file.ts';
import { MAX_LEVELS, overlapping, type Version } from '../version/version.ts';
import { canRun } from './detours.ts';
import { planLevel0, planDown, planRewrite, type Compaction } from './picker.ts';

type Garbage = Pick<
  TableProperties,
  'entryCount' | 'rowCount' | 'tombstoneCount' | 'rawBytes' | 'earliestGarbageRevision' | 'quarterGarbageRevision'
>;

export interface GarbageLimits {
  /**
   * A table is rewritten when this share of its entries is tombstones and superseded versions, and the history floor
   * has reached all its revisions. It is merged with older tables when it may supersede this share of them.
   */
  readonly share: number;
  /** A table also qualifies when it has contained garbage, or may have superseded older rows, for this long. */
  readonly age: Revision;
}

/**
 * Picks a compaction that only removes garbage, for a tree in which no level needs one. Without it,
 * expired and superseded versions would stay on the disk in ranges that are not written any more.
 * Null when no table is worth it at this history floor.
 *
 * Each step makes progress, so repeated steps come to an end. A table with nothing below it is rewritten within its
 * level, without at least the version of its `earliestGarbageRevision`. Any other table moves a level down. When
 * versions expire one by one, `age` keeps their table from being written for each of them.
 */
export function pickGarbage(
  version: Version,
  garbageOf: (table: TableFile) => Garbage,
  floor: Revision,
  limits: GarbageLimits,
  quarantined: ReadonlySet<number> = new Set(),
): Compaction | null {
  let best: { compaction: Compaction; earliest: Revision } | null = null;
  for (const [level, tables] of version.levels.entries()) {
    for (const table of tables) {
      const garbage = garbageOf(table);
      const earliest = garbage.earliestGarbageRevision;
      if (best !== null && earliest >= best.earliest) continue;
      const isWorthIt =
        holdsGarbage(table, garbage, floor, limits) ||
        mayHideGarbage(table, garbage, olderTables(version, level, table).map(garbageOf), floor, limits);
      const compaction = isWorthIt ? planCollection(version, level, table) : null;
      if (compaction !== null && canRun(compaction, quarantined)) best = { compaction, earliest };
    }
  }
  return best?.compaction ?? null;
}

function planCollection(version: Version, level: number, table: TableFile): Compaction | null {
  // The tables of level 0 overlap, so they can only move down together.
  if (level === 0) return planLevel0(version);
  return olderTables(version, level, table).length > 0 ? planDown(version, level, table) : planRewrite(level, table);
}

function holdsGarbage(table: TableFile, garbage: Garbage, floor: Revision, { share, age }: GarbageLimits): boolean {
  const { entryCount, rowCount, tombstoneCount, earliestGarbageRevision, quarterGarbageRevision } = garbage;
  if (earliestGarbageRevision > floor) return false;
  if (earliestGarbageRevision <= floor - age || quarterGarbageRevision <= floor) return true;
  return table.largestRevision <= floor && tombstoneCount + entryCount - rowCount >= share * entryCount;
}

/** Assumes that each row supersedes one row of an older table, because only a merge could find the real number. */
function mayHideGarbage(
  table: TableFile,
  { rowCount, rawBytes }: Garbage,
  older: readonly Garbage[],
  floor: Revision,
  { share, age }: GarbageLimits,
): boolean {
  if (older.length === 0) return false;
  if (table.smallestRevision <= floor - age) return true;
  if (table.largestRevision > floor) return false;
  const olderRows = older.reduce((sum, other) => sum + other.rowCount, 0);
  const olderBytes = older.reduce((sum, other) => sum + other.rawBytes, 0);
  return rowCount >= share * olderRows || rawBytes >= share * olderBytes;
}

/** The tables that may have older versions of this table's rows. */
export function olderTables({ levels }: Version, level: number, table: TableFile): TableFile[] {
  const before = level === 0 ? levels[0]!.slice(levels[0]!.indexOf(table) + 1) : [];
  const older = before.filter((other) => tablesOverlap(table, other));
  for (let below = level + 1; below < MAX_LEVELS; below++) {
    if (levels[below]!.length > 0) older.push(...overlapping(levels[below]!, table.smallestRow, table.largestRow));
  }
  return older;
}
