import { ByteWriter } from '../codec/items/byte-writer.js';

const FIRST_BYTES = 16 << 10;
const KEPT_BYTES = 256 << 10;
const MAX_KEPT = 8;

/** A pool of writers for answers that take several turns of the event loop. */
export class WriterPool {
  readonly #idle: ByteWriter[] = [];

  take(): ByteWriter {
    return this.#idle.pop() ?? new ByteWriter(FIRST_BYTES, KEPT_BYTES);
  }

  /** The writer's bytes must not be read after this call. */
  giveBack(writer: ByteWriter): void {
    writer.reset();
    if (this.#idle.length < MAX_KEPT) this.#idle.push(writer);
  }
}
