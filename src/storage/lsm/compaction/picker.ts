import { compareBytes } from '../../../base/bytes.ts';
import { SPACE_BYTES, readReplicaId } from '../row-key.ts';
import { tablesOverlap, totalBytes, type TableFile } from '../version/table-file.ts';
import { MAX_LEVELS, overlapping, type Version } from '../version/version.ts';

/** A higher weight keeps level 0 further from its limit, but its smaller compactions raise write amplification. */
const OVERFLOW_WEIGHT = 1 / 2;
/** In multiples of the size limit of level 1. An overflow alone, as after a full compaction, slows no write down. */
const MAX_COUNTED_OVERFLOW = 4;
/**
 * From this score on, a level moves several adjacent tables down at once. The tables below their common borders are
 * then rewritten only once, and the compaction is large enough for several workers.
 */
const BATCH_SCORE = 2;
const MAX_BATCH_TABLES = 12;
/** Limits the time for which a batch keeps level 0 waiting, in tables of the output level. */
const MAX_BATCH_OVERLAP = 48;

export interface CompactionLimits {
  /** Level 0 is compacted from this many tables on. */
  readonly level0Tables: number;
  /** Size that level 1 may reach; each deeper level may be `levelFactor` times larger. */
  readonly levelBaseBytes: number;
  readonly levelFactor: number;
}

export interface Compaction {
  readonly level: number;
  readonly outputLevel: number;
  /** Tables of `level`, for level 0 newest first. */
  readonly inputs: readonly TableFile[];
  /** Tables of `outputLevel` that share rows with the inputs. */
  readonly outputInputs: readonly TableFile[];
  /** Nothing to merge with: the inputs only change their level in the manifest. */
  readonly trivialMove: boolean;
  /** The size at which the next table begins, if it is not the usual one. */
  readonly targetBytes?: number;
  /** The merge looks up each row in all other tables, to drop as much as possible. */
  readonly isPurge?: true;
  /** Only the rows in (`after`, `lastRow`] are merged. The `inputs` stay in their level until the last piece. */
  readonly piece?: { readonly after: Uint8Array | null; readonly lastRow: Uint8Array | null };
}

/**
 * The most urgent compaction that writes at most `spaceBytes`, or null when there is none. Without a space limit, null
 * means that no level needs compaction. A pure function of the version.
 *
 * If level 0 needs a compaction that does not fit, this picks a deeper compaction that makes the level 0 compaction
 * smaller. Otherwise a full level 0 would refuse writes until there is space for all of level 1.
 */
export function pickCompaction(version: Version, limits: CompactionLimits, spaceBytes = Infinity): Compaction | null {
  let picked: Compaction | null = null;
  let best = 0;
  for (let level = 0; level < MAX_LEVELS - 1; level++) {
    const score = levelScore(version, level, limits);
    if (score < 1 || score <= best) continue;
    const plan = level === 0 ? planOldest(version, spaceBytes) : planNext(version, level, score, spaceBytes);
    if (plan === null || mostOutputBytes(plan) > spaceBytes) continue;
    picked = plan;
    best = score;
  }
  // With no space at all, skip even trivial moves, because their manifest edits need space.
  if (picked === null && spaceBytes > 0 && levelScore(version, 0, limits) >= 1) return makeRoom(version, spaceBytes);
  return picked;
}

/** Moves down a table that overlaps the oldest table of level 0, or a deeper table that blocks such a move. */
function makeRoom(version: Version, spaceBytes: number): Compaction | null {
  let inTheWay = plan(version, 0, 1, version.levels[0]!.slice(-1)).outputInputs;
  for (let level = 1; level < MAX_LEVELS - 1; level++) {
    const steps = inTheWay.map((table) => planLevel(version, level, [table]));
    const fitting = steps.find((step) => mostOutputBytes(step) <= spaceBytes);
    if (fitting !== undefined) return fitting;
    inTheWay = [...new Set(steps.flatMap((step) => step.outputInputs))];
  }
  return null;
}

/** The output is as large as the inputs when nothing in them is garbage. */
export function mostOutputBytes({ inputs, outputInputs, trivialMove }: Compaction): number {
  return trivialMove ? 0 : totalBytes(inputs) + totalBytes(outputInputs);
}

/** The level needs a compaction when this is 1 or more. */
export function levelScore(version: Version, level: number, limits: CompactionLimits): number {
  const tables = version.levels[level]!;
  if (level === 0) return tables.length / limits.level0Tables;
  return totalBytes(tables) / (limits.levelBaseBytes * limits.levelFactor ** (level - 1));
}

/**
 * How far compactions are behind, in tables of level 0. Level 0 has to wait while level 1 has the higher score, so the
 * overflow of level 1 counts too. Otherwise writes would refill level 0 at full speed after each of its compactions,
 * and reach its limit long before the next compaction.
 */
