// The bytes that wait for a client count against the memory budget, which evicts clients that have stalled. However, a
// socket shows progress only after a whole write. So a long output is passed to the socket in pieces.

import { Fifo } from '../../../base/fifo.ts';
import type { PooledBuffer } from '../../../base/pooled-buffer.ts';
import { SMALL_MESSAGE_BYTES, type MemoryShare } from '../../../ports/memory-budget.ts';
import type { Connection } from '../../../ports/network.ts';

const PLAIN = { maxWholeBytes: 2 << 20, pieceBytes: 1 << 20 };
/** A TLS socket keeps a buffer of the size of its largest write. A usual page of a range is still written whole. */
const ENCRYPTED = { maxWholeBytes: 320 << 10, pieceBytes: 64 << 10 };

interface Piece {
  readonly bytes: Uint8Array;
  /** The last piece of a pooled buffer releases that buffer. */
  readonly owner: PooledBuffer | undefined;
}

export class UnsentBytes {
  /** False for a mirror, which may take minutes to read what it is sent. */
  mayEvict = true;
  readonly #stream: Connection;
  readonly #share: MemoryShare;
  readonly #pieces = new Fifo<Piece>();
  readonly #sizes: typeof PLAIN;
  #piecesBytes = 0;

  constructor(stream: Connection, share: MemoryShare) {
    this.#stream = stream;
    this.#share = share;
    share.socket = stream;
    this.#sizes = stream.isEncrypted === true ? ENCRYPTED : PLAIN;
  }

  get bufferedBytes(): number {
    return this.#piecesBytes + this.#stream.bufferedBytes;
  }

  /** The bytes must not change until they are sent. Then their `owner` is released. */
  write(bytes: Uint8Array, isComplete: boolean, owner?: PooledBuffer): void {
    const { maxWholeBytes, pieceBytes } = this.#sizes;
    if (this.#piecesBytes === 0 && this.#stream.bufferedBytes + bytes.length <= maxWholeBytes) {
      this.#stream.write(bytes, isComplete && this.#share.bytes === 0, owner);
    } else {
      for (let at = 0; at < bytes.length; at += pieceBytes) {
        const isLast = at + pieceBytes >= bytes.length;
        this.#pieces.push({ bytes: bytes.subarray(at, at + pieceBytes), owner: isLast ? owner : undefined });
      }
      this.#piecesBytes += bytes.length;
      this.writePieces(pieceBytes);
    }
    this.#account();
  }

  /** Takes over the share of a response that was just written. */
  absorb(share: MemoryShare): void {
    this.#share.absorb(share);
    this.#account();
  }

  /** The system has taken the bytes of the socket. Returns whether nothing is left. */
  drained(): boolean {
    if (this.#share.bytes > 0) this.#share.progressed(this.#share.bytes - this.#piecesBytes);
    const isEmpty = this.#piecesBytes === 0;
    this.writePieces(this.#sizes.pieceBytes);
    this.#account();
    return isEmpty;
  }

  writePieces(maxBufferedBytes: number): void {
    while (this.#piecesBytes > 0 && this.#stream.bufferedBytes < maxBufferedBytes) {
      const { bytes, owner } = this.#pieces.shift()!;
      this.#piecesBytes -= bytes.length;
      this.#stream.write(bytes);
      owner?.release();
    }
  }

  close(): void {
    while (this.#pieces.length > 0) this.#pieces.shift();
    this.#piecesBytes = 0;
    this.#share.release();
  }

  #account(): void {
    const { bufferedBytes } = this;
    if (bufferedBytes > SMALL_MESSAGE_BYTES) {
      this.#share.resize(bufferedBytes);
      this.#share.awaitClient(this.mayEvict || this.#share.hasOverdraft ? this.#evict : null);
    } else if (this.#share.bytes > 0) this.#share.release();
  }

  readonly #evict = (): void => this.#stream.destroy();
}
