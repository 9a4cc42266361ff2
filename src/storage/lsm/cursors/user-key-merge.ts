import { compareRanges, NO_BYTES } from '../../../base/bytes.ts';
import type { Revision } from '../../../base/times.ts';
import type { Cursor } from '../cursor.ts';
import { LATEST, readSpace, SPACE_BYTES, writeSpace } from '../row-key.ts';
import { FORWARD, MergingCursor, type Direction, type SeekKind } from './merging-cursor.ts';

/**
 * The versions of several spaces (row-key.ts), merged in the order of their keys. Only keys in
 * [startKey, endKey) count; `endKey` null means to the end.
 *
 * Child i contributes the rows of `spaces[i]`, and may hold rows of others. Several children may
 * contribute to one space, newest first. All keys here are without their space.
 */
export class UserKeyMerge extends MergingCursor {
  readonly #spaces: readonly number[];
  readonly #startKey: Uint8Array;
  readonly #endKey: Uint8Array | null;
  /** Scratch for the row key that a child seeks. */
  #rowKey = NO_BYTES;

  constructor(children: readonly Cursor[], spaces: readonly number[], startKey: Uint8Array, endKey: Uint8Array | null) {
    super(children, SPACE_BYTES, commonBytes(startKey, endKey));
    this.#spaces = spaces;
    this.#startKey = startKey;
    this.#endKey = endKey;
  }

  protected override seekChild(child: Cursor, rank: number, kind: SeekKind, key: Uint8Array, at: Revision): boolean {
    const space = this.#spaces[rank]!;
    const start = this.#startKey;
    const end = this.#endKey;
    switch (kind) {
      case 'seekToFirst':
        return child.seek(this.#rowKeyOf(space, start), LATEST);
      case 'seek':
        return compareRanges(key, 0, key.length, start, 0, start.length) < 0
          ? child.seek(this.#rowKeyOf(space, start), LATEST)
          : child.seek(this.#rowKeyOf(space, key), at);
      case 'seekToLast':
        return end === null
          ? child.seekBefore(this.#rowKeyOf(space + 1, NO_BYTES), LATEST)
          : child.seekBefore(this.#rowKeyOf(space, end), LATEST);
      case 'seekBefore':
        return end !== null && compareRanges(key, 0, key.length, end, 0, end.length) >= 0
          ? child.seekBefore(this.#rowKeyOf(space, end), LATEST)
          : child.seekBefore(this.#rowKeyOf(space, key), at);
    }
  }

  protected override isWithin({ key, keyStart, keyLength }: Cursor, rank: number, direction: Direction): boolean {
    if (readSpace(key, keyStart) !== this.#spaces[rank]!) return false;
    const userStart = keyStart + SPACE_BYTES;
    const userLength = keyLength - SPACE_BYTES;
    const start = this.#startKey;
    const end = this.#endKey;
    return direction === FORWARD
      ? end === null || compareRanges(key, userStart, userLength, end, 0, end.length) < 0
      : compareRanges(key, userStart, userLength, start, 0, start.length) >= 0;
  }

  /** Valid until the next call, because no cursor keeps the key that it seeks. */
  #rowKeyOf(space: number, key: Uint8Array): Uint8Array {
    if (this.#rowKey.length !== SPACE_BYTES + key.length) {
      this.#rowKey = new Uint8Array(SPACE_BYTES + key.length);
    }
    const rowKey = this.#rowKey;
    writeSpace(rowKey, 0, space);
    for (let i = 0; i < key.length; i++) rowKey[SPACE_BYTES + i] = key[i]!;
    return rowKey;
  }
}

/** How many leading bytes all keys in [start, end) share. */
function commonBytes(start: Uint8Array, end: Uint8Array | null): number {
  let common = 0;
  while (end !== null && common < start.length && start[common] === end[common]) common++;
  return common;
}
