import { ByteWriter } from '../../encoding/codec/items/byte-writer.js';

const FIRST_BYTES = 16 << 10;
/** A full page ends a little behind 256 KiB. With less, each one would grow and shrink its writer. */
const KEPT_BYTES = 320 << 10;
const MAX_KEPT = 8;

/** A pool of writers for answers that take several turns of the event loop. */
export class WriterPool {
  readonly #idle: ByteWriter[] = [];

  /** Lends a writer. Its bytes must not be read after `work` has settled. */
  async use<T>(work: (writer: ByteWriter) => T | Promise<T>): Promise<T> {
    const writer = this.#idle.pop() ?? new ByteWriter(FIRST_BYTES, KEPT_BYTES);
    try {
      return await work(writer);
    } finally {
      writer.reset();
      if (this.#idle.length < MAX_KEPT) this.#idle.push(writer);
    }
  }
}
