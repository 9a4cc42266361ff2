// A *quarantined* table has unreadable blocks, so no compaction can merge it. In level 0 or 1 it would soon stop all
// writes, because each flush overlaps all of level 1. But a trivial move reads nothing. So the table moves down when it
// is in the way, after the older tables below it have moved down too. Each step is an ordinary compaction, and keeps
// newer versions above older versions. The steps come to an end, because each step moves rows to a deeper level.

import type { TableFile } from '../version/table-file.ts';
import { MAX_LEVELS, type Version } from '../version/version.ts';
import {
  levelScore,
  mostOutputBytes,
  pickCompaction,
  planLevel,
  planRewrite,
  type Compaction,
  type CompactionLimits,
} from './picker.ts';

/** File numbers. */
type Quarantined = ReadonlySet<number>;

/** Whether the compaction reads no quarantined table. */
export function canRun({ inputs, outputInputs, trivialMove }: Compaction, quarantined: Quarantined): boolean {
  return trivialMove || ![...inputs, ...outputInputs].some(({ fileNumber }) => quarantined.has(fileNumber));
}

/** Like `pickCompaction`, but the result reads no quarantined table. */
export function pickAround(
  version: Version,
  limits: CompactionLimits,
  quarantined: Quarantined,
  spaceBytes = Infinity,
): Compaction | null {
  const usual = pickCompaction(version, limits, spaceBytes);
  if (usual === null || canRun(usual, quarantined)) return usual;
  for (let level = 0; level < MAX_LEVELS - 1; level++) {
    if (levelScore(version, level, limits) < 1) continue;
    const steps =
      level === 0
        ? [drainLevel0(version, quarantined)]
        : version.levels[level]!.map((table) => stepDown(version, level, [table], quarantined));
    const fitting = steps.filter((step) => step !== null && mostOutputBytes(step) <= spaceBytes);
    const step = fitting.find((each) => each?.level === level) ?? fitting[0];
    if (step !== undefined) return step;
  }
  return null;
}

/** The next step towards rewriting a table that is not quarantined. Null if no step is possible. */
export function planRemoval(version: Version, fileNumber: number, quarantined: Quarantined): Compaction | null {
  for (const [level, tables] of version.levels.entries()) {
    const table = tables.find((each) => each.fileNumber === fileNumber);
    // Level 0 is ordered by file number, so its tables cannot be rewritten within that level.
    if (table !== undefined) return level === 0 ? drainLevel0(version, quarantined) : planRewrite(level, table);
  }
  return null;
}

/** The next step towards emptying level 0. Null if the level is empty, or if quarantined tables prevent every step. */
export function drainLevel0(version: Version, quarantined: Quarantined): Compaction | null {
  const newestFirst = version.levels[0]!;
  if (newestFirst.length === 0) return null;
  const older = newestFirst.slice(newestFirst.findLastIndex(({ fileNumber }) => quarantined.has(fileNumber)) + 1);
  return stepDown(version, 0, older.length > 0 ? older : newestFirst.slice(-1), quarantined);
}

/** Moves the inputs to the next level, or else a table that is in their way. */
function stepDown(
  version: Version,
  level: number,
  inputs: readonly TableFile[],
  quarantined: Quarantined,
): Compaction | null {
  if (level === MAX_LEVELS - 1) return null;
  const step = planLevel(version, level, inputs);
  if (canRun(step, quarantined)) return step;
  const below = step.outputInputs;
  const obstacle = below.find(({ fileNumber }) => quarantined.has(fileNumber));
  if (obstacle !== undefined) return stepDown(version, level + 1, [obstacle], quarantined);
  // The input is quarantined, so its whole range in the next level must become free.
  return shiftDown(version, level + 1, below) ?? stepDown(version, level + 1, below.slice(0, 1), quarantined);
}

/** Like `stepDown`, but with trivial moves only, which take no time. Null if no deeper level has a free range. */
function shiftDown(version: Version, level: number, inputs: readonly TableFile[]): Compaction | null {
  if (level === MAX_LEVELS - 1) return null;
  const step = planLevel(version, level, inputs);
  return step.trivialMove ? step : shiftDown(version, level + 1, step.outputInputs);
}
