// A manual compaction must remove all garbage from the data that exists when it begins, because it is a step of erasing
// a person's data. It cannot wait for the upper levels to become empty, because writes refill them. It cannot follow a
// list of tables either, because ordinary compactions run between its steps.
//
// So it passes over the levels once, from the top, and over each level in row order. Rows only move down, so no old row
// gets behind the pass. A table that has only later writes is skipped (rule manual-compactions-end).

import { compareBytes } from '../../../base/bytes.ts';
import type { Revision } from '../../../base/times.ts';
import type { TableProperties } from '../table/properties.ts';
import type { TableFile } from '../version/table-file.ts';
import type { Version } from '../version/version.ts';
import { olderTables } from './garbage.ts';
import { planLevel0, planDown, planRewrite, type Compaction } from './picker.ts';

export class FullCompaction {
  readonly #firstTables: ReadonlySet<number>;
  readonly #lastRevision: Revision;
  /** All old rows move down at least to this level. */
  readonly #bottom: number;
  readonly #floor: Revision;
  /** The pass has finished the levels above `#level`, and the rows of that level up to `#row`. */
  #level = 0;
  #row: Uint8Array | null = null;

  /** `floor` is the durable history floor, so every later merge drops at least the garbage up to it. */
  constructor({ levels }: Version, floor: Revision) {
    this.#firstTables = new Set(levels.flat().map(({ fileNumber }) => fileNumber));
    this.#lastRevision = levels.flat().reduce((last, { largestRevision }) => Math.max(last, largestRevision), 0);
    const deepest = levels.findLastIndex((tables) => tables.length > 0);
    // Tables of level 0 overlap each other, so they move down even when no other level has tables.
    this.#bottom = Math.max(1, deepest);
    this.#floor = floor;
  }

  /** Returns null at the end of the pass. */
  nextStep(version: Version, propertiesOf: (table: TableFile) => TableProperties): Compaction | null {
    for (let level = this.#level; level < version.levels.length; level++) {
      const after = level === this.#level ? this.#row : null;
      for (const table of version.levels[level]!) {
        if (table.smallestRevision > this.#lastRevision) continue;
        if (after !== null && compareBytes(table.largestRow, after) <= 0) continue;
        if (level === 0) return planLevel0(version);
        if (level < this.#bottom || olderTables(version, level, table).length > 0)
          return { ...planDown(version, level, table), trivialMove: false };
        // A later table can have old garbage too: a merge keeps a tombstone while any table lies below it.
        const hasGarbage = propertiesOf(table).earliestGarbageRevision <= this.#floor;
        if (hasGarbage || this.#firstTables.has(table.fileNumber)) return planRewrite(level, table);
      }
    }
    return null;
  }

  finishStep({ level, inputs }: Compaction): void {
    this.#level = Math.max(1, level);
    this.#row = level === 0 ? null : inputs[0]!.largestRow;
  }
}
