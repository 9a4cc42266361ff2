import { isIPv4, isIPv6 } from 'node:net';
import { NO_BYTES } from '../../base/bytes.ts';
import type { BodyHandler, HttpResponse } from '../../ports/http.ts';
import { continueOutput } from '../network/output-budget.ts';
import type { RequestHead } from './request-head.ts';
import { endOfHead, headLines } from './response-head.ts';
import { MAX_PIECE_BYTES, type SocketOutput } from './socket-output.ts';

const VERSION = Buffer.from('HTTP/1.1 ');
const LENGTH_HEADER = Buffer.from('\r\nContent-Length: ');
const KEEP_ALIVE_HEADER = Buffer.from('\r\nConnection: keep-alive');
const CLOSE_HEADER = '\r\nConnection: close';

/** What a response needs of its connection. */
export interface ResponseConnection {
  readonly output: SocketOutput;
  readonly address: string;
  restartTimeout(): void;
  sendQueueBytes(): number | null;
  /** Pauses or resumes the socket, as the state of the request requires. */
  throttle(): void;
  /** The output has the last byte of the response. */
  responseEnded(keepsAlive: boolean): void;
  destroy(): void;
}

/** A response of the built-in server. Each call appends its bytes to the connection's output. */
export class NodeResponse implements HttpResponse {
  /** True once the status line is written. */
  hasBegun = false;
  isBodyPaused = false;
  owesContinue: boolean;
  /** Called when the output has the last byte, or after the abort. */
  onEnded: (() => void) | null = null;
  readonly #request: RequestHead;
  readonly #connection: ResponseConnection;
  readonly #output: SocketOutput;
  #keepsAlive: boolean;
  #hasCloseHeader = false;
  #mayHaveBody: boolean;
  /** How the client finds the end of the body. Null until the head is complete. */
  #framing: 'length' | 'chunks' | 'close' | 'no body' | null = null;
  #offset = 0;
  /** The bytes of a stream since the output was last seen empty. */
  #bufferedBytes = 0;
  #awaitsOutput = false;
  #isFull = false;
  /** False after the end or the abort. The output may then belong to the next response. */
  #isOpen = true;
  #probes = 0;
  /** How much of `VERSION` the probes have sent. */
  #probeBytes = 0;
  #onHalfClosed: (() => void) | null = null;
  #onData: BodyHandler | null = null;
  #onWritable: ((offset: number) => boolean) | null = null;
  #onAborted: (() => void) | null = null;

  constructor(request: RequestHead, connection: ResponseConnection) {
    this.#request = request;
    this.#connection = connection;
    this.#output = connection.output;
    this.#keepsAlive = request.keepsAlive;
    this.owesContinue = request.expectsContinue;
    this.#mayHaveBody = request.method !== 'head';
  }

