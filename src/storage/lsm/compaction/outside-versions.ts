import { compareRanges } from '../../../base/bytes.ts';
import type { Revision } from '../../../base/times.ts';
import type { Cursor } from '../cursor.ts';
import { hasHistory, LATEST } from '../row-key.ts';

export const NO_VERSION: Revision = -1;
/** A seek reads a block of each level, so a short distance is cheaper to walk. */
const MAX_STEPS = 32;

/** Looks up the rows of a merge in the tables that are not part of the merge. */
export class OutsideVersions {
  readonly #cursor: Cursor;
  readonly #floor: Revision;
  #hasPosition = false;

  /** The cursor never blocks. */
  constructor(cursor: Cursor, floor: Revision) {
    this.#cursor = cursor;
    this.#floor = floor;
  }

  /**
   * The revision of the row's newest version at the history floor, or NO_VERSION. No reader can see a lower version.
   * Rows must be asked for in ascending order.
   */
  revisionOf(key: Uint8Array, start: number, length: number): Revision {
    const cursor = this.#cursor;
    const at = hasHistory(key, start) ? this.#floor : LATEST;
    if (!this.#hasPosition) cursor.seek(key.slice(start, start + length), at);
    this.#hasPosition = true;
    for (let steps = 0; cursor.valid; steps++) {
      const order = compareRanges(cursor.key, cursor.keyStart, cursor.keyLength, key, start, length);
      if (order > 0) break;
      if (order === 0 && cursor.revision <= at) return cursor.revision;
      if (steps < MAX_STEPS) cursor.next();
      else cursor.seek(key.slice(start, start + length), at);
    }
    return NO_VERSION;
  }
}
