import { allocateUnfilled } from './allocate-unfilled.ts';

/**
 * Memory for the payloads of entries. Small payloads share slabs, so they cost no allocation of
 * their own. A slab is freed when no payload in it is referenced. Payloads can't stay in the log's
 * ring, because the ring reuses their room once the record is durable, and followers may need them
 * much longer.
 */
export class PayloadSlabs {
  /** The memory of the last `reserve`. */
  bytes: Uint8Array = new Uint8Array(0);
  /** Caches `bytes.buffer`, because V8 does not inline that getter. */
  #buffer = this.bytes.buffer;
  #slab: Uint8Array = this.bytes;
  #used = 0;
  readonly #slabBytes: number;
  /** A larger payload gets its own memory, so that it is freed on its own. */
  readonly #largeBytes: number;

  constructor(slabBytes: number) {
    this.#slabBytes = slabBytes;
    this.#largeBytes = slabBytes / 8;
  }

  /**
   * Returns the offset of room for `length` bytes in `bytes`. Without `take`, the next call returns
   * the same room.
   */
  reserve(length: number): number {
    if (length > this.#largeBytes) {
      this.#use(allocateUnfilled(length));
      return 0;
    }
    if (this.#used + length > this.#slab.length) {
      this.#slab = allocateUnfilled(this.#slabBytes);
      this.#used = 0;
    }
    this.forgetLarge();
    return this.#used;
  }

  /** Drops the reference to the last payload, if that payload has its own memory. */
  forgetLarge(): void {
    if (this.bytes !== this.#slab) this.#use(this.#slab);
  }

  #use(bytes: Uint8Array): void {
    this.bytes = bytes;
    this.#buffer = bytes.buffer;
  }

  /** A part of `bytes`. It costs less than `subarray`. */
  view(start: number, length: number): Uint8Array {
    return new Uint8Array(this.#buffer, start, length);
  }

  /** Keeps the first `length` bytes of the room that was reserved last. */
  take(length: number): void {
    if (this.bytes === this.#slab) this.#used += length;
  }
}
