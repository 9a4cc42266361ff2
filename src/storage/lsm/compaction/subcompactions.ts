import type { Compaction } from './picker.ts';

/** Each subcompaction ends with a table that is not full, so smaller subcompactions would leave many small tables. */
const MIN_TABLES = 3;

/** The part of a compaction that one worker merges: the rows in (`after`, `lastRow`]. Null means no bound. */
export interface Subcompaction extends Compaction {
  readonly after: Uint8Array | null;
  readonly lastRow: Uint8Array | null;
}

/**
 * Divides a compaction into at most `maxCount` adjacent ranges of rows, which can be merged at the same time. The
 * bounds lie between the tables of the output level, so each of those tables is read once.
 */
export function splitCompaction(
  compaction: Compaction,
  maxCount: number,
  minTables: number = MIN_TABLES,
): Subcompaction[] {
  if (compaction.piece !== undefined) return [{ ...compaction, ...compaction.piece }];
  const tables = compaction.outputInputs;
  const count = Math.max(1, Math.min(maxCount, Math.floor(tables.length / minTables)));
  return Array.from({ length: count }, (_, i) => {
    const start = Math.floor((i * tables.length) / count);
    const end = Math.floor(((i + 1) * tables.length) / count);
    return {
      ...compaction,
      outputInputs: tables.slice(start, end),
      after: i === 0 ? null : tables[start - 1]!.largestRow,
      lastRow: i === count - 1 ? null : tables[end - 1]!.largestRow,
    };
  });
}
