import { assert } from '../../../base/assert.ts';
import { compareRanges, NO_BYTES } from '../../../base/bytes.ts';
import type { Revision } from '../../../base/times.ts';
import type { Cursor } from '../cursor.ts';

/**
 * Merges a source in memory, the top, with an older one, the base, for a reader at a revision.
 * It is a `MergingCursor` of two, except that `next` may pass a version that the top hides from the
 * reader. So an overwritten key costs one step and one comparison, and no heap.
 *
 * The top never lacks a block. Each call moves the base first, so one that returns false has moved
 * nothing. The child that is not shown stands at its nearest entry in the current direction.
 */
export class OverlayCursor implements Cursor {
  valid = false;
  key: Uint8Array = NO_BYTES;
  keyStart = 0;
  keyLength = 0;
  revision: Revision = 0;
  value: Uint8Array = NO_BYTES;
  valueStart = 0;
  valueLength = 0;

  readonly #top: Cursor;
  readonly #base: Cursor;
  readonly #at: Revision;
  #isForward = true;
  /** The source of the current entry. `both` means the top, with the base at the same or a superseded version. */
  #shown: 'top' | 'base' | 'both' = 'top';

  constructor(top: Cursor, base: Cursor, at: Revision) {
    this.#top = top;
    this.#base = base;
    this.#at = at;
  }

  seek(key: Uint8Array, revision: Revision): boolean {
    if (!this.#isBaseAt(key, revision) && !this.#base.seek(key, revision)) return this.#stay();
    this.#top.seek(key, revision);
    return this.#settle(true);
  }

  seekBefore(key: Uint8Array, revision: Revision): boolean {
    if (!this.#base.seekBefore(key, revision)) return this.#stay();
    this.#top.seekBefore(key, revision);
    return this.#settle(false);
  }

  seekToFirst(): boolean {
    if (!this.#base.seekToFirst()) return this.#stay();
    this.#top.seekToFirst();
    return this.#settle(true);
  }

  seekToLast(): boolean {
    if (!this.#base.seekToLast()) return this.#stay();
    this.#top.seekToLast();
    return this.#settle(false);
  }

  next(): boolean {
    assert(this.valid, 'next of a cursor without a position');
    if (!this.#isForward && !this.#turn()) return this.#stay();
    if (this.#shown !== 'top' && !this.#base.next()) return this.#stay();
    if (this.#shown !== 'base') this.#top.next();
    return this.#settle(true);
  }

  previous(): boolean {
    assert(this.valid, 'previous of a cursor without a position');
    if (this.#isForward && !this.#turn()) return this.#stay();
    if (this.#shown !== 'top' && !this.#base.previous()) return this.#stay();
    if (this.#shown !== 'base') this.#top.previous();
    return this.#settle(false);
  }

  load(): Promise<void> {
    return this.#base.load();
  }

  close(): void {
    this.#top.close();
    this.#base.close();
    this.valid = false;
  }

  /** Whether the base stands where a seek would bring it. It may be a merge of many tables. */
  #isBaseAt(key: Uint8Array, revision: Revision): boolean {
    if (!this.valid || !this.#isForward || compareEntry(this, key, revision) > 0) return false;
    return !this.#base.valid || compareEntry(this.#base, key, revision) >= 0;
  }

  /** Reverses the direction, by moving the other child to the opposite side of the current position. */
  #turn(): boolean {
    const other = this.#shown === 'base' ? this.#top : this.#base;
    const key = this.key.subarray(this.keyStart, this.keyStart + this.keyLength);
    if (!(this.#isForward ? other.seekBefore(key, this.revision) : other.seek(key, this.revision))) return false;
    return this.#settle(!this.#isForward);
  }

  /** Called when the base needs a block. The base keeps its position, but its key may have moved to another buffer. */
  #stay(): boolean {
    if (this.valid && this.#shown === 'base') this.#show(this.#base);
    return false;
  }

  #settle(isForward: boolean): boolean {
    const top = this.#top;
    const base = this.#base;
    this.#isForward = isForward;
    if (top.valid && base.valid) this.#shown = this.#choose(top, base);
    else this.#shown = top.valid ? 'top' : 'base';
    this.#show(this.#shown === 'base' ? base : top);
    return true;
  }

  #choose(top: Cursor, base: Cursor): 'top' | 'base' | 'both' {
    let order = compareRanges(top.key, top.keyStart, top.keyLength, base.key, base.keyStart, base.keyLength);
    if (order === 0) {
      order = base.revision - top.revision;
      if (order === 0 || (order < 0 && this.#isForward && top.revision <= this.#at)) return 'both';
    }
    return order < 0 === this.#isForward ? 'top' : 'base';
  }

  #show(child: Cursor): void {
    this.valid = child.valid;
    this.key = child.key;
    this.keyStart = child.keyStart;
    this.keyLength = child.keyLength;
    this.revision = child.revision;
    this.value = child.value;
    this.valueStart = child.valueStart;
    this.valueLength = child.valueLength;
  }
}

/** Below 0 when the cursor's entry is before (key, revision). */
function compareEntry(cursor: Cursor, key: Uint8Array, revision: Revision): number {
  const order = compareRanges(cursor.key, cursor.keyStart, cursor.keyLength, key, 0, key.length);
  return order !== 0 ? order : revision - cursor.revision;
}
