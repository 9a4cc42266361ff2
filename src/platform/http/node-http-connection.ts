/**
 * Stands between a socket and the parser of `node:http`, and adds what that lacks:
 * - Pipelined requests are served one after the other, and the socket is not read while one waits.
 *   So answers do not pile up, and nothing is executed behind an answer that closes the connection.
 * - Time-outs count progress, so a slow client may take as long as it needs, and a silent one may
 *   not.
 * - Bytes beyond ASCII in a request line are percent-encoded. The parser refuses them, but curl
 *   sends them.
 */
import type { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import {
  HTTP_TIMEOUT_MS,
  MAX_HEAD_BYTES,
  MAX_HEADERS,
  MIN_BODY_PROGRESS_BYTES,
  READER_TIMEOUT_MS,
} from '../../ports/http.js';
import { STATUS_CODES } from './node-http-library.js';
import { NodeRequest, type ParsedRequest } from './node-request.js';
import { NodeResponse, type ResponseConnection } from './node-response.js';
import type { Router } from './router.js';

const LINE_FEED = 0x0a;

/** The answer to a request that no handler sees. It ends the connection. */
interface Refusal {
  readonly status: number;
  readonly detail: string;
}

interface Parsed {
  readonly message: ParsedRequest;
  /** Sends only `100 Continue`. The parser keeps the request until this object emits `finish`. */
  readonly answer: ServerResponse;
}

type Done = (error?: Error | null) => void;

export class NodeHttpConnection extends Duplex implements ResponseConnection {
  readonly socket: Socket;
  /** A socket that is closed has no address any more. */
  readonly address: string;
  readonly #router: Router;
  /** The parsed requests that wait to be served. There are at most as many as one read of the socket contained. */
  readonly #waiting: (Parsed | Refusal)[] = [];
  /**
   * The current request, from the start of its handler until the system has taken its last byte.
   */
  #serving: (Parsed & { readonly response: NodeResponse }) | null = null;
  #lastParsed: ParsedRequest | null = null;
  #isInRequestLine = true;
  #isParserFull = false;
  #hasFailed = false;
  /** How long the connection has waited for the client without progress. */
  #stalledMs = 0;
  #bodyBytes = 0;

  constructor(socket: Socket, router: Router) {
    super({ decodeStrings: false });
    this.socket = socket;
    this.#router = router;
    this.address = socket.remoteAddress ?? '';
    socket.on('data', (chunk: Buffer) => this.#receive(chunk));
    // As in uWebSockets.js, a client that closes its half has gone.
    const end = (): void => void this.destroy();
    socket.on('end', end).on('error', end).on('close', end);
  }

  /** The parser has read the head of a request. */
  addRequest(message: ParsedRequest, answer: ServerResponse): void {
    this.#lastParsed = message;
    this.#isInRequestLine = true;
    this.#waiting.push(refusalOf(message) ?? { message, answer });
    this.#serveNext();
  }

  /**
   * The parser can't go on. Earlier requests are still answered, unless the wrong bytes are in a
   * body.
   */
  fail(error: Error & { readonly code?: string; readonly reason?: string }): void {
    if (this.#hasFailed) return;
    this.#hasFailed = true;
    if (this.#lastParsed?.complete === false) {
      this.destroy();
      return;
    }
    this.#waiting.push(
      error.code === 'HPE_HEADER_OVERFLOW'
        ? { status: 431, detail: `the request line and headers exceed ${MAX_HEAD_BYTES} bytes` }
        : { status: 400, detail: `invalid HTTP request: ${error.reason ?? error.message}` },
    );
    this.#serveNext();
  }

  /** Resolves when the current answer has left, if there is one, or the connection has closed. */
  served(): Promise<void> {
    const answer = this.#serving?.answer;
    if (answer === undefined || this.destroyed) return Promise.resolve();
    return new Promise((resolve) => answer.once('close', resolve));
  }

  /**
   * Counts calls instead of reading a clock, so a process that was stopped does not blame its
   * clients.
   */
  passTime(ms: number): void {
    const serving = this.#serving;
    const waitsForClient = serving === null || !serving.message.complete || this.socket.writableLength > 0;
    this.#stalledMs = waitsForClient ? this.#stalledMs + ms : 0;
    // A handler cannot restart the timeout for the last bytes of a response that it has ended.
    const isFlushing = serving?.response.isFlushing === true;
    if (this.#stalledMs > (isFlushing ? READER_TIMEOUT_MS : HTTP_TIMEOUT_MS)) this.destroy();
  }

  restartTimeout(): void {
    this.#stalledMs = 0;
  }

  responseSent(keepsAlive: boolean): void {
    if (this.destroyed) return;
    const { answer } = this.#serving!;
    this.#serving = null;
    // The connection ends first, so that no `100 Continue` of a later request follows the last response.
    if (!keepsAlive) this.end();
    // On this event, `node:http` forgets the request and sends the next `100 Continue`. Node.js does not document
    // that, so a conformance test checks it.
    answer.emit('finish');
    this.#serveNext();
  }

  #receive(chunk: Buffer): void {
    if (this.#hasFailed || this.writableEnded || this.destroyed) return;
    // With bytes that the parser has not seen yet, nobody knows where this chunk belongs.
    const isInHead = this.#lastParsed?.complete !== false && this.readableLength === 0;
    if (!isInHead) this.#countBody(chunk.length);
    const bytes = isInHead && this.#isInRequestLine ? this.#withEncodedLine(chunk) : chunk;
    // `push` would emit the same event, and then spend a tick on asking for more.
    if (this.readableFlowing === true && this.readableLength === 0) this.emit('data', bytes);
    else this.#isParserFull = !this.push(bytes);
    this.throttle();
  }

  /** The rest of a body that was refused is no progress. */
  #countBody(bytes: number): void {
    this.#bodyBytes += bytes;
    if (this.#bodyBytes < MIN_BODY_PROGRESS_BYTES || this.#serving === null) return;
    this.#bodyBytes = 0;
    this.#stalledMs = 0;
  }

  /**
   * A head ends behind a line feed, so what comes before the first one is never a part of a body.
   */
  #withEncodedLine(chunk: Buffer): Buffer {
    let end = 0;
    let bits = 0;
    while (end < chunk.length && chunk[end] !== LINE_FEED) bits |= chunk[end++]!;
    this.#isInRequestLine = end === chunk.length;
    if (bits < 0x80) return chunk;
    const encode = (byte: string): string => `%${byte.charCodeAt(0).toString(16).toUpperCase()}`;
    const line = chunk.toString('latin1', 0, end).replace(/[\x80-\xff]/g, encode);
    return Buffer.concat([Buffer.from(line, 'latin1'), chunk.subarray(end)]);
  }

  /** A paused body stops the socket at once. Each stream on the way would otherwise buffer up to 128 KiB more. */
  throttle(): void {
    const message = this.#serving?.message;
    const isBodyPaused = message?.complete === false && message.isPaused();
    const isBusy = isBodyPaused || this.#isParserFull || this.#waiting.length > 0;
    if (isBusy && !this.writableEnded) this.socket.pause();
    else if (this.socket.isPaused()) this.socket.resume();
  }

  #serveNext(): void {
    if (this.#serving !== null || this.writableEnded || this.destroyed) return;
    const next = this.#waiting.shift();
    this.throttle();
    if (next === undefined) return;
    this.#stalledMs = 0;
    this.#bodyBytes = 0;
    if ('status' in next) this.#refuse(next);
    else this.#serve(next);
  }

  #serve({ message, answer }: Parsed): void {
    const request = new NodeRequest(message);
    const route = this.#router.find(request.getMethod(), request.getUrl());
    if (route === null) {
      this.#refuse({ status: 404, detail: 'there is no such route' });
      return;
    }
    request.parameters = route.parameters;
    const response = new NodeResponse(message, this, answer.shouldKeepAlive);
    this.#serving = { message, answer, response };
    route.handler(response, request);
    // A body that the handler does not read must not hold up a client that sends before it reads.
    message.resume();
  }

  #refuse({ status, detail }: Refusal): void {
    const headers = `Content-Type: text/plain\r\nContent-Length: ${detail.length + 1}\r\nConnection: close`;
    this.end(`HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n${headers}\r\n\r\n${detail}\n`, 'latin1');
  }

  override _read(): void {
    this.#isParserFull = false;
    this.throttle();
  }

  /** Takes refusals and `100 Continue`. They must not wait here, or a response could overtake them. */
  override _write(chunk: Buffer | string, encoding: BufferEncoding, done: Done): void {
    this.socket.write(chunk, encoding);
    done();
  }

  /**
   * Closing a socket with unread input resets the connection, and the client may lose the response. So input is
   * discarded until the client closes its half, or the timeout ends (RFC 9112, section 9.6).
   */
  override _final(done: Done): void {
    this.socket.end().resume();
    done();
  }

  override _destroy(_error: Error | null, done: Done): void {
    this.socket.destroy();
    this.#serving?.response.abort();
    done();
  }
}

function refusalOf({ httpVersion, url = '', rawHeaders, headers }: ParsedRequest): Refusal | null {
  if (httpVersion !== '1.1' && httpVersion !== '1.0') {
    return { status: 505, detail: `expected HTTP/1.1 or HTTP/1.0, found HTTP/${httpVersion}` };
  }
  if (rawHeaders.length > 2 * MAX_HEADERS) {
    return { status: 431, detail: `expected at most ${MAX_HEADERS} headers, found ${rawHeaders.length / 2}` };
  }
  if (!url.startsWith('/')) return { status: 400, detail: 'the request\'s path must begin with "/"' };
  if (httpVersion === '1.1' && headers.host === undefined) return { status: 400, detail: 'the Host header is missing' };
  return null;
}
