import { assert } from '../../../base/assert.ts';
import { MAX_REUSED_BLOCK_BYTES } from '../../lsm/table/block.ts';

/** Sizes are rounded up to this unit, so that a new block usually fits exactly where an evicted block was. */
const UNIT_BYTES = 256;
const MAX_UNITS = MAX_REUSED_BLOCK_BYTES / UNIT_BYTES;
const MAX_BUFFER_BYTES = 256 * 1024 * 1024;
const ALLOCATED = -1;

/** A range of bytes in one of the arena's buffers. Only the arena changes the fields. */
export class Extent {
  readonly bufferIndex: number;
  readonly start: number;
  length: number;
  /** The adjacent extents in the same buffer. */
  before: Extent | null = null;
  after: Extent | null = null;
  /** The position in its free list, or ALLOCATED. */
  freeIndex: number = ALLOCATED;

  constructor(bufferIndex: number, start: number, length: number) {
    this.bufferIndex = bufferIndex;
    this.start = start;
    this.length = length;
  }
}

/**
 * Allocates the memory of cached blocks from a few large shared buffers, by best fit from segregated free lists.
 * Adjacent free extents are coalesced. The operating system backs a page only when the page is first written, so the
 * arena reuses freed extents before it grows.
 */
export class BlockArena {
  readonly buffers: readonly SharedArrayBuffer[];
  /** The bytes that have ever been allocated. This memory is never returned to the operating system. */
  residentBytes = 0;
  allocatedBytes = 0;
  /** Free extents by their number of units. The last list also has all larger extents. */
  readonly #free: Extent[][] = Array.from({ length: MAX_UNITS + 1 }, () => []);
  /** No list above this one has an extent. */
  #largestFree = 0;
  /** The extent behind which the arena grows. */
  #last: Extent | null = null;

  constructor(capacityBytes: number, bufferBytes: number = MAX_BUFFER_BYTES) {
    this.buffers = Array.from(
      { length: Math.ceil(capacityBytes / bufferBytes) },
      (_, i) => new SharedArrayBuffer(Math.min(bufferBytes, capacityBytes - i * bufferBytes)),
    );
  }

  /** Returns null if no free extent is large enough and the arena cannot grow within `maxResidentBytes`. */
  allocate(bytes: number, maxResidentBytes: number): Extent | null {
    const units = Math.ceil(bytes / UNIT_BYTES);
    const extent = this.#reuse(units) ?? this.#grow(units * UNIT_BYTES, maxResidentBytes);
    if (extent !== null) this.allocatedBytes += extent.length;
    return extent;
  }

  free(extent: Extent): void {
    assert(extent.freeIndex === ALLOCATED && extent.length > 0, 'an extent is freed twice');
    this.allocatedBytes -= extent.length;
    const { before, after } = extent;
    if (after !== null && after.freeIndex !== ALLOCATED) this.#join(extent, this.#unlist(after));
    if (before !== null && before.freeIndex !== ALLOCATED) this.#list(this.#join(this.#unlist(before), extent));
    else this.#list(extent);
  }

  #reuse(units: number): Extent | null {
    for (let size = units; size <= this.#largestFree; size++) {
      const list = this.#free[size]!;
      if (list.length === 0) continue;
      const extent = this.#unlist(list[list.length - 1]!);
      const restBytes = extent.length - units * UNIT_BYTES;
      extent.length -= restBytes;
      if (restBytes > 0) this.#list(this.#insertAfter(extent, restBytes));
      return extent;
    }
    this.#largestFree = Math.min(this.#largestFree, units - 1);
    return null;
  }

  #grow(length: number, maxResidentBytes: number): Extent | null {
    if (this.residentBytes + length > maxResidentBytes) return null;
    const last = this.#last;
    if (last !== null && last.start + last.length + length <= this.buffers[last.bufferIndex]!.byteLength) {
      this.#insertAfter(last, length);
    } else {
      const next = last === null ? 0 : last.bufferIndex + 1;
      if (next === this.buffers.length || length > this.buffers[next]!.byteLength) return null;
      this.#last = new Extent(next, 0, length);
    }
    this.residentBytes += length;
    return this.#last;
  }

  #insertAfter(before: Extent, length: number): Extent {
    const extent = new Extent(before.bufferIndex, before.start + before.length, length);
    extent.before = before;
    extent.after = before.after;
    if (before.after !== null) before.after.before = extent;
    before.after = extent;
    if (this.#last === before) this.#last = extent;
    return extent;
  }

  #join(first: Extent, second: Extent): Extent {
    first.length += second.length;
    second.length = 0;
    first.after = second.after;
    if (second.after !== null) second.after.before = first;
    if (this.#last === second) this.#last = first;
    return first;
  }

  #list(extent: Extent): void {
    const size = sizeClassOf(extent);
    extent.freeIndex = this.#free[size]!.push(extent) - 1;
    this.#largestFree = Math.max(this.#largestFree, size);
  }

  #unlist(extent: Extent): Extent {
    const list = this.#free[sizeClassOf(extent)]!;
    const moved = list.pop()!;
    if (moved !== extent) {
      list[extent.freeIndex] = moved;
      moved.freeIndex = extent.freeIndex;
    }
    extent.freeIndex = ALLOCATED;
    return extent;
  }
}

function sizeClassOf({ length }: Extent): number {
  return Math.min(MAX_UNITS, (length / UNIT_BYTES) | 0);
}
