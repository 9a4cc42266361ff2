import { compareRanges } from '../../../base/bytes.ts';
import type { TableFile } from '../version/table-file.ts';

/** A run of rows, both ends inclusive. */
export interface RowRange {
  readonly smallestRow: Uint8Array;
  readonly largestRow: Uint8Array;
}

/** Tells whether a row may have older versions outside of a merge. */
export interface OlderRows {
  /** Rows must be asked for in ascending order. */
  mayHold(row: Uint8Array, start: number, length: number): boolean;
}

export const ANY_ROW_MAY_BE_OLDER: OlderRows = { mayHold: () => true };

/** The tables of the levels below the output, as one sorted list of ranges for each level. */
export class OlderTables implements OlderRows {
  readonly #levels: readonly (readonly RowRange[])[];
  readonly #positions: number[];

  constructor(levels: readonly (readonly RowRange[])[]) {
    this.#levels = levels;
    this.#positions = levels.map(() => 0);
  }

  mayHold(row: Uint8Array, start: number, length: number): boolean {
    let held = false;
    for (let i = 0; i < this.#levels.length; i++) {
      const ranges = this.#levels[i]!;
      let at = this.#positions[i]!;
      while (at < ranges.length && compareTo(ranges[at]!.largestRow, row, start, length) < 0) at++;
      this.#positions[i] = at;
      if (at < ranges.length && compareTo(ranges[at]!.smallestRow, row, start, length) <= 0) held = true;
    }
    return held;
  }
}

export function rowRangesOf(tables: readonly TableFile[]): RowRange[] {
  return tables.map(({ smallestRow, largestRow }) => ({ smallestRow, largestRow }));
}

function compareTo(bound: Uint8Array, row: Uint8Array, start: number, length: number): number {
  return compareRanges(bound, 0, bound.length, row, start, length);
}
