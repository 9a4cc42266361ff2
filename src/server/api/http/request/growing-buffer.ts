import { NO_BYTES } from '../../../../base/bytes.ts';

/** A smaller buffer is left to the garbage collector. */
const MIN_FREED_BYTES = 256 << 10;

/** Frees its large buffers at once, because one turn of the event loop can drop hundreds of megabytes of them. */
export class GrowingBuffer {
  length = 0;
  #buffer = NO_BYTES;

  get capacity(): number {
    return this.#buffer.length;
  }

  /** Valid until the next change. */
  get bytes(): Uint8Array {
    return this.#buffer.subarray(0, this.length);
  }

  /** Grows to `capacity` if the chunk does not fit. */
  append(chunk: Uint8Array, capacity: number): void {
    if (this.length + chunk.length > this.capacity) this.resize(Math.max(capacity, this.length + chunk.length));
    this.#buffer.set(chunk, this.length);
    this.length += chunk.length;
  }

  /** Keeps the bytes, so `capacity` must be at least `length`. */
  resize(capacity: number): void {
    const resized = new Uint8Array(capacity);
    resized.set(this.bytes);
    this.#replace(resized);
  }

  free(): void {
    this.#replace(NO_BYTES);
    this.length = 0;
  }

  #replace(buffer: Uint8Array<ArrayBuffer>): void {
    if (this.capacity >= MIN_FREED_BYTES) this.#buffer.buffer.transfer(0);
    this.#buffer = buffer;
  }
}
