import type { Revision } from '../../../base/times.ts';
import { isAbsentAt } from '../record.ts';

/**
 * Decides which versions a merge keeps. Call `startRow` for each row, then `keeps` for its
 * versions, newest first.
 *
 * - All versions above the floor stay: a read, a pin or the history window may need them. Rows of
 *   the namespace RETRIES have no history, as only their newest version is ever read.
 * - Of the others only the newest can be read again, at or above the floor. It stays, unless the
 *   row is absent at the floor (a tombstone, or expired) and there is no older version outside of
 *   the merge that it must hide (rules tombstones-stay-while-needed and old-versions-stay-covered).
 * - All older versions go.
 * - All versions of a dropped replica go.
 */
export class DropRules {
  readonly #floor: Revision;
  #dead = false;
  #hasHistory = true;
  #olderMayExist = true;
  #decided = false;

  constructor(floor: Revision) {
    this.#floor = floor;
  }

  /** `olderMayExist`: a table outside of the merge may have an older version of this row. */
  startRow(replicaIsLive: boolean, olderMayExist: boolean, hasHistory: boolean): void {
    this.#dead = !replicaIsLive;
    this.#hasHistory = hasHistory;
    this.#olderMayExist = olderMayExist;
    this.#decided = false;
  }

  /** A copy that continues in the current row. */
  clone(): DropRules {
    const copy = new DropRules(this.#floor);
    copy.startRow(!this.#dead, this.#olderMayExist, this.#hasHistory);
    copy.#decided = this.#decided;
    return copy;
  }

  keeps(revision: Revision, record: Uint8Array, recordStart: number): boolean {
    if (this.#dead) return false;
    if (revision > this.#floor && this.#hasHistory) return true;
    if (this.#decided) return false;
    this.#decided = true;
    return this.#olderMayExist || !isAbsentAt(record, recordStart, this.#floor);
  }
}
