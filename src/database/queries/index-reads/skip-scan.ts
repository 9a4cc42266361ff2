// A range of an index may have far more rows than the query wants. A long `$in` is one range from its
// least to its greatest value, because a seek in each partition for each value would be wasted where
// the values are neighbours. A skip scan steps over a few unwanted rows, and seeks over many.

import { compareRanges, equalRanges } from '../../../base/bytes.ts';
import type { Cursor } from '../../../storage/lsm/cursor.ts';
import { LATEST } from '../../../storage/lsm/row-key.ts';
import type { AccessPath, RowRange } from '../planner/access-path.ts';
import { behind } from '../planner/allowed-keys.ts';
import type { Rank } from '../rank.ts';
import { rowsLeft } from './rank-edges.ts';

type Row = Pick<Cursor, 'key' | 'keyStart' | 'keyLength'>;

/** A step to the next row costs about as much as a seek in this many partitions. */
const PARTITIONS_PER_STEP = 4;

/** Moves a cursor over the regular rows of one range, in the direction of the access path. */
export class SkipScan {
  readonly #path: AccessPath;
  readonly #hasSubranges: boolean;
  readonly #after: Rank | null;
  readonly #stepsBeforeSeek: number;
  /** The subrange of the last row, and the part of it that can give an item before `bound`. */
  #subrange: { range: RowRange; bound: Rank | null; startKey: Uint8Array; endKey: Uint8Array } | null = null;
  #unwantedRows = 0;
  /** No wanted row is read before this edge. */
  #edge: Uint8Array | null = null;
  #mustSeek = false;

  /** Null if the filter allows all rows of the range. `after` is the last rank of the previous page. */
  static of(path: AccessPath, range: RowRange, partitions: number, after: Rank | null): SkipScan | null {
    const { isSpelled = false, constants } = range;
    const skipsRows = isSpelled || (path.skipsRows && constants.length > 0);
    return skipsRows ? new SkipScan(path, isSpelled || path.hasSubranges, partitions, after) : null;
  }

  private constructor(path: AccessPath, hasSubranges: boolean, partitions: number, after: Rank | null) {
    this.#hasSubranges = hasSubranges;
    this.#path = path;
    this.#after = after;
    this.#stepsBeforeSeek = Math.ceil(partitions / PARTITIONS_PER_STEP);
  }

  /** Whether the filter allows the row, and the row may rank in the page. */
  wants(row: Row, bound: Rank | null): boolean {
    return this.#path.admits(row.key, row.keyStart) && this.#edgeInSubrange(row, bound) === null;
  }

  /** Does what `wants` does for the row of the cursor, and plans the next move. */
  visit(row: Row, bound: Rank | null): boolean {
    if (this.wants(row, bound)) return true;
    if (++this.#unwantedRows % this.#stepsBeforeSeek !== 0) return false;
    // A seek pays only if the steps since the last look have not reached the edge.
    this.#mustSeek = this.#edge !== null && isBelow(row, this.#edge) !== this.#path.isBackward;
    if (!this.#mustSeek) this.#edge = this.#path.edgeOfGap(row.key, row.keyStart) ?? this.#edgeInSubrange(row, bound);
    return false;
  }

  /** False: await `cursor.load()` and repeat the call. */
  move(cursor: Cursor): boolean {
    const { isBackward } = this.#path;
    if (!this.#mustSeek) return isBackward ? cursor.previous() : cursor.next();
    const hasMoved = isBackward ? cursor.seekBefore(this.#edge!, LATEST) : cursor.seek(this.#edge!, LATEST);
    this.#mustSeek = !hasMoved;
    return hasMoved;
  }

  /** The page narrows a subrange as it narrows a range. Returns null if the row is in the part that is left. */
  #edgeInSubrange(row: Row, bound: Rank | null): Uint8Array | null {
    const path = this.#path;
    if (!this.#hasSubranges || (bound === null && this.#after === null && !path.meetsOtherKeys)) return null;
    const last = this.#subrange;
    const range =
      last !== null && beginsWith(row, last.range.head) ? last.range : path.subrangeOf(row.key, row.keyStart);
    if (range !== last?.range || bound !== last.bound)
      this.#subrange = { range, bound, ...rowsLeft(path, range, { from: null, after: this.#after, bound }) };
    const { startKey, endKey } = this.#subrange!;
    if (isBelow(row, startKey)) return path.isBackward ? range.head : startKey;
    if (isBelow(row, endKey)) return null;
    return path.isBackward ? endKey : behind(range.head);
  }
}

function isBelow({ key, keyStart, keyLength }: Row, edge: Uint8Array): boolean {
  return compareRanges(key, keyStart, keyLength, edge, 0, edge.length) < 0;
}

function beginsWith({ key, keyStart, keyLength }: Row, head: Uint8Array): boolean {
  return keyLength >= head.length && equalRanges(key, keyStart, head, 0, head.length);
}
