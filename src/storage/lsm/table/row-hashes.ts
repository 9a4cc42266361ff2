const CHUNK_HASHES = 256 * 1024;
const CHUNK_BYTES = CHUNK_HASHES * Uint32Array.BYTES_PER_ELEMENT;

/**
 * Keeps the hashes of a table's rows until their number is known and the filter can be made. A
 * table may have two million small rows. The chunks are resizable buffers: V8 maps those from the
 * system and gives them back after a collection. Ordinary buffers come from malloc, which kept 15
 * MB in the thread's heap, both with one array that doubled up to 16 MB and with chunks of 64 KB.
 */
export class RowHashes {
  readonly #chunks: Uint32Array[] = [];
  #last = new Uint32Array(0);
  #used = 0;

  add(hash: number): void {
    if (this.#used === this.#last.length) {
      // It is never resized, so its views keep their length.
      this.#last = new Uint32Array(new ArrayBuffer(CHUNK_BYTES, { maxByteLength: CHUNK_BYTES }), 0, CHUNK_HASHES);
      this.#chunks.push(this.#last);
      this.#used = 0;
    }
    this.#last[this.#used++] = hash;
  }

  /** All hashes, one after the other, in pieces. */
  *pieces(): Generator<Uint32Array> {
    for (const chunk of this.#chunks) yield chunk === this.#last ? chunk.subarray(0, this.#used) : chunk;
  }
}
