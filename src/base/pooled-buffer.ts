// V8 counts the memory of buffers toward the limit of its heap. With a new buffer for each large message, it would
// therefore collect the whole heap after every few megabytes. So messages are built in buffers that return to a pool.
// Each thread has one pool, which its connections share.
//
// A pooled buffer holds the bytes of earlier messages, and later those of other clients. So its owner exposes only bytes
// that it has written, and keeps no view after `release` (rule reused-buffers-stay-private). A buffer that is never
// released is ordinary garbage.

import { allocateUnfilled } from './allocate-unfilled.ts';
import { copyShared } from './shared-copy.ts';

const MIN_SIZE_BITS = 9;
/** Larger buffers are rare, and are not kept. */
const MAX_POOLED_BYTES = 2 << 20;
const MAX_SIZE_PER_BYTE = 3;
const EMPTY = new Uint8Array(0);
/** With `poisonsBuffers`, released memory is filled with this byte. */
export const POISON = 0xdb;

class BufferPool {
  /** A node sets this from its memory budget. */
  maxSpareBytes: number = 4 << 20;
  /** Tests set this, so that a view which outlives its buffer's release shows wrong bytes at once. */
  poisonsBuffers = false;
  spareBytes = 0;
  /** By the logarithm of their size. */
  readonly #spare: Uint8Array[][] = Array.from({ length: bitsFor(MAX_POOLED_BYTES) + 1 }, () => []);

  take(minBytes: number): Uint8Array {
    if (minBytes > MAX_POOLED_BYTES) return allocateUnfilled(minBytes);
    const bits = Math.max(MIN_SIZE_BITS, bitsFor(minBytes));
    const spare = this.#spare[bits]!.pop();
    if (spare === undefined) return allocateUnfilled(1 << bits);
    this.spareBytes -= spare.length;
    return spare;
  }

  release(bytes: Uint8Array): void {
    if (this.poisonsBuffers) bytes.fill(POISON);
    if (bytes.length > MAX_POOLED_BYTES) return;
    const own = this.#spare[bitsFor(bytes.length)]!;
    own.push(bytes);
    this.spareBytes += bytes.length;
    if (this.spareBytes <= this.maxSpareBytes) return;
    // Other sizes go first, so that the pool follows a change of the load.
    for (const list of [...this.#spare.filter((other) => other !== own).reverse(), own]) {
      while (this.spareBytes > this.maxSpareBytes && list.length > 0) this.spareBytes -= list.pop()!.length;
    }
  }
}

const pool = new BufferPool();
export const bufferPool: Pick<BufferPool, 'maxSpareBytes' | 'poisonsBuffers' | 'spareBytes'> = pool;

/** A growing sequence of bytes. An empty instance holds no memory. */
export class PooledBuffer {
  /** `reserve` may replace this array. */
  bytes: Uint8Array = EMPTY;
  /** The number of bytes written. The owner writes into `bytes` at this offset, and advances it. */
  at = 0;
  /** The next content is probably as long as the last content, so a buffer of that size rarely has to grow. */
  #expectedBytes = 0;

  /** Makes sure that `size` bytes fit at `at`. */
  reserve(size: number): void {
    if (this.at + size > this.bytes.length) this.#grow(this.at + size);
  }

  /** `source` may be shared memory. */
  append(source: Uint8Array): void {
    this.reserve(source.length);
    copyShared(this.bytes, this.at, source);
    this.at += source.length;
  }

  /** Valid until the next `reserve` or `release`. */
  view(start = 0): Uint8Array {
    return this.bytes.subarray(start, this.at);
  }

  /**
   * Moves the content to a new instance, and leaves this instance empty. The content may wait long for a slow client,
   * so a short content does not take a large buffer with it.
   */
  detach(): PooledBuffer {
    const moved = new PooledBuffer();
    if (this.bytes.length > MAX_SIZE_PER_BYTE * this.at + (1 << MIN_SIZE_BITS)) {
      moved.append(this.view());
      this.release();
    } else {
      moved.bytes = this.bytes;
      moved.at = this.at;
      this.#clear();
    }
    return moved;
  }

  /** Returns the memory to the pool, and leaves this instance empty. */
  release(): void {
    if (this.bytes !== EMPTY) pool.release(this.bytes);
    this.#clear();
  }

  #clear(): void {
    this.#expectedBytes = Math.min(this.at, MAX_POOLED_BYTES);
    this.bytes = EMPTY;
    this.at = 0;
  }

  #grow(neededBytes: number): void {
    const { bytes, at } = this;
    this.bytes = pool.take(Math.max(neededBytes, 2 * at, this.#expectedBytes));
    if (bytes === EMPTY) return;
    this.bytes.set(bytes.subarray(0, at));
    pool.release(bytes);
  }
}

/** The logarithm of the smallest power of two that is at least `size`. */
function bitsFor(size: number): number {
  return 32 - Math.clz32(size - 1);
}
