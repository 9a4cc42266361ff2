/**
 * One connection of the built-in HTTP server.
 * - Pipelined requests are served one after the other, and the socket is not read while many wait. So responses do not
 *   pile up, and nothing is executed behind a response that closes the connection.
 * - Timeouts count progress, so a slow client may take as long as it needs, and a silent client may not.
 * - A client that closes its half still gets its responses (RFC 9112, section 9.6). A client that has disconnected
 *   looks the same until it answers a write with a reset. So a half-closed connection is probed with writes.
 */
import type { Socket } from 'node:net';
import { HTTP_TIMEOUT_MS, IDLE_TIMEOUT_MS, MIN_BODY_PROGRESS_BYTES, READER_TIMEOUT_MS } from '../../ports/http.ts';
import type { InputScheduler } from '../network/input-scheduler.ts';
import { sendQueueBytes } from '../network/send-queues.ts';
import { STATUS_CODES } from './node-http-library.ts';
import { NodeRequest } from './node-request.ts';
import { NodeResponse, type ResponseConnection } from './node-response.ts';
import { MalformedRequest, type RequestHead } from './request-head.ts';
import { RequestParser } from './request-parser.ts';
import type { HttpRouter } from './router.ts';
import { SocketOutput } from './socket-output.ts';

/** After so many pipelined requests, other connections and Raft get their turn. */
const MAX_REQUESTS_AT_ONCE = 128;
/** A paused socket does not notice a disconnect, so it is read until this much input waits. */
const MAX_WAITING_BYTES = 16 << 10;
/** Most responses are complete before the first probe. */
const PROBE_INTERVAL_MS = 100;

export class NodeHttpConnection implements ResponseConnection {
  readonly output: SocketOutput;
  /** A socket that is closed has no address any more. */
  readonly address: string;
  readonly #socket: Socket;
  readonly #router: HttpRouter;
  /** Null if a request is never held. */
  readonly #input: InputScheduler | null;
  readonly #parser = new RequestParser();
  /** The current response, from the start of its handler until the output has its last byte. */
  #response: NodeResponse | null = null;
  /** The next request is served in a later callback, which is already scheduled. */
  #isDeferred = false;
  #onResumed: (() => void) | null = null;
  #isAdvancing = false;
  #isSocketPaused = false;
  #isClosing = false;
  #hasResponded = false;
  /** How long the connection has waited for the client without progress. */
  #stalledMs = 0;
  #bodyBytes = 0;
  /** Undefined until the client has closed its half during a request. */
  #prober: NodeJS.Timeout | undefined;

