import { compareBytes } from '../../../base/bytes.ts';
import { levelScore, type Compaction, type CompactionLimits } from '../../lsm/compaction/picker.ts';
import { totalBytes, type TableFile } from '../../lsm/version/table-file.ts';
import { MAX_LEVELS, overlapping, type Version } from '../../lsm/version/version.ts';

/**
 * Chooses the level for new tables whose rows are in no other table, as those of a new replica are.
 * They can't hide or uncover any version, so every level without tables in their range is right.
 *
 * The best one is the deepest level in use, where most of the data is. From a higher level the
 * tables would be copied once for each level on their way down. In a deeper level they would keep
 * tombstones above them alive. When they would take a level above its limit, they go to the next
 * deeper one, because the picker would move them there at once. When a table with rows of other
 * replicas spans their range, they go to a deeper level, else to a higher one. Level 0 is the last
 * choice, as its tables may overlap.
 *
 * The future output of the compaction `merging` counts as a table (rule imports-avoid-running-compaction).
 */
export function placeTables(
  version: Version,
  tables: readonly TableFile[],
  limits: CompactionLimits,
  merging: Compaction | null = null,
): number {
  const bottom = Math.max(
    1,
    version.levels.findLastIndex((level) => level.length > 0),
  );
  for (let level = bottom; level < MAX_LEVELS; level++) {
    if (isFree(version, level, tables, merging) && hasRoom(version, level, tables, limits)) return level;
  }
  for (let level = bottom - 1; level > 0; level--) if (isFree(version, level, tables, merging)) return level;
  return 0;
}

function isFree(version: Version, level: number, tables: readonly TableFile[], merging: Compaction | null): boolean {
  const first = tables[0]!.smallestRow;
  const last = tables.at(-1)!.largestRow;
  if (merging?.outputLevel === level && spans(merging, first, last)) return false;
  return overlapping(version.levels[level]!, first, last).length === 0;
}

/** Whether an output table may overlap the rows from `first` to `last`. It can span a gap between two inputs. */
function spans({ inputs, outputInputs }: Compaction, first: Uint8Array, last: Uint8Array): boolean {
  const tables = [...inputs, ...outputInputs];
  return (
    tables.some(({ smallestRow }) => compareBytes(smallestRow, last) <= 0) &&
    tables.some(({ largestRow }) => compareBytes(largestRow, first) >= 0)
  );
}

/** Whether the level stays within its limit with these tables. The last level has none. */
function hasRoom(version: Version, level: number, tables: readonly TableFile[], limits: CompactionLimits): boolean {
  if (level === MAX_LEVELS - 1) return true;
  const limitBytes = limits.levelBaseBytes * limits.levelFactor ** (level - 1);
  return levelScore(version, level, limits) + totalBytes(tables) / limitBytes < 1;
}
