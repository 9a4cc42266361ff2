/**
 * Reuses the shared buffers in which imports collect chunks.
 *
 * V8 does not count a SharedArrayBuffer when it schedules garbage collections. If each import allocated its own
 * buffers, a node that receives 64 replicas could accumulate 2 GB of garbage. Free buffers are referenced weakly, so
 * their memory is returned after the imports have ended.
 */
export class BatchBuffers {
  /** The uncompressed input of one table. */
  readonly batchBytes: number;
  readonly #free: WeakRef<SharedArrayBuffer>[] = [];

  constructor(batchBytes: number) {
    this.batchBytes = batchBytes;
  }

  /** Only an entry that is larger than a batch needs more than `batchBytes`. */
  acquire(minBytes: number): SharedArrayBuffer {
    while (this.#free.length > 0) {
      const buffer = this.#free.pop()!.deref();
      if (buffer !== undefined && buffer.byteLength >= minBytes) return buffer;
    }
    return new SharedArrayBuffer(Math.max(minBytes, this.batchBytes));
  }

  /** No worker may still read the buffer. */
  release(buffer: SharedArrayBuffer): void {
    this.#free.push(new WeakRef(buffer));
  }
}
