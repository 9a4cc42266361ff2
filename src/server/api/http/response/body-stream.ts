/**
 * Sends a body of unknown length as fast as the client reads. Two properties of uWebSockets.js
 * shape it:
 * - Inside a `cork`, `write` cannot tell that the socket is full. So each piece has a `cork` of its
 *   own, and the first waits until the `cork` around the route's handler is over.
 * - What the socket did not take leaves only with the next write. So `onWritable` always writes:
 *   one byte at first, as the buffer of the server would grow if the socket took less than each
 *   write adds.
 */
import { NO_BYTES } from '../../../../base/bytes.ts';
import type { Exchange } from '../exchange.ts';
import { ReaderTimeout } from './reader-timeout.ts';

/** With its framing, a piece fits into the buffer of a `cork`, and so takes one system call. */
export const STREAM_PIECE_BYTES = (16 << 10) - 256;
/** A stream with a full socket holds several megabytes. Further streams get only the server's short timeout. */
export const MAX_SLOW_STREAMS = 128;
/** Thousands of idle watches send a progress event each second. They share this promise. */
const SENT = Promise.resolve();

export interface BodyStreamOptions {
  /**
   * Called before the first bytes are sent. Returns the value of Content-Type, and further header
   * lines.
   */
  readonly begin: () => string;
  /**
   * Bytes without a meaning that may stand between two calls of `send`. A stream that pauses needs
   * them to push its last bytes out.
   */
  readonly filler?: Uint8Array;
  /** Asks the client not to use the connection again. uWebSockets.js cannot decide that at the end of a stream. */
  readonly isLast?: true;
  readonly onAborted?: () => void;
  /** Called when a full socket has room again. */
  readonly onProgress?: () => void;
}

export class BodyStream {
  readonly #exchange: Exchange;
  readonly #options: BodyStreamOptions;
  /** The answer can be an ordinary error until the stream has begun. */
  hasBegun = false;
  /** The headers wait here for the first write. */
  #headers = '';
  #rest: Uint8Array = NO_BYTES;
  /** The maximum size of the next piece. */
  #nextBytes = STREAM_PIECE_BYTES;
  #endsWithSingleByte = false;
  /** Nothing may be written until `#resume`. */
  #isBlocked = true;
  #onSent: (() => void) | null = null;
  /** Null until the socket may be full, so that an idle watch needs no timer. */
  #timeout: ReaderTimeout | null = null;

  constructor(exchange: Exchange, options: BodyStreamOptions) {
    this.#exchange = exchange;
    this.#options = options;
    exchange.stage = 'streaming';
    exchange.onAborted = () => {
      this.#stopWaiting();
      options.onAborted?.();
      this.#settle();
    };
    exchange.context.clock.defer(() => this.#resume());
  }

  /** The client has not taken all that it was sent. */
  get isBusy(): boolean {
    return this.#isBlocked || this.#rest.length > 0;
  }

  /**
   * Resolves when the server has taken the bytes, or the client has gone. Until then they must not
   * change, and nothing else may be sent. While the stream is not busy, a few bytes are taken at
   * once.
   */
  send(bytes: Uint8Array): Promise<void> {
    if (!this.#exchange.isOpen) return SENT;
    if (!this.hasBegun) this.#begin();
    this.#exchange.sendsPart(bytes.length);
    this.#rest = bytes;
    this.#writePieces();
    return this.#rest.length === 0 ? SENT : new Promise((resolve) => (this.#onSent = resolve));
  }

  /** Sends the last bytes. A stream has at least one byte. */
  async end(bytes: Uint8Array): Promise<void> {
    // Bytes that are buffered at the end get only the server's short timeout. A separate write reveals such bytes.
    this.#endsWithSingleByte = this.#timeout !== null || bytes.length > STREAM_PIECE_BYTES;
    await this.send(bytes);
    if (this.#isBlocked && this.#exchange.isOpen) await new Promise<void>((resolve) => (this.#onSent = resolve));
    this.#stopWaiting();
    const { isOpen, response } = this.#exchange;
    if (!isOpen) return;
    this.#exchange.streamed(200);
    response.cork(() => response.end());
  }

  #begin(): void {
    const { context, response, isLast } = this.#exchange;
    this.hasBegun = true;
    const closes = context.draining || isLast || this.#options.isLast === true;
    this.#headers = this.#options.begin() + (closes ? '\r\nConnection: close' : '');
    response.onWritable(() => {
      this.#options.onProgress?.();
      if (this.#rest.length > 0) this.#nextBytes = 1;
      else this.#rest = this.#options.filler ?? NO_BYTES;
      this.#resume();
      return !this.#isBlocked;
    });
  }

  #resume(): void {
    this.#isBlocked = false;
    this.#timeout?.progressed(false);
    this.#writePieces();
    if (this.#rest.length === 0) this.#settle();
  }

  #writePieces(): void {
    while (this.#rest.length > 0 && !this.#isBlocked && this.#exchange.isOpen) {
      this.#exchange.response.cork(this.#writePiece);
    }
  }

  readonly #writePiece = (): void => {
    const { context, response } = this.#exchange;
    let maxBytes = this.#nextBytes;
    this.#nextBytes = STREAM_PIECE_BYTES;
    if (this.#headers !== '') {
      response.writeHeader('Content-Type', this.#headers);
      this.#headers = '';
    }
    const rest = this.#rest;
    if (this.#endsWithSingleByte && rest.length > 1) maxBytes = Math.min(maxBytes, rest.length - 1);
    const isLast = rest.length <= maxBytes;
    this.#rest = isLast ? NO_BYTES : rest.subarray(maxBytes);
    this.#isBlocked = !response.write(isLast ? rest : rest.subarray(0, maxBytes));
    if (this.#isBlocked || !isLast) this.#timeout ??= new ReaderTimeout(context.clock, response, () => this.#mayWait());
    this.#timeout?.progressed(this.#isBlocked);
  };

  #mayWait(): boolean {
    const { context, isOpen } = this.#exchange;
    context.slowStreams.delete(this);
    if (!isOpen || !this.#isBlocked) return isOpen;
    if (context.slowStreams.size >= MAX_SLOW_STREAMS) return false;
    context.slowStreams.add(this);
    return true;
  }

  #stopWaiting(): void {
    this.#timeout?.cancel();
    this.#exchange.context.slowStreams.delete(this);
  }

  #settle(): void {
    const onSent = this.#onSent;
    this.#onSent = null;
    onSent?.();
  }
}