  /** A socket with the option `onread` emits no data. Its owner calls `receive` instead. */
  constructor(socket: Socket, router: HttpRouter, input: InputScheduler | null) {
    this.#input = input;
    this.#socket = socket;
    this.#router = router;
    this.output = new SocketOutput(socket, () => this.restartTimeout());
    this.address = socket.remoteAddress ?? '';
    socket.on('data', (chunk: Buffer) => this.receive(chunk, chunk.length));
    socket.allowHalfOpen = true;
    socket.on('end', () => this.#endOfInput());
    socket.on('error', () => this.destroy()).on('close', () => this.destroy());
    // Otherwise `resume` does this a tick later, which undoes a `pause` in between.
    socket.read(0);
    socket.resume();
  }

  /** The bytes are read before this returns. */
  receive(bytes: Buffer, length: number): void {
    if (this.#isClosing) return;
    const wasIdle = this.#isIdle;
    if (this.#parser.isInBody) this.#countBody(length);
    if (this.#awaitsRequest && !this.#isDeferred && this.#input?.mustHold(length) === true)
      this.#input.hold(this.#defer());
    this.#parser.feed(bytes, length);
    this.output.cork();
    this.#advance();
    this.output.uncorkAtEndOfTurn();
    // The time for a head begins with its first byte.
    if (wasIdle && !this.#isIdle) this.restartTimeout();
  }

  /** Resolves when the response to the current or held request has left, or the connection has closed. */
  flushed(): Promise<void> {
    if (this.#socket.destroyed) return Promise.resolve();
    return new Promise((resolve) => {
      const awaitOutput = (): void => this.output.whenSent(resolve);
      this.#socket.once('close', () => resolve());
      const awaitResponse = (): void => {
        if (this.#response === null) awaitOutput();
        else this.#response.onEnded = awaitOutput;
      };
      if (this.#isDeferred) this.#onResumed = awaitResponse;
      else awaitResponse();
    });
  }

  /** Counts calls instead of reading a clock, so a process that was stopped does not blame its clients. */
  passTime(ms: number): void {
    const timeoutMs = this.#timeoutMs();
    this.#stalledMs = timeoutMs === Infinity ? 0 : this.#stalledMs + ms;
    if (this.#stalledMs > timeoutMs) this.destroy();
  }

  closeIfIdle(idleMs: number): void {
    if (this.#timeoutMs() === IDLE_TIMEOUT_MS && this.#stalledMs >= idleMs) this.destroy();
  }

  restartTimeout(): void {
    this.#stalledMs = 0;
  }

  sendQueueBytes(): number | null {
    return sendQueueBytes(this.#socket);
  }

  responseEnded(keepsAlive: boolean): void {
    this.#response = null;
    this.#hasResponded = true;
    if (!keepsAlive || this.#parser.isFinished) return this.#close();
    if (this.#isAdvancing) return;
    // The caller may still use the scratch objects that all handlers share.
    if (this.#parser.hasUnreadBytes && !this.#parser.isInBody) this.output.whenSent(this.#defer());
    else if (this.#prober !== undefined) this.#close();
    this.throttle();
  }

  throttle(): void {
    const response = this.#response;
    const isQueueFull = this.#parser.unreadBytes > MAX_WAITING_BYTES && (response !== null || this.#isDeferred);
    const pauses = this.#parser.isInBody ? response?.isBodyPaused === true : isQueueFull;
    if (pauses === this.#isSocketPaused) return;
    this.#isSocketPaused = pauses;
    if (pauses) this.#socket.pause();
    else this.#socket.resume();
  }

  destroy(): void {
    clearInterval(this.#prober);
    this.#isClosing = true;
    this.#parser.finish();
    // The responses to earlier pipelined requests may still be in the slab.
    this.output.flush();
    this.#socket.destroy();
    this.#abortResponse();
  }

  /** True between a response and the first byte of the next request. */
  get #isIdle(): boolean {
    return this.#hasResponded && this.#awaitsRequest;
  }

  get #awaitsRequest(): boolean {
    return this.#response === null && !this.#parser.isInBody && !this.#parser.hasUnreadBytes;
  }

  #timeoutMs(): number {
    const response = this.#response;
    if (response !== null && this.#parser.isInBody) return HTTP_TIMEOUT_MS;
    // A handler restarts the timeout while it writes, but cannot do so for a response that it has ended.
    if (this.output.isSending) return response?.hasBegun === true ? HTTP_TIMEOUT_MS : READER_TIMEOUT_MS;
    if (response !== null || this.#isDeferred) return Infinity;
    return this.#isIdle && !this.#isClosing ? IDLE_TIMEOUT_MS : HTTP_TIMEOUT_MS;
  }

  /** The rest of a body that was refused is no progress. */
  #countBody(bytes: number): void {
    this.#bodyBytes += bytes;
    if (this.#bodyBytes < MIN_BODY_PROGRESS_BYTES || this.#response === null) return;
    this.#bodyBytes = 0;
    this.restartTimeout();
  }

  /** Serves what has arrived. All responses that are ready by then leave in one write. */
  #advance(): void {
    this.#isAdvancing = true;
    this.output.cork();
    try {
      this.#serveRequests();
    } catch (error) {
      if (!(error instanceof MalformedRequest)) throw error;
      this.#reject(error);
    } finally {
      this.#isAdvancing = false;
      this.#parser.release();
      this.output.uncork();
    }
    this.throttle();
  }

  #serveRequests(): void {
    const parser = this.#parser;
    for (let count = 0; ; count++) {
      while (parser.isInBody) {
        const piece = parser.readBody();
        if (piece === null) return;
        this.#response?.deliver(piece, !parser.isInBody);
      }
      if (this.#response !== null || this.#isDeferred) return;
      if (parser.isFinished) return this.#close();
      if (!parser.hasUnreadBytes) return;
      if (this.output.isSending) return this.output.whenSent(this.#defer());
      if (count === MAX_REQUESTS_AT_ONCE) return this.#yieldTurn();
      const head = parser.readHead();
      if (head === null) return;
      this.#serve(head);
    }
  }

  #yieldTurn(): void {
    if (this.#input === null) setImmediate(this.#defer());
    else this.#input.hold(this.#defer());
  }

  /** No further request is served until the returned function is called. */
  #defer(): () => void {
    this.#isDeferred = true;
    return () => {
      this.#isDeferred = false;
      this.#advance();
      if (this.#socket.readableEnded) this.#endOfInput();
      this.#onResumed?.();
    };
  }

  #endOfInput(): void {
    if (this.#isDeferred) return;
    if (this.#response === null) return this.#close();
    if (this.#parser.isInBody) return this.destroy();
    this.#prober ??= setInterval(() => this.#probe(), PROBE_INTERVAL_MS).unref();
  }

  #probe(): void {
    this.#response?.probe();
    // The socket is no longer read, so only a write reports a reset. An empty write is enough for that.
    if (this.#socket.writable && !this.output.isSending) this.#socket.write('');
  }

  #serve(head: RequestHead): void {
    this.restartTimeout();
    this.#bodyBytes = 0;
    const request = new NodeRequest(head);
    const route = this.#router.find(head.method, request.getUrl());
    if (route === null) return this.#closeWith(404, 'there is no such route');
    request.parameters = route.parameters;
    const response = (this.#response = new NodeResponse(head, this));
    route.handler(response, request);
    response.sendContinue();
  }

  /** A request whose body is malformed may have a response already. A request never gets a second response. */
  #reject({ status, message }: MalformedRequest): void {
    const hasResponse = this.#response?.hasBegun ?? this.#parser.isInBody;
    this.#abortResponse();
    if (hasResponse) this.#close();
    else this.#closeWith(status, message);
  }

  #abortResponse(): void {
    const response = this.#response;
    this.#response = null;
    response?.abort();
    response?.onEnded?.();
  }

  #closeWith(status: number, detail: string): void {
    const headers =
      'Content-Type: text/plain; charset=utf-8\r\nCache-Control: no-store\r\n' +
      `Content-Length: ${detail.length + 1}\r\nConnection: close`;
    this.output.appendLatin1(`HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n${headers}\r\n\r\n${detail}\n`);
    this.#close();
  }

  /**
   * Closing a socket with unread input resets the connection, and the client may lose the response. So input is
   * discarded until the client closes its half, or the timeout ends (RFC 9112, section 9.6).
   */
  #close(): void {
    if (this.#isClosing) return;
    this.#isClosing = true;
    this.#parser.finish();
    this.output.flush();
    this.#socket.end();
    this.throttle();
  }
}
