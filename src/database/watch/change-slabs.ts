// Recent changes live long enough to reach V8's old generation, which only a full garbage collection frees. If every
// slab were newly allocated, a node under full write load would run several full collections a second. So a slab is
// reused when its changes are dropped, unless a reader may still have views of the slab.

import type { Revision } from '../../base/times.ts';

const SLAB_BYTES = 16 << 10;
/** A larger change gets its own memory. */
const LARGE_BYTES = SLAB_BYTES / 8;
const MAX_SPARE = 256;

/** The slabs that are free for reuse. All partitions share this list. */
export type SpareSlabs = Uint8Array[];

interface Slab {
  readonly bytes: Uint8Array;
  /** The highest revision of the changes in this slab. */
  newest: Revision;
  isLent: boolean;
}

/** The memory for the recent changes of one partition. */
export class ChangeSlabs {
  /** The buffer to which the offset from the last `take` refers. */
  bytes: Uint8Array = new Uint8Array(0);
  readonly #spare: SpareSlabs;
  #current: Slab = { bytes: this.bytes, newest: 0, isLent: true };
  #used = 0;
  /** The full slabs that no reader has seen, oldest first. */
  readonly #full: Slab[] = [];

  constructor(spare: SpareSlabs) {
    this.#spare = spare;
  }

  /** Reserves `length` bytes for a change of this revision, and returns their offset in `bytes`. */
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

  /** Excludes the current slabs from reuse, because a reader may keep views of their changes. */
  lent(): void {
    this.#current.isLent = true;
    if (this.#full.length > 0) this.#full.length = 0;
  }

  /** Releases the slabs that have no change above `upTo` for reuse. */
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
