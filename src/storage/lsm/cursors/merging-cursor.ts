import { assert } from '../../../base/assert.ts';
import { compareRanges, copyBytes, NO_BYTES } from '../../../base/bytes.ts';
import type { Revision } from '../../../base/times.ts';
import type { Cursor } from '../cursor.ts';
import { keyHead } from '../key-head.ts';
import { LoadBatch } from '../load-batch.ts';
import { retainRecord } from '../record-copy.ts';

export const FORWARD = 1;
export const BACKWARD = -1;
export type Direction = typeof FORWARD | typeof BACKWARD;
export type SeekKind = 'seek' | 'seekBefore' | 'seekToFirst' | 'seekToLast';

/**
 * Merges the versions of several cursors, its children, which are given newest source first. When several have the same
 * entry (row key and revision), as after a replay, it appears once, from the newest.
 *
 * The children that have an entry form a heap in the current direction. The first child of the heap stands at the
 * merge's position P. Going forward, the others stand at their first entry at or after P. Going backward, they stand at
 * their last entry at or before P.
 *
 * A call that lacks a block leaves the position as it was, and repeating the call moves no child twice: children with
 * an equal entry move before the first one does, and a turn (a change of direction) or a seek remembers which children
 * it has moved. A seek keeps a copy of the position while the children are elsewhere.
 *
 * A child is named by its rank, which is its index among the children. A lower rank is newer and goes first among equal
 * entries. The children's state is stored in arrays by rank: a scan merges hundreds of children for a page of a hundred
 * items, and an object for each costs more than the merging.
 */
export class MergingCursor implements Cursor {
  valid = false;
  key: Uint8Array = NO_BYTES;
  keyStart = 0;
  keyLength = 0;
  revision: Revision = 0;
  value: Uint8Array = NO_BYTES;
  valueStart = 0;
  valueLength = 0;

  readonly #children: readonly Cursor[];
  /** Ranks: heap[i] comes before heap[2i + 1] and heap[2i + 2]. */
  readonly #heap: number[] = [];
  /** Four bytes of each child's key (`keyHead`): most comparisons need no more. */
  readonly #heads: number[];
  /** Whether the seek or turn that is under way has moved the child. */
  readonly #moved: boolean[];
  /** Leading bytes of the children's keys that are not part of the merge's key. */
  readonly #skip: number;
  /** Where those four bytes begin in a child's key. All entries share the bytes before them. */
  readonly #headAt: number;
  #direction: Direction = FORWARD;
  /** Set while a change to this direction is waiting for a block. */
  #turning: Direction | null = null;
  /** Set while a seek is waiting for a block. The children have moved, but the merge's position is unchanged. */
  #scattered = false;
  #seekKind: SeekKind = 'seek';
  #seekKey: Uint8Array = NO_BYTES;
  #seekRevision: Revision = 0;
  #blocked: Cursor[] = [];

  constructor(children: readonly Cursor[], skip = 0, common = 0) {
    this.#children = children;
    this.#heads = children.map(() => 0);
    this.#moved = children.map(() => false);
    this.#skip = skip;
    this.#headAt = skip + common;
  }

  /** Seeks the child of this rank to `key`, which excludes the `#skip` leading bytes. */
  protected seekChild(child: Cursor, _rank: number, kind: SeekKind, key: Uint8Array, at: Revision): boolean {
    return kind === 'seek' || kind === 'seekBefore' ? child[kind](key, at) : child[kind]();
  }

  /** Whether the child's current entry belongs to the merge. The child goes in `direction`. */
  protected isWithin(_child: Cursor, _rank: number, _direction: Direction): boolean {
    return true;
  }

