import { compareBytes, compareRanges } from '../../base/bytes.js';
import type { Revision } from '../../base/times.js';
import type { Engine } from '../../engine/engine.js';
import type { Cursor } from '../../lsm/cursor.js';
import type { AccessPath, RowRange } from '../planner/access-path.js';
import type { Rank } from '../rank.js';
import { edgeBefore, edgeBehind } from './rank-edges.js';

/** The rows of one range that can still give an item of the page, in the order of reading. */
export class RowCursor {
  readonly cursor: Cursor;
  readonly #path: AccessPath;
  readonly #range: RowRange;
  #hasMoved = false;
  #bound: Rank | null = null;
  #until: Uint8Array | null = null;

  private constructor(cursor: Cursor, path: AccessPath, range: RowRange) {
    this.cursor = cursor;
    this.#path = path;
    this.#range = range;
  }

  /** Null if no row can be left. `from` is an edge up to which the range is read already. */
  static open(
    { engine, spaces, at }: { readonly engine: Engine; readonly spaces: readonly number[]; readonly at: Revision },
    path: AccessPath,
    range: RowRange,
    {
      from,
      after,
      bound,
    }: { readonly from: Uint8Array | null; readonly after: Rank | null; readonly bound: Rank | null },
  ): RowCursor | null {
    const firsts = [from, after === null ? null : edgeBehind(path, range, after)];
    const lasts = [bound === null ? null : edgeBefore(path, range, bound)];
    let { start: startKey, end: endKey } = range;
    for (const edge of path.isBackward ? lasts : firsts)
      if (edge !== null && compareBytes(edge, startKey) > 0) startKey = edge;
    for (const edge of path.isBackward ? firsts : lasts)
      if (edge !== null && compareBytes(edge, endKey) < 0) endKey = edge;
    if (compareBytes(startKey, endKey) >= 0) return null;
    return new RowCursor(engine.scan({ spaces, startKey, endKey, at }), path, range);
  }

  /** Moves to the next row, at first to the first. False: await `cursor.load()` and repeat it. */
  step(): boolean {
    const { cursor } = this;
    const { isBackward } = this.#path;
    if (this.#hasMoved) return isBackward ? cursor.previous() : cursor.next();
    return (this.#hasMoved = isBackward ? cursor.seekToLast() : cursor.seekToFirst());
  }

  /** Whether no item before the bound can come from this row of the range or a later one. */
  hasReached(bound: Rank | null, row: Pick<Cursor, 'key' | 'keyStart' | 'keyLength'> = this.cursor): boolean {
    if (bound === null || !this.#hasMoved) return false;
    if (bound !== this.#bound) this.#until = edgeBefore(this.#path, this.#range, bound);
    this.#bound = bound;
    const { key, keyStart, keyLength } = row;
    return compareRanges(key, keyStart, keyLength, this.#until!, 0, this.#until!.length) < 0 === this.#path.isBackward;
  }
}
