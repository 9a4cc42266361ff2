import { compareBytes, compareRanges } from '../../../base/bytes.ts';
import type { Revision } from '../../../base/times.ts';
import type { Engine } from '../../../storage/engine/engine.ts';
import type { Cursor } from '../../../storage/lsm/cursor.ts';
import type { AccessPath, RowRange } from '../planner/access-path.ts';
import type { Rank } from '../rank.ts';
import { edgeBefore, rowsLeft, type Progress } from './rank-edges.ts';
import { SkipScan } from './skip-scan.ts';

/** The rows of one range that can still give an item of the page, in the order of reading. */
export class RowCursor {
  readonly cursor: Cursor;
  /** Null if the filter allows all rows of the range. */
  readonly skipScan: SkipScan | null;
  readonly #path: AccessPath;
  readonly #range: RowRange;
  #hasMoved = false;
  #bound: Rank | null = null;
  #until: Uint8Array | null = null;

  private constructor(cursor: Cursor, path: AccessPath, range: RowRange, skipScan: SkipScan | null) {
    this.skipScan = skipScan;
    this.cursor = cursor;
    this.#path = path;
    this.#range = range;
  }

  /** Null if no row can be left. */
  static open(
    { engine, spaces, at }: { readonly engine: Engine; readonly spaces: readonly number[]; readonly at: Revision },
    path: AccessPath,
    range: RowRange,
    progress: Progress,
  ): RowCursor | null {
    const { startKey, endKey } = rowsLeft(path, range, progress);
    if (compareBytes(startKey, endKey) >= 0) return null;
    const skipScan = SkipScan.of(path, range, spaces.length, progress.after);
    return new RowCursor(
      engine.scan({ spaces, startKey, endKey, at, indexPrefix: range.indexPrefix }),
      path,
      range,
      skipScan,
    );
  }

  /** Moves to the next row, at first to the first. False: await `cursor.load()` and repeat it. */
  step(): boolean {
    const { cursor } = this;
    const { isBackward } = this.#path;
    if (this.#hasMoved && this.skipScan !== null) return this.skipScan.move(cursor);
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
