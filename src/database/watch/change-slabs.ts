// Recent changes live long enough to reach V8's old generation, which frees memory only in a full
// collection. With new slabs for all changes, a node that writes at its best rate has several of those
// a second. So a slab is used again when its changes are dropped, unless a reader may have views of it.

import type { Revision } from '../../base/times.js';

const SLAB_BYTES = 16 << 10;
/** A larger change gets its own memory. */
const LARGE_BYTES = SLAB_BYTES / 8;
const MAX_SPARE = 256;

/** All partitions share them. */
export type SpareSlabs = Uint8Array[];

interface Slab {
  readonly bytes: Uint8Array;
  /** The highest revision in it. */
  newest: Revision;
  isLent: boolean;
}

/** The memory for the recent changes of one partition. */
export class ChangeSlabs {
  /** The memory of the last `take`. */
  bytes: Uint8Array = new Uint8Array(0);
  readonly #spare: SpareSlabs;
  #current: Slab = { bytes: this.bytes, newest: 0, isLent: true };
  #used = 0;
  /** The full slabs that no reader has seen, oldest first. */
  readonly #full: Slab[] = [];

  constructor(spare: SpareSlabs) {
    this.#spare = spare;
  }

  /** Returns the offset of room in `bytes` for a change of this revision. */
  take(length: number, revision: Revision): number {
    if (length > LARGE_BYTES) {
      this.bytes = new Uint8Array(length);
      return 0;
    }
    if (this.#used + length > this.#current.bytes.length) this.#beginSlab();
    const slab = this.#current;
    if (revision > slab.newest) slab.newest = revision;
    this.bytes = slab.bytes;
    this.#used += length;
    return this.#used - length;
  }

  /** A reader may keep views of all changes so far, so their slabs are left to the garbage collector. */
  lent(): void {
    this.#current.isLent = true;
    if (this.#full.length > 0) this.#full.length = 0;
  }

  /** The changes up to this revision are not read any more. */
  dropped(upTo: Revision): void {
    const kept = this.#full.findIndex(({ newest }) => newest > upTo);
    for (const { bytes } of this.#full.splice(0, kept < 0 ? Infinity : kept)) {
      if (this.#spare.length < MAX_SPARE) this.#spare.push(bytes);
    }
  }

  #beginSlab(): void {
    if (!this.#current.isLent) this.#full.push(this.#current);
    this.#current = { bytes: this.#spare.pop() ?? new Uint8Array(SLAB_BYTES), newest: 0, isLent: false };
    this.#used = 0;
  }
}