export function backlogTables(version: Version, limits: CompactionLimits): number {
  const overflow = Math.max(0, Math.min(MAX_COUNTED_OVERFLOW, levelScore(version, 1, limits) - 1));
  return version.levels[0]!.length + OVERFLOW_WEIGHT * overflow * limits.level0Tables;
}

/** Merges level 0, which must have a table, into level 1. The tables are rewritten even if they could just move. */
export function planLevel0(version: Version): Compaction {
  return { ...planLevel(version, 0, version.levels[0]!), trivialMove: false };
}

/**
 * Plans a step of a full compaction that writes one table again, without what may be dropped by
 * now.
 */
export function planRewrite(level: number, table: TableFile): Compaction {
  return { level, outputLevel: level, inputs: [table], outputInputs: [], trivialMove: false };
}

/**
 * Plans a step that empties level 0, whatever its size, and writes at most `spaceBytes`. Null when
 * the level is empty or no step fits.
 */
export function pickForLevel0(version: Version, spaceBytes: number): Compaction | null {
  return pickCompaction(version, { level0Tables: 1, levelBaseBytes: Infinity, levelFactor: 1 }, spaceBytes);
}

/** Plans moving one table from level 1 or deeper to the next level. */
export function planDown(version: Version, level: number, table: TableFile): Compaction {
  return planLevel(version, level, [table]);
}

/** Tables that hold only rows of dropped replicas: they can go without being read. */
export function deadTables(version: Version): { level: number; table: TableFile }[] {
  const live = [...version.liveReplicas].sort((a, b) => a - b);
  const dead: { level: number; table: TableFile }[] = [];
  version.levels.forEach((tables, level) => {
    for (const table of tables) if (!holdsLiveRows(table, live)) dead.push({ level, table });
  });
  return dead;
}

function holdsLiveRows(table: TableFile, live: readonly number[]): boolean {
  const first = rowReplica(table.smallestRow);
  const last = rowReplica(table.largestRow);
  return live.some((replicaId) => replicaId >= first && replicaId <= last);
}

function rowReplica(row: Uint8Array): number {
  return row.length < SPACE_BYTES ? 0 : readReplicaId(row, 0);
}

/**
 * All of level 0, or as many of its tables as there is space for. The oldest go first, because an
 * old version must not stay above a newer one.
 */
function planOldest(version: Version, spaceBytes: number): Compaction | null {
  const newestFirst = version.levels[0]!;
  for (let skipped = 0; skipped < newestFirst.length; skipped++) {
    const oldest = plan(version, 0, 1, newestFirst.slice(skipped));
    if (mostOutputBytes(oldest) <= spaceBytes) return oldest;
  }
  return null;
}

/** Plans moving adjacent tables, or the oldest tables of level 0, to the next level. */
export function planLevel(version: Version, level: number, inputs: readonly TableFile[]): Compaction {
  return plan(version, level, level + 1, inputs);
}

function plan(version: Version, level: number, outputLevel: number, inputs: readonly TableFile[]): Compaction {
  let smallest = inputs[0]!.smallestRow;
  let largest = inputs[0]!.largestRow;
  for (const table of inputs) {
    if (compareBytes(table.smallestRow, smallest) < 0) smallest = table.smallestRow;
    if (compareBytes(table.largestRow, largest) > 0) largest = table.largestRow;
  }
  const outputInputs = overlapping(version.levels[outputLevel]!, smallest, largest);
  return { level, outputLevel, inputs, outputInputs, trivialMove: outputInputs.length === 0 && disjoint(inputs) };
}

function disjoint(tables: readonly TableFile[]): boolean {
  if (tables.length === 1) return true;
  const sorted = [...tables].sort((a, b) => compareBytes(a.smallestRow, b.smallestRow));
  return sorted.every((table, i) => i === 0 || !tablesOverlap(sorted[i - 1]!, table));
}

/** Round robin over the rows of a level, so that every part of the key space moves down in turn. */
function planNext(version: Version, level: number, score: number, spaceBytes: number): Compaction {
  const tables = version.levels[level]!;
  const pointer = version.pointers[level];
  const isNext = (table: TableFile): boolean => pointer === undefined || compareBytes(table.smallestRow, pointer) > 0;
  const first = Math.max(0, tables.findIndex(isNext));
  const single = planLevel(version, level, [tables[first]!]);
  if (score < BATCH_SCORE || single.trivialMove) return single;
  for (let count = Math.min(MAX_BATCH_TABLES, tables.length >>> 1); count > 1; count--) {
    const batch = planLevel(version, level, tables.slice(first, first + count));
    if (batch.outputInputs.length <= MAX_BATCH_OVERLAP && mostOutputBytes(batch) <= spaceBytes) return batch;
  }
  return single;
}
