import { assert } from '../../base/assert.ts';
import { CairnError } from '../../base/errors.ts';
import { detour } from '../../base/failpoints.ts';
import type { PooledBuffer } from '../../base/pooled-buffer.ts';
import type { PeerFrameSplitter } from '../../encoding/codec/peer-frame.ts';
import { TAG, decodePeerFrame } from '../../encoding/codec/peer-protocol.ts';
import { varintBytes, writeVarint } from '../../encoding/codec/varint.ts';
import { sleep } from '../../ports/backoff.ts';
import type { Bandwidth } from './bandwidth.ts';
import { FrameBuilder } from './frame-builder.ts';
import type { PeerIdentity } from './handshake.ts';
import type { PeerHost } from './host.ts';
import { writeBytes } from './message-writer.ts';
import type { PeerSocket, SocketOwner } from './peer-socket.ts';
import { BulkAborted, refusalOf } from './refusal.ts';

/** A longer chunk travels in pieces of this size. */
const PIECE_BYTES = 64 << 10;

/** Encodes by hand, so that the bytes are copied only once. */
function chunkFrame(data: Uint8Array): PooledBuffer {
  const { length } = data;
  const message = length === 0 ? 0 : 1 + varintBytes(length) + length;
  const frame = new FrameBuilder();
  frame.reserve(1 + varintBytes(message) + message);
  frame.bytes[frame.at] = TAG.frame.bulkChunk;
  frame.at = writeBytes(frame.bytes, writeVarint(frame.bytes, frame.at + 1, message), TAG.bulkChunk.data, data);
  return frame.take()!;
}

interface Waiting<T> {
  readonly resolve: (value: T) => void;
  readonly reject: (error: CairnError) => void;
}

/**
 * The sending end of a bulk stream, on a connection of its own. One call at a time. After a failure
 * every call rejects with it: to go on, its user opens a new stream. The error is `overloaded` if
 * the receiver has no room for the stream now, and BulkAborted if the receiver has refused it.
 */
export class BulkSender implements SocketOwner {
  readonly #host: PeerHost;
  readonly #bandwidth: Bandwidth;
  readonly #peer: PeerIdentity;
  readonly #socket: PeerSocket;
  readonly #closed: (sender: BulkSender) => void;
  #failure: CairnError | null = null;
  #isEnded = false;
  #hasResponse = false;
  #isBusy = false;
  #totalBytes = 0;
  /** Set while a write waits for the socket to drain. */
  #roomWaiting: Waiting<void> | null = null;
  #responseWaiting: Waiting<Uint8Array> | null = null;
  #waitSweeps = 0;
  #lastBuffered = 0;

  /** Both hellos must already have been exchanged on `socket`. */
  constructor(
    host: PeerHost,
    bandwidth: Bandwidth,
    peer: PeerIdentity,
    socket: PeerSocket,
    header: Uint8Array,
    closed: (sender: BulkSender) => void,
  ) {
    this.#host = host;
    this.#bandwidth = bandwidth;
    this.#peer = peer;
    this.#socket = socket;
    this.#closed = closed;
    socket.owner = this;
    host.linked(peer);
    socket.writeFields({ bulkOpen: { header } });
    this.received(socket.frames);
  }

