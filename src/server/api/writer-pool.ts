import { bufferPool, POISON } from '../../base/pooled-buffer.ts';
import { ByteWriter } from '../../encoding/codec/items/byte-writer.ts';

const FIRST_BYTES = 16 << 10;
/** A full page ends a little behind 256 KiB. With less, each one would grow and shrink its writer. */
const KEPT_BYTES = 320 << 10;
/** Enough for eight full pages, or for the short pages of more than one busy connection. */
const MAX_IDLE_BYTES = 8 * KEPT_BYTES;

/** A pool of writers for answers that take several turns of the event loop. */
export class WriterPool {
  readonly #idle: ByteWriter[] = [];
  #idleBytes = 0;

  /** Lends a writer. Its bytes must not be read after `work` has settled. */
  async use<T>(work: (writer: ByteWriter) => T | Promise<T>): Promise<T> {
    const writer = this.take();
    try {
      return await work(writer);
    } finally {
      this.giveBack(writer);
    }
  }

  take(): ByteWriter {
    const writer = this.#idle.pop();
    if (writer === undefined) return new ByteWriter(FIRST_BYTES, KEPT_BYTES);
    this.#idleBytes -= writer.room(0).length;
    return writer;
  }

  /** The writer serves another client next, so the caller keeps no view of it (rule reused-buffers-stay-private). */
  giveBack(writer: ByteWriter): void {
    // `reset` may replace the buffer, so the poison comes first.
    if (bufferPool.poisonsBuffers) writer.room(0).fill(POISON);
    writer.reset();
    const { length } = writer.room(0);
    if (this.#idleBytes + length > MAX_IDLE_BYTES) return;
    this.#idleBytes += length;
    this.#idle.push(writer);
  }
}