  seek(key: Uint8Array, revision: Revision): boolean {
    if (this.#isAhead(key, revision) && this.#isAtRow(key) && this.#skipVersions(key, revision)) return true;
    return this.#seekAll('seek', key, revision);
  }

  seekBefore(key: Uint8Array, revision: Revision): boolean {
    return this.#seekAll('seekBefore', key, revision);
  }

  seekToFirst(): boolean {
    return this.#seekAll('seekToFirst', NO_BYTES, 0);
  }

  seekToLast(): boolean {
    return this.#seekAll('seekToLast', NO_BYTES, 0);
  }

  next(): boolean {
    return this.#step(FORWARD);
  }

  previous(): boolean {
    return this.#step(BACKWARD);
  }

  load(): Promise<void> {
    const blocked = this.#blocked;
    this.#blocked = [];
    return LoadBatch.run((batch) => {
      for (const child of blocked) {
        if (child.loadIn === undefined) batch.add(child.load());
        else child.loadIn(batch);
      }
    });
  }

  close(): void {
    for (const child of this.#children) child.close();
    this.#heap.length = 0;
    this.valid = false;
  }

  #step(direction: Direction): boolean {
    assert(this.valid, 'moving a merge without a position');
    if (this.#blocked.length > 0) this.#blocked = [];
    // Restore the position from before an unfinished seek.
    if (this.#scattered && !this.#seekAll('seek', this.key, this.revision)) return false;
    if ((this.#direction !== direction || this.#turning !== null) && !this.#turn(direction)) return false;
    for (let duplicate = this.#duplicate(); duplicate > 0; duplicate = this.#duplicate())
      if (!this.#move(duplicate)) return false;
    if (!this.#move(0)) return false;
    this.#settle();
    return true;
  }

  /** Ends a call that lacks a block. A child may have left the block that has the record of the position. */
  #suspend(): boolean {
    if (this.valid) {
      this.value = retainRecord(this.value, this.valueStart, this.valueLength);
      this.valueStart = 0;
    }
    return false;
  }

  /** The heap index of another child with the same entry as the first one; 0 when there is none. */
  #duplicate(): number {
    const heap = this.#heap;
    for (let i = 1; i <= 2 && i < heap.length; i++) if (this.#compareEntries(heap[i]!, heap[0]!) === 0) return i;
    return 0;
  }

  /** Moves the child at `index` of the heap by one entry. */
  #move(index: number): boolean {
    const child = this.#children[this.#heap[index]!]!;
    if (!(this.#direction === FORWARD ? child.next() : child.previous())) {
      this.#blocked.push(child);
      return this.#suspend();
    }
    this.#reorder(index);
    return true;
  }

  /** Restores the heap order after the child at `index` has advanced. */
  #reorder(index: number): void {
    const heap = this.#heap;
    const rank = heap[index]!;
    if (!this.#look(this.#children[rank]!, rank)) {
      const last = heap.pop()!;
      if (last === rank) return;
      heap[index] = last;
    }
    this.#sink(index);
  }

  #isAtRow(key: Uint8Array): boolean {
    return compareRanges(this.key, this.keyStart, this.keyLength, key, 0, key.length) === 0;
  }

  /**
   * Seeks ahead within the current row. Only the children that have the row move, and the heap is
   * not built again. False if one of them lacks a block: `#seekAll` goes on from there.
   */
  #skipVersions(key: Uint8Array, revision: Revision): boolean {
    const heap = this.#heap;
    while (heap.length > 0 && this.#compareTo(heap[0]!, key, revision) < 0) {
      const rank = heap[0]!;
      if (!this.seekChild(this.#children[rank]!, rank, 'seek', key, revision)) {
        // A child that has moved may have overwritten the key of the position.
        this.key = key;
        this.keyStart = 0;
        return false;
      }
      this.#reorder(0);
    }
    this.#settle();
    return true;
  }

  /** Reverses the direction, by moving every child to the other side of the current position. */
  #turn(direction: Direction): boolean {
    if (this.#turning !== direction) this.#moved.fill(false);
    this.#turning = direction;
    const position = this.key.subarray(this.keyStart, this.keyStart + this.keyLength);
    const first = this.#heap[0]!;
    this.#moved[first] = true;
    this.#seekRest(direction === FORWARD ? 'seek' : 'seekBefore', position, this.revision);
    if (this.#blocked.length > 0) return false;
    this.#turning = null;
    this.#gather(direction);
    assert(this.#heap[0] === first, 'a turn moved the position');
    return true;
  }

  #seekAll(kind: SeekKind, key: Uint8Array, revision: Revision): boolean {
    if (!this.#resumesSeek(kind, key, revision)) this.#scatter(kind, key, revision);
    this.#blocked = [];
    this.#seekRest(kind, key, revision);
    if (this.#blocked.length > 0) return this.#suspend();
    this.#scattered = false;
    this.#gather(kind === 'seek' || kind === 'seekToFirst' ? FORWARD : BACKWARD);
    this.#settle();
    return true;
  }

  /**
   * Has every child seek, so that all missing blocks are loaded at once. A repeated call only asks
   * the children that were blocked. Otherwise two children that each need several blocks might
   * never be ready at the same time, because blocks are evicted in between.
   */
  #seekRest(kind: SeekKind, key: Uint8Array, revision: Revision): void {
    const children = this.#children;
    const moved = this.#moved;
    for (let rank = 0; rank < children.length; rank++) {
      const child = children[rank]!;
      if (moved[rank]) continue;
      if (this.seekChild(child, rank, kind, key, revision)) moved[rank] = true;
      else this.#blocked.push(child);
    }
  }

  #resumesSeek(kind: SeekKind, key: Uint8Array, revision: Revision): boolean {
    return (
      this.#scattered &&
      this.#seekKind === kind &&
      this.#seekRevision === revision &&
      compareRanges(this.#seekKey, 0, this.#seekKey.length, key, 0, key.length) === 0
    );
  }

  /** Saves the position and the target before a seek moves the children. */
  #scatter(kind: SeekKind, key: Uint8Array, revision: Revision): void {
    const isAhead = kind === 'seek' && this.#isAhead(key, revision);
    this.#moved.fill(isAhead);
    if (isAhead) {
      // Only children that stand before the target have to seek.
      for (const rank of this.#heap) this.#moved[rank] = this.#compareTo(rank, key, revision) >= 0;
    }
    if (!this.#scattered && this.valid) {
      this.key = copyBytes(this.key, this.keyStart, this.keyLength);
      this.keyStart = 0;
    }
    this.#scattered = true;
    this.#turning = null;
    this.#seekKind = kind;
    this.#seekKey = copyBytes(key);
    this.#seekRevision = revision;
  }

  /** Whether a seek to the target would go forward from the current position. */
  #isAhead(key: Uint8Array, revision: Revision): boolean {
    if (!this.valid || this.#scattered || this.#turning !== null || this.#direction === BACKWARD) return false;
    return this.#compareTo(this.#heap[0]!, key, revision) <= 0;
  }

  /** Builds the heap from the positions of the children. */
  #gather(direction: Direction): void {
    this.#direction = direction;
    const children = this.#children;
    const heap = this.#heap;
    heap.length = 0;
    for (let rank = 0; rank < children.length; rank++) if (this.#look(children[rank]!, rank)) heap.push(rank);
    for (let i = (heap.length >>> 1) - 1; i >= 0; i--) this.#sink(i);
  }

  /** Updates the child's head. False when the child has no entry that belongs to the merge. */
  #look(child: Cursor, rank: number): boolean {
    if (!child.valid || !this.isWithin(child, rank, this.#direction)) {
      // In a narrow range, most children have no entry. Their blocks would fill a small cache.
      child.unpin?.();
      return false;
    }
    const { key, keyStart, keyLength } = child;
    this.#heads[rank] = keyHead(key, keyStart + this.#headAt, keyStart + keyLength);
    return true;
  }

  /** Sifts the child at `index` down the heap. */
  #sink(index: number): void {
    const heap = this.#heap;
    const rank = heap[index]!;
    let at = index;
    for (;;) {
      let below = 2 * at + 1;
      if (below >= heap.length) break;
      if (below + 1 < heap.length && this.#isBefore(heap[below + 1]!, heap[below]!)) below++;
      if (this.#isBefore(rank, heap[below]!)) break;
      heap[at] = heap[below]!;
      at = below;
    }
    heap[at] = rank;
  }

  #settle(): void {
    const rank = this.#heap[0];
    if (rank === undefined) {
      this.valid = false;
      return;
    }
    const child = this.#children[rank]!;
    this.valid = true;
    this.key = child.key;
    this.keyStart = child.keyStart + this.#skip;
    this.keyLength = child.keyLength - this.#skip;
    this.revision = child.revision;
    this.value = child.value;
    this.valueStart = child.valueStart;
    this.valueLength = child.valueLength;
  }

  /** Below 0 when the child's entry is before (key, revision). */
  #compareTo(rank: number, key: Uint8Array, revision: Revision): number {
    const child = this.#children[rank]!;
    const skip = this.#skip;
    const order = compareRanges(child.key, child.keyStart + skip, child.keyLength - skip, key, 0, key.length);
    return order !== 0 ? order : revision - child.revision;
  }

  /** Compares two children in the current direction. */
  #isBefore(a: number, b: number): boolean {
    const order = this.#compareEntries(a, b);
    return order === 0 ? a < b : order < 0 === (this.#direction === FORWARD);
  }

  /** Below 0 when the entry of `a` comes first going forward, 0 for the same entry. */
  #compareEntries(a: number, b: number): number {
    const aHead = this.#heads[a]!;
    const bHead = this.#heads[b]!;
    if (aHead !== bHead) return aHead < bHead ? -1 : 1;
    const one = this.#children[a]!;
    const other = this.#children[b]!;
    const skip = this.#skip;
    const order = compareRanges(
      one.key,
      one.keyStart + skip,
      one.keyLength - skip,
      other.key,
      other.keyStart + skip,
      other.keyLength - skip,
    );
    return order !== 0 ? order : other.revision - one.revision;
  }
}