  /**
   * Resolves when more may be written. By then the chunk is copied, so the caller may change it.
   */
  async write(chunk: Uint8Array): Promise<void> {
    this.#begin();
    try {
      const pieceBytes = Math.min(PIECE_BYTES, this.#host.limits.maxFrameBytes / 2);
      for (let at = 0; at < chunk.length; at += pieceBytes) await this.#piece(chunk.subarray(at, at + pieceBytes));
    } finally {
      this.#isBusy = false;
    }
  }

  async #piece(data: Uint8Array): Promise<void> {
    const { clock, counters, limits } = this.#host;
    const waitMs = this.#bandwidth.take(data.length);
    if (waitMs > 0) await sleep(clock, waitMs);
    if (detour('peers-bulk-broken')) this.#socket.destroy('the connection broke');
    if (this.#failure !== null) throw this.#failure;
    this.#socket.writeAndRelease(chunkFrame(data));
    this.#totalBytes += data.length;
    counters.bulkSentBytes += data.length;
    if (this.#socket.bufferedBytes <= limits.maxBulkBufferedBytes) return;
    await new Promise<void>((resolve, reject) => {
      this.#waitSweeps = 0;
      this.#roomWaiting = { resolve, reject };
    });
  }

  /**
   * Ends the stream. Resolves with the receiver's response, which it sends when it has handled all
   * chunks.
   */
  async end(): Promise<Uint8Array> {
    this.#begin();
    this.#isEnded = true;
    this.#socket.writeFields({ bulkEnd: { totalBytes: this.#totalBytes } });
    return new Promise((resolve, reject) => {
      this.#waitSweeps = 0;
      this.#responseWaiting = { resolve, reject };
    });
  }

  /** Gives up and tells the receiver the reason. No effect after the end. */
  abort(reason: string): void {
    this.#fail(new CairnError('unavailable', `the snapshot transfer to ${this.#peer.nodeId} was aborted: ${reason}`));
    this.#socket.refuse({ code: 'aborted', text: reason });
  }

  #begin(): void {
    assert(!this.#isBusy && !this.#isEnded, 'a bulk stream takes one call at a time, and none after its end');
    if (this.#failure !== null) throw this.#failure;
    this.#isBusy = true;
  }

  received(frames: PeerFrameSplitter): void {
    try {
      while (this.#failure === null && frames.next()) {
        const { bulkAnswer, refusal } = decodePeerFrame(frames.bytes, frames.start, frames.end);
        if (refusal) {
          const code = refusal.code === 'busy' ? 'overloaded' : 'unavailable';
          const problem = `node ${this.#peer.nodeId} refused the snapshot transfer: ${refusal.text ?? ''}`;
          this.#fail(refusal.code === 'aborted' ? new BulkAborted(problem) : new CairnError(code, problem));
          this.#socket.destroy('refused');
        } else if (bulkAnswer && this.#responseWaiting !== null) {
          this.#responseWaiting.resolve(bulkAnswer.body ?? new Uint8Array(0));
          this.#responseWaiting = null;
          this.#hasResponse = true;
          this.#socket.finish(null, 'done');
          return;
        }
      }
    } catch (error) {
      if (!(error instanceof CairnError)) throw error;
      this.#host.counters.refusedConnections++;
      this.#socket.refuse(refusalOf(error));
    }
  }

  drained(): void {
    this.#roomWaiting?.resolve();
    this.#roomWaiting = null;
  }

  closed(reason: string): void {
    this.#fail(new CairnError('unavailable', `the snapshot transfer to ${this.#peer.nodeId} ended: ${reason}`));
    this.#host.unlinked(this.#peer);
    this.#closed(this);
  }

  sweep(): void {
    if (this.#socket.sweep()) this.#socket.writeFields({ ping: {} });
    const { bulkResponseMs, bulkStallMs, sweepMs } = this.#host.limits;
    const buffered = this.#socket.bufferedBytes;
    const isWaiting = this.#roomWaiting !== null || this.#responseWaiting !== null;
    this.#waitSweeps = isWaiting && buffered >= this.#lastBuffered ? this.#waitSweeps + 1 : 0;
    this.#lastBuffered = buffered;
    const limitMs = this.#responseWaiting === null || buffered > 0 ? bulkStallMs : bulkResponseMs;
    if (this.#waitSweeps * sweepMs < limitMs) return;
    const problem = `the snapshot transfer to ${this.#peer.nodeId} made no progress for ${limitMs} ms`;
    this.#fail(new CairnError('deadline_exceeded', problem));
    this.#socket.refuse({ code: 'late', text: problem });
  }

  destroy(reason: string): void {
    this.#socket.destroy(reason);
  }

  #fail(error: CairnError): void {
    if (this.#failure === null && !this.#hasResponse) this.#host.counters.brokenBulkStreams++;
    this.#failure ??= error;
    this.#roomWaiting?.reject(this.#failure);
    this.#roomWaiting = null;
    this.#responseWaiting?.reject(this.#failure);
    this.#responseWaiting = null;
  }
}
