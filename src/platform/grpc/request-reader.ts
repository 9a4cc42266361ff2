// A thousand clients may each send a large message at once. The prefix of a message announces its length, so the reader
// takes that much from the node's memory budget before it reads the rest. While the reader waits for memory, its stream
// is paused, and flow control leaves all but one window of the message with the client.

import type { Readable } from 'node:stream';
import { CairnError, errorOrThrow } from '../../base/errors.ts';
import { MAX_GRPC_MEMORY_WAIT_MS, type GrpcCall, type GrpcReceiver, type GrpcService } from '../../ports/grpc.ts';
import type { MemoryShare } from '../../ports/memory-budget.ts';
import type { CallWindows, ReadState } from './call-windows.ts';
import { inflate, tryInflateSmall, type MessageSplitter } from './framing.ts';
import { UNCOUNTED_BYTES, type GrpcLimits } from './limits.ts';

/** A paused call buffers this much before flow control stops its client. */
const MAX_PAUSED_BYTES = 64 << 10;
/** The state of zlib and its buffers. */
const INFLATER_BYTES = 96 << 10;

export interface ReaderHost {
  readonly service: GrpcService;
  readonly limits: GrpcLimits;
}

/** Passes the messages of one call to its receiver. */
export class RequestReader {
  readonly #host: ReaderHost;
  readonly #call: GrpcCall;
  readonly #stream: Readable;
  readonly #windows: CallWindows | null;
  readonly #splitter: MessageSplitter;
  #readState: ReadState = 'normal';
  #receiver!: GrpcReceiver;
  #share: MemoryShare | null = null;
  #hasUnaryMessage = false;
  #isPaused = false;
  /** True while the reader waits for memory, or inflates a message. */
  #isWaiting = false;
  /** The client has sent its last byte, and the receiver does not know that yet. */
  #isEndPending = false;
  #incompleteSinceMs: number | null = null;

  constructor(
    host: ReaderHost,
    call: GrpcCall,
    stream: Readable,
    windows: CallWindows | null,
    splitter: MessageSplitter,
  ) {
    this.#host = host;
    this.#call = call;
    this.#stream = stream;
    this.#windows = windows;
    this.#splitter = splitter;
  }

