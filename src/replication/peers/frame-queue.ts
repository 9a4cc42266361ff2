import { Fifo } from '../../base/fifo.ts';
import type { PooledBuffer } from '../../base/pooled-buffer.ts';
import { PEER_HEADER_BYTES } from '../../encoding/codec/peer-frame.ts';
import { partHead } from './frame-parts.ts';
import type { PeerSocket } from './peer-socket.ts';

type Output = Pick<PeerSocket, 'write' | 'bufferedBytes'>;

/**
 * The output queue of one connection. Long frames are split into parts, and the socket receives about one part at a
 * time. Heartbeats are written directly to the socket, and can therefore overtake the queued frames.
 */
export class FrameQueue {
  readonly #partBytes: number;
  readonly #frames = new Fifo<PooledBuffer>();
  /** How many bytes of the first frame's body have been written to the socket. */
  #sentBytes = 0;
  #bytes = 0;

  constructor(partBytes: number) {
    this.#partBytes = partBytes;
  }

  get isEmpty(): boolean {
    return this.#frames.length === 0;
  }

  /** Bytes that the socket does not have yet. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The queue releases the frame. */
  push(frame: PooledBuffer): void {
    this.#frames.push(frame);
    this.#bytes += frame.at;
  }

  /** Gives the socket about one part. Call this after `push`, and when the socket has drained. */
  pump(socket: Output): void {
    while (!this.isEmpty && socket.bufferedBytes < this.#partBytes) this.#writeNext(socket);
  }

  /** Gives the socket everything. */
  drain(socket: Output): void {
    while (!this.isEmpty) this.#writeNext(socket);
  }

  clear(): void {
    while (!this.isEmpty) this.#frames.shift()!.release();
    this.#sentBytes = 0;
    this.#bytes = 0;
  }

  #writeNext(socket: Output): void {
    const frame = this.#frames.peek()!.view();
    if (frame.length <= this.#partBytes) {
      this.#bytes -= frame.length;
      socket.write(frame, this.#frames.shift());
      return;
    }
    const body = frame.subarray(PEER_HEADER_BYTES);
    const data = body.subarray(this.#sentBytes, this.#sentBytes + this.#partBytes);
    socket.write(partHead({ totalBytes: this.#sentBytes === 0 ? body.length : 0, data }));
    socket.write(data);
    this.#sentBytes += data.length;
    this.#bytes -= data.length;
    if (this.#sentBytes < body.length) return;
    this.#frames.shift()!.release();
    this.#sentBytes = 0;
    this.#bytes -= PEER_HEADER_BYTES;
  }
}