  writeStatus(status: string | Uint8Array): this {
    if (this.hasBegun || !this.#isOpen) return this;
    this.hasBegun = true;
    this.sendContinue();
    this.#output.append(this.#probeBytes === 0 ? VERSION : VERSION.subarray(this.#probeBytes));
    if (typeof status === 'string') {
      if (status.startsWith('204') || status.startsWith('304')) this.#mayHaveBody = false;
      this.#output.appendLatin1(headLines(status));
    } else {
      this.#output.append(status);
    }
    return this;
  }

  writeHeader(name: string, value: string): this {
    if (this.#framing !== null || !this.#isOpen) return this;
    const lines = `\r\n${headLines(`${name}: ${value}`)}`;
    this.#hasCloseHeader ||= lines.includes(CLOSE_HEADER);
    this.writeStatus('200 OK');
    this.#output.appendLatin1(lines);
    return this;
  }

  write(chunk: string | Uint8Array): boolean {
    if (!this.#isOpen) return false;
    const bytes = bytesOf(chunk);
    this.#endHead('unknown');
    this.#appendBody(bytes);
    this.#bufferedBytes += bytes.length;
    this.#isFull ||= this.#bufferedBytes >= MAX_PIECE_BYTES;
    this.#awaitOutput();
    return !this.#isFull;
  }

  end(body: string | Uint8Array = NO_BYTES, closeConnection = false): this {
    if (!this.#isOpen) return this;
    const bytes = bytesOf(body);
    if (closeConnection) this.#keepsAlive = false;
    this.#endHead(bytes.length);
    this.#isOpen = false;
    // The caller may reuse its memory before the later pieces leave.
    this.#endInPieces(bytes.length > MAX_PIECE_BYTES && bytes === body ? Buffer.from(bytes) : bytes);
    return this;
  }

  tryEnd(body: string | Uint8Array, totalBytes: number): [boolean, boolean] {
    if (!this.#isOpen) return [false, true];
    const bytes = bytesOf(body);
    const piece = bytes.length > MAX_PIECE_BYTES ? bytes.subarray(0, MAX_PIECE_BYTES) : bytes;
    this.#endHead(totalBytes);
    this.#appendBody(piece);
    this.#offset += piece.length;
    // Until the response is whole, the caller waits for `onWritable`, however little was written.
    this.#isFull = this.#offset < totalBytes;
    if (this.#isFull) this.#awaitOutput();
    else this.#finish();
    return [piece.length === bytes.length, !this.#isFull];
  }

  getWriteOffset(): number {
    return this.#offset;
  }

  sendQueueBytes(): number | null {
    return this.#connection.sendQueueBytes();
  }

  endWithoutBody(): this {
    if (this.#isOpen) this.#endHead('no body');
    return this.end();
  }

  getRemoteAddress(): ArrayBuffer {
    return addressBytes(this.#connection.address).buffer;
  }

  onWritable(handler: (offset: number) => boolean): this {
    this.#onWritable = handler;
    return this;
  }

  onAborted(handler: () => void): this {
    this.#onAborted = handler;
    return this;
  }

  onHalfClosed(handler: () => void): void {
    this.#onHalfClosed = handler;
  }

  onData(handler: BodyHandler): this {
    this.#onData = handler;
    return this;
  }

  close(): void {
    this.#connection.destroy();
  }

  pause(): void {
    this.isBodyPaused = true;
    this.#connection.throttle();
  }

  resume(): void {
    this.isBodyPaused = false;
    this.#connection.throttle();
    this.#connection.restartTimeout();
  }

  cork(write: () => void): this {
    this.#output.cork();
    try {
      write();
    } finally {
      this.#output.uncorkAtEndOfTurn();
    }
    return this;
  }

  sendContinue(): void {
    if (this.owesContinue) this.#output.appendLatin1('HTTP/1.1 100 Continue\r\n\r\n');
    this.owesContinue = false;
  }

  /**
   * Called at intervals while the client's half is closed. Every response begins with `VERSION`, so these bytes can
   * leave before the status is known. They leave one by one and ever more rarely, to last for the longest query.
   */
  probe(): void {
    if (this.#isOpen) this.#onHalfClosed?.();
    if (this.hasBegun || ++this.#probes < 3 ** this.#probeBytes) return;
    this.#output.append(VERSION.subarray(this.#probeBytes, ++this.#probeBytes));
    this.#output.flush();
  }

  /** Passes a piece of the request's body to the handler. */
  deliver(piece: Uint8Array, isLast: boolean): void {
    if (this.#isOpen) this.#onData?.(piece, isLast);
  }

  /** The connection closes. */
  abort(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#onAborted?.();
  }

  /** Decides on the framing, and writes the last headers. Later calls do nothing. */
  #endHead(length: number | 'unknown' | 'no body'): void {
    if (this.#framing !== null) return;
    this.writeStatus('200 OK');
    if (length === 'no body' || !this.#mayHaveBody) this.#framing = 'no body';
    else if (length !== 'unknown') this.#framing = 'length';
    else this.#framing = this.#request.isHttp10 ? 'close' : 'chunks';
    if (this.#hasCloseHeader || this.#framing === 'close') this.#keepsAlive = false;

    const output = this.#output;
    if (typeof length === 'number') {
      output.append(LENGTH_HEADER);
      output.appendLatin1(String(length));
    }
    if (this.#framing === 'chunks') output.appendLatin1('\r\nTransfer-Encoding: chunked');
    if (this.#keepsAlive) output.append(KEEP_ALIVE_HEADER);
    else if (!this.#hasCloseHeader) output.appendLatin1(CLOSE_HEADER);
    output.append(endOfHead());
  }

  #appendBody(bytes: Uint8Array): void {
    // An empty chunk would end the body.
    if (this.#framing === 'no body' || bytes.length === 0) return;
    const isChunk = this.#framing === 'chunks';
    if (isChunk) this.#output.appendLatin1(`${bytes.length.toString(16)}\r\n`);
    this.#output.append(bytes);
    if (isChunk) this.#output.appendLatin1('\r\n');
  }

  #awaitOutput(): void {
    this.#output.flushUnlessCorked();
    if (this.#awaitsOutput) return;
    this.#awaitsOutput = true;
    this.#output.whenSent(() => {
      this.#awaitsOutput = false;
      this.#bufferedBytes = 0;
      if (!this.#isFull) return;
      this.#isFull = false;
      continueOutput(() => this.#writeNextPiece());
    });
  }

  #writeNextPiece(): void {
    if (!this.#isOpen || this.#isFull) return;
    this.#onWritable?.(this.#offset);
    // A TLS socket completes a write in the same turn only if that write begins within the callback of the last write.
    this.#output.flushUnlessCorked();
  }

  /** The timeout sees progress only when a whole write is taken, so a large body must not be one write. */
  #endInPieces(bytes: Uint8Array): void {
    this.#appendBody(bytes.subarray(0, MAX_PIECE_BYTES));
    if (bytes.length <= MAX_PIECE_BYTES) return this.#finish();
    this.#output.flushUnlessCorked();
    this.#output.whenSent(() => this.#endInPieces(bytes.subarray(MAX_PIECE_BYTES)));
  }

  #finish(): void {
    this.#isOpen = false;
    if (this.#framing === 'chunks') this.#output.appendLatin1('0\r\n\r\n');
    this.#output.flushUnlessCorked();
    this.#connection.responseEnded(this.#keepsAlive);
    this.onEnded?.();
  }
}

function bytesOf(body: string | Uint8Array): Uint8Array {
  return typeof body === 'string' ? Buffer.from(body) : body;
}

/** No bytes if the address is unknown. */
function addressBytes(address: string): Uint8Array<ArrayBuffer> {
  if (isIPv4(address)) return Uint8Array.from(address.split('.'), Number);
  if (!isIPv6(address)) return new Uint8Array(0);
  // A URL has only hexadecimal groups, also for ::ffff:10.0.0.7, and no zone.
  const { hostname } = new URL(`http://[${address.replace(/%.*/, '')}]`);
  const [head = [], tail = []] = hostname
    .slice(1, -1)
    .split('::')
    .map((half) => (half === '' ? [] : half.split(':')));
  const groups = [...head, ...Array<string>(8 - head.length - tail.length).fill('0'), ...tail];
  return new Uint8Array(Buffer.from(groups.map((group) => group.padStart(4, '0')).join(''), 'hex'));
}