  start(receiver: GrpcReceiver): void {
    this.#receiver = receiver;
    this.#stream.on('data', (chunk: Buffer) => {
      if (!this.#call.isOpen || this.#hasUnaryMessage) return;
      this.#share?.progressed(chunk.length);
      this.#splitter.push(chunk);
      this.#deliver();
    });
    this.#stream.on('end', () => {
      this.#isEndPending = true;
      this.#deliver();
    });
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#share?.progressed(Infinity);
    this.#deliver();
  }

  takeShare(): MemoryShare {
    const share = this.#share;
    this.#share = null;
    share?.awaitClient(null);
    return share ?? this.#host.service.memory.share('request');
  }

  close(): void {
    this.#splitter.clear();
    this.#share?.release();
    this.#report('normal');
    // A stream closes only after its input has been read.
    if (this.#stream.isPaused()) this.#stream.resume();
  }

  checkTimeout(nowMs: number): void {
    const { messageTimeoutMs } = this.#host.limits;
    const isMessageDue = this.#receiver.isUnary ? !this.#hasUnaryMessage : this.#splitter.pendingBytes > 0;
    if (!isMessageDue || !this.#canDeliver || nowMs - (this.#incompleteSinceMs ??= nowMs) <= messageTimeoutMs) return;
    this.#fail(
      new CairnError(
        'protocol_error',
        `the client's request message did not arrive completely within ${messageTimeoutMs} ms`,
      ),
    );
  }

  get #canDeliver(): boolean {
    return !this.#isPaused && !this.#isWaiting && this.#call.isOpen;
  }

  get #maxMessageBytes(): number {
    return this.#receiver.isPublic ? this.#host.limits.maxPublicMessageBytes : this.#host.service.maxMessageBytes;
  }

  #deliver(): void {
    const receiver = this.#receiver;
    const splitter = this.#splitter;
    while (this.#canDeliver) {
      const message = splitter.next(this.#maxMessageBytes);
      if (message === null) break;
      this.#incompleteSinceMs = null;
      if (this.#readState === 'large') this.#report('normal');
      // An error in later bytes would report a failure for a request that is being executed.
      this.#hasUnaryMessage = receiver.isUnary;
      if (receiver.isUnary) splitter.clear();
      if (message instanceof CairnError) receiver.fail(message);
      else if (splitter.wasCompressed) this.#receiveCompressed(message);
      else receiver.receive(message);
    }
    if (this.#isWaiting || !this.#call.isOpen) return;
    if (splitter.pendingBytes > 0 || this.#share !== null || this.#readState === 'paused') this.#holdPendingBytes();
    if (!this.#isEndPending || !this.#canDeliver) return;
    this.#isEndPending = false;
    if (splitter.pendingBytes === 0) receiver.requestsEnded();
    else
      receiver.fail(
        new CairnError(
          'protocol_error',
          "the request is incomplete: the client's stream ended in the middle of a message",
        ),
      );
  }

  #holdPendingBytes(): void {
    const splitter = this.#splitter;
    const mustStop = this.#isPaused && splitter.pendingBytes > MAX_PAUSED_BYTES;
    if (mustStop) this.#pauseStream();
    else this.#stream.resume();
    // The prefix of a paused call has not been checked against the size limit.
    const announcedBytes = this.#isPaused ? 0 : splitter.announcedBytes;
    const bytes = Math.max(splitter.allocatedBytes, announcedBytes) + (mustStop ? this.#inTransitBytes : 0);
    if (bytes <= UNCOUNTED_BYTES) {
      this.#report('normal');
      return this.#share?.release();
    }
    const untilPauseBytes = splitter.allocatedBytes + this.#inTransitBytes;
    const growing = this.#grow(
      bytes,
      this.#receiver.isUnary ? Math.min(announcedBytes || Infinity, untilPauseBytes) : untilPauseBytes,
    );
    if (growing !== null) return void this.#waitFor(growing);
    this.#share!.resize(bytes);
    this.#share!.awaitClient((reason) => this.#fail(reason));
    splitter.reserve(announcedBytes);
    if (mustStop) return;
    // JSON announces no length.
    const messageBytes = announcedBytes || 2 * splitter.pendingBytes;
    this.#report(!this.#isPaused && messageBytes > this.#host.limits.callWindowBytes ? 'large' : 'normal');
  }

  #pauseStream(): void {
    this.#stream.pause();
    this.#report('paused');
  }

  #report(state: ReadState): void {
    if (state === 'normal' && this.#readState === 'normal') return;
    this.#readState = state;
    this.#windows?.report(this.#stream, state);
  }

  /** A paused stream still fills its buffer, and then receives one more window. A wide window may have left more. */
  get #inTransitBytes(): number {
    const { readableLength, readableHighWaterMark } = this.#stream;
    return Math.max(readableLength, readableHighWaterMark + this.#host.limits.callWindowBytes);
  }

  /** `bufferedBytes` is the memory that the call holds while it waits. */
  #grow(bytes: number, bufferedBytes: number): Promise<void> | null {
    const share = (this.#share ??= this.#host.service.memory.share('request'));
    const unbudgetedBytes = Math.max(0, bufferedBytes - share.bytes);
    return share.grow(bytes, { maxWaitMs: MAX_GRPC_MEMORY_WAIT_MS, bytes: unbudgetedBytes, user: this.#receiver.user });
  }

  /** A small message, such as a keep-alive, must not wait behind large requests. */
  #receiveCompressed(compressed: Buffer): void {
    const maxBytes = Math.min(UNCOUNTED_BYTES, this.#maxMessageBytes);
    const message = tryInflateSmall(compressed, this.#call.header('grpc-encoding'), maxBytes);
    if (message === null) void this.#waitFor(this.#inflateLarge(compressed));
    else this.#receiver.receive(message);
  }

  /** The size of the result is unknown, so the share covers the largest message. */
  async #inflateLarge(compressed: Buffer): Promise<void> {
    const maxBytes = this.#maxMessageBytes;
    const bufferedBytes = compressed.length + (this.#receiver.isUnary ? 0 : this.#inTransitBytes);
    await this.#grow(bufferedBytes + INFLATER_BYTES + maxBytes, bufferedBytes);
    if (!this.#call.isOpen) return;
    // A cancellation does not stop the inflation, and must not release its memory.
    const share = this.takeShare();
    const message = await inflate(compressed, this.#call.header('grpc-encoding'), maxBytes);
    if (!this.#call.isOpen) return share.release();
    this.#share = share;
    if (message instanceof CairnError) this.#receiver.fail(message);
    else this.#receiver.receive(message);
  }

  async #waitFor(work: Promise<void>): Promise<void> {
    this.#isWaiting = true;
    if (!this.#hasUnaryMessage) this.#pauseStream();
    try {
      await work;
    } catch (error) {
      return this.#fail(errorOrThrow(error));
    }
    this.#isWaiting = false;
    this.#deliver();
  }

  #fail(error: CairnError): void {
    if (this.#call.isOpen) this.#receiver.fail(error);
  }
}
