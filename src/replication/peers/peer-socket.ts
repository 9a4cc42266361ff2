import type { PooledBuffer } from '../../base/pooled-buffer.ts';
import { PeerFrameSplitter } from '../../encoding/codec/peer-frame.ts';
import { MAX_PEER_HELLO_BYTES, encodePeerFields, type PeerFrameFields } from '../../encoding/codec/peer-protocol.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Connection } from '../../ports/network.ts';
import type { PeerLimits } from './limits.ts';
import type { Refusal } from './refusal.ts';

/**
 * Receiving this many bytes of a long frame in one sweep shows that the peer is alive. Fewer bytes without a complete
 * frame do not, because the frame's length field may be corrupt.
 */
const LONG_FRAME_BYTES = 4096;

/** Receives the events of a socket. After the hellos a socket gets a new owner. */
export interface SocketOwner {
  /** A chunk came; complete frames can be taken. */
  received(frames: PeerFrameSplitter): void;
  /** Called when the operating system has accepted all output. */
  drained?(): void;
  /** Called once, as the last event. */
  closed(reason: string): void;
}

/**
 * One connection between two nodes, at either end. It reads and writes frames, and detects a dead peer. Time is
 * measured in *sweeps* (periodic checks), not by the clock. A process pause therefore counts as only one sweep, and
 * pending input is read before the next sweep (rule sockets-before-timers).
 */
export class PeerSocket {
  readonly frames = new PeerFrameSplitter(MAX_PEER_HELLO_BYTES);
  owner: SocketOwner;
  readonly #stream: Connection;
  readonly #clock: Clock;
  readonly #limits: PeerLimits;
  #isOpen = true;
  #isGone = false;
  #isPaused = false;
  #heardBytes = 0;
  #silentSweeps = 0;
  #framesTaken = 0;
  #frameSweeps = 0;
  #pingSweeps = 0;
  #writtenBytes = 0;
  #takenBytes = 0;
  #wasBuffered = false;

  constructor(stream: Connection, clock: Clock, limits: PeerLimits, owner: SocketOwner) {
    this.#stream = stream;
    this.#clock = clock;
    this.#limits = limits;
    this.owner = owner;
    stream.onData = (chunk) => {
      if (!this.#isOpen) return;
      this.#heardBytes += chunk.length;
      this.frames.push(chunk);
      this.owner.received(this.frames);
    };
    stream.onDrain = () => {
      this.#wasBuffered = false;
      if (this.#isOpen) this.owner.drained?.();
    };
    stream.onEnd = () => this.destroy('the peer ended the connection');
    stream.onClose = (error) => {
      this.#isGone = true;
      this.#close(error === undefined ? 'the connection was closed' : `the connection broke: ${error.message}`);
    };
  }

  /** `host:port` of the other end. */
  get address(): string {
    return this.#stream.peer;
  }

  /** The node ids in the TLS certificate of the other end. Undefined without TLS. */
  get certifiedNodes(): readonly string[] | undefined {
    return this.#stream.certifiedNodes;
  }

  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** The time since the last sign of life, counted in sweeps. */
  get silentMs(): number {
    return this.#silentSweeps * this.#limits.sweepMs;
  }

  get bufferedBytes(): number {
    return this.#stream.bufferedBytes;
  }

  /** See `Connection.write` for `owner`. */
  write(frame: Uint8Array, owner?: PooledBuffer): void {
    if (!this.#isOpen) return;
    this.#writtenBytes += frame.length;
    this.#stream.write(frame, false, owner);
  }

  writeAndRelease(frame: PooledBuffer): void {
    this.write(frame.view(), frame);
  }

  writeFields(fields: PeerFrameFields): void {
    this.write(encodePeerFields(fields));
  }

  pause(): void {
    this.#isPaused = true;
    this.#stream.pause();
  }

  resume(): void {
    this.#isPaused = false;
    this.#silentSweeps = 0;
    this.#stream.resume();
  }

  /** Sends the reason, then closes. */
  refuse(refusal: Refusal): void {
    this.finish({ refusal }, refusal.text);
  }

  /** Sends a last frame and what is buffered, then closes. */
  finish(last: PeerFrameFields | null, reason: string): void {
    if (!this.#isOpen) return;
    if (last !== null) this.writeFields(last);
    // Keep reading, to discard any further input.
    if (this.#isPaused) this.#stream.resume();
    this.#stream.end();
    this.#clock.setTimer(this.#limits.lingerMs, () => {
      if (!this.#isGone) this.#stream.destroy();
    });
    this.#close(reason);
  }

  /** Closes at once. */
  destroy(reason: string): void {
    if (!this.#isOpen) return;
    this.#stream.destroy();
    this.#close(reason);
  }

  /** Looks for signs of life. Called every `sweepMs`. Returns whether it is time for a ping. */
  sweep(): boolean {
    if (!this.#isOpen) return false;
    const { silentMs, frameTimeoutMs, pingIntervalMs, sweepMs } = this.#limits;
    const { inFrame, taken } = this.frames;
    const isNewFrame = taken !== this.#framesTaken;
    const isHeard = isNewFrame || this.#heardBytes >= LONG_FRAME_BYTES;
    const hasProgress = this.#hasProgress();
    this.#silentSweeps = isHeard || hasProgress || this.#isPaused ? 0 : this.#silentSweeps + 1;
    this.#frameSweeps = inFrame && !this.#isPaused && !isNewFrame ? this.#frameSweeps + 1 : 0;
    this.#framesTaken = taken;
    this.#heardBytes = 0;
    if (this.silentMs >= silentMs) {
      this.destroy(`the peer was silent for ${silentMs} ms`);
      return false;
    }
    // The length of the frame may be damaged.
    if (this.#frameSweeps * sweepMs >= frameTimeoutMs) {
      this.refuse({ code: 'late', text: `the peer did not complete a frame within ${frameTimeoutMs} ms` });
      return false;
    }
    this.#pingSweeps++;
    if (this.#pingSweeps * sweepMs < pingIntervalMs) return false;
    this.#pingSweeps = 0;
    return true;
  }

  /**
   * A peer that reads from a backlog is alive, even if a ping is stuck in that backlog. Without a backlog, successful
   * writes prove nothing, because the operating system accepts them for a while after the peer has died.
   */
  #hasProgress(): boolean {
    const buffered = this.#stream.bufferedBytes;
    const taken = this.#writtenBytes - buffered;
    const hasProgress = this.#wasBuffered && taken > this.#takenBytes;
    this.#takenBytes = taken;
    this.#wasBuffered = buffered > 0;
    return hasProgress;
  }

  #close(reason: string): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.owner.closed(reason);
  }
}
