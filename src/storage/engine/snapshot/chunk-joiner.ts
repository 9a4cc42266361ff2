import { readUint32 } from '../../../base/bytes.ts';
import { CorruptionError } from '../../../base/errors.ts';
import { BODY_LENGTH_AT, CHUNK_HEADER_BYTES } from './chunk-format.ts';

/** Above the size of any chunk: a chunk has at least one entry, however large. */
const MAX_CHUNK_BYTES = 32 << 20;

/** Restores the chunks of a snapshot from a stream that arrives in pieces of any size. */
export class ChunkJoiner {
  /** The bytes after the last whole chunk. */
  #pieces: Uint8Array[] = [];
  #bytes = 0;

  /** Takes the next bytes of the stream. They must not change any more. */
  push(piece: Uint8Array): void {
    if (piece.length === 0) return;
    this.#pieces.push(piece);
    this.#bytes += piece.length;
  }

  /** The next chunk, or null until all of it has arrived. Its contents are not checked. */
  next(): Uint8Array | null {
    if (this.#bytes < CHUNK_HEADER_BYTES) return null;
    if (this.#pieces[0]!.length < CHUNK_HEADER_BYTES) this.#join();
    const bodyBytes = readUint32(this.#pieces[0]!, BODY_LENGTH_AT);
    const length = CHUNK_HEADER_BYTES + bodyBytes;
    if (length > MAX_CHUNK_BYTES) {
      throw new CorruptionError('snapshot', `a chunk of at most ${MAX_CHUNK_BYTES} bytes`, `${length}`);
    }
    if (this.#bytes < length) return null;
    if (this.#pieces[0]!.length < length) this.#join();
    const first = this.#pieces[0]!;
    this.#bytes -= length;
    if (first.length === length) this.#pieces.shift();
    else this.#pieces[0] = first.subarray(length);
    return first.subarray(0, length);
  }

  #join(): void {
    const all = new Uint8Array(this.#bytes);
    let at = 0;
    for (const piece of this.#pieces) {
      all.set(piece, at);
      at += piece.length;
    }
    this.#pieces = [all];
  }
}
