import type { ByteWriter } from '../../../../encoding/codec/items/byte-writer.ts';

const MAX_KEPT_BYTES = 1024;

/** Keeps the views of a writer by their length, so that a short answer allocates none. */
export class ShortViews {
  readonly #writer: ByteWriter;
  readonly #views = Array<Uint8Array | undefined>(MAX_KEPT_BYTES + 1).fill(undefined);
  #buffer: Uint8Array | null = null;

  constructor(writer: ByteWriter) {
    this.#writer = writer;
  }

  /** The same bytes as `ByteWriter.view`. */
  view(): Uint8Array {
    const writer = this.#writer;
    const { length } = writer;
    if (length > MAX_KEPT_BYTES) return writer.view();
    const buffer = writer.room(0);
    if (buffer !== this.#buffer) {
      this.#buffer = buffer;
      this.#views.fill(undefined);
    }
    return (this.#views[length] ??= writer.view());
  }
}
