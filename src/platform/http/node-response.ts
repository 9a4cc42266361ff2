import { isIPv4, isIPv6, type Socket } from 'node:net';
import type { HttpResponse } from '../../ports/http.js';
import type { ParsedRequest } from './node-request.js';
import { dateHeader, headLines, joinHead } from './response-head.js';

/**
 * Node.js buffers without a limit. A response takes no more while this much waits for the client.
 */
const MAX_BUFFERED_BYTES = 64 << 10;
const NO_BYTES = new Uint8Array(0);
const CRLF = Buffer.from('\r\n');
const LAST_CHUNK = Buffer.from('0\r\n\r\n');
const CLOSE_HEADER = '\r\nConnection: close';

/** What a response needs of its connection. */
export interface ResponseConnection {
  readonly socket: Socket;
  readonly address: string;
  restartTimeout(): void;
  /** Pauses or resumes the socket, as the state of the request requires. */
  throttle(): void;
  /** The system has taken the last byte of the response. */
  responseSent(keepsAlive: boolean): void;
  destroy(): void;
}

/**
 * The response to a request that `node:http` has parsed. The response writes its bytes straight to the socket, because
 * `ServerResponse` takes each header apart, and needs three writes for a small body. The response copies what it is
 * given, as Node.js keeps the memory until it is sent.
 */
export class NodeResponse implements HttpResponse {
  /** True once the socket has the last bytes of the response. */
  isFlushing = false;
  readonly #message: ParsedRequest;
  readonly #connection: ResponseConnection;
  #keepsAlive: boolean;
  /** The part of the request's declared length that `onData` has not delivered. */
  #missingBytes: number;
  /** Header lines may follow the status. */
  #status = '200 OK';
  /** Each header follows a line break. */
  #headers = '';
  /** How the client finds the end of the body. Null until the head is written. */
  #framing: 'length' | 'chunks' | 'close' | 'no body' | null = null;
  #offset = 0;
  #bufferedBytes = 0;
  #isFull = false;
  #isOpen = true;
  #onWritable: ((offset: number) => boolean) | null = null;
  #onAborted: (() => void) | null = null;

  constructor(message: ParsedRequest, connection: ResponseConnection, keepsAlive: boolean) {
    this.#message = message;
    this.#connection = connection;
    this.#keepsAlive = keepsAlive;
    this.#missingBytes = Number(message.headers['content-length'] ?? 0);
  }

  writeStatus(status: string | Uint8Array): this {
    this.#status = headLines(status);
    return this;
  }

  writeHeader(name: string, value: string): this {
    this.#headers += `\r\n${headLines(`${name}: ${value}`)}`;
    return this;
  }

  write(chunk: string | Uint8Array): boolean {
    const head = this.#takeHead('unknown');
    this.#send(this.#frame(head, bytesOf(chunk)));
    return !this.#isFull;
  }

  end(body: string | Uint8Array = NO_BYTES, closeConnection = false): this {
    const bytes = bytesOf(body);
    if (closeConnection) this.#keepsAlive = false;
    const framed = this.#frame(this.#takeHead(bytes.length), bytes);
    this.#endInPieces(this.#framing === 'chunks' ? Buffer.concat([framed, LAST_CHUNK]) : framed);
    return this;
  }

  tryEnd(body: string | Uint8Array, totalBytes: number): [boolean, boolean] {
    const bytes = bytesOf(body);
    const piece = bytes.length > MAX_BUFFERED_BYTES ? bytes.subarray(0, MAX_BUFFERED_BYTES) : bytes;
    const framed = this.#frame(this.#takeHead(totalBytes), piece);
    this.#offset += piece.length;
    const isWhole = this.#offset === totalBytes;
    if (isWhole) this.#endWith(framed);
    else this.#send(framed);
    return [piece.length === bytes.length, isWhole];
  }

  getWriteOffset(): number {
    return this.#offset;
  }

  endWithoutBody(): this {
    if (this.#framing !== null) return this.end();
    this.#endWith(joinHead(this.#takeHead('no body'), NO_BYTES));
    return this;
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

  onData(handler: (chunk: ArrayBuffer, isLast: boolean) => void): this {
    const message = this.#message;
    if (!message.hasBody) {
      process.nextTick(() => this.#isOpen && handler(new ArrayBuffer(0), true));
      return this;
    }
    // With a length the last chunk is known, so a body in one chunk needs no second call.
    const hasLength = this.#missingBytes > 0;
    message.on('data', (chunk: Buffer) => {
      if (hasLength) this.#missingBytes -= chunk.length;
      if (this.#isOpen) handler(bufferOf(chunk), hasLength && this.#missingBytes === 0);
    });
    message.on('end', () => {
      if (this.#isOpen && !hasLength) handler(new ArrayBuffer(0), true);
    });
    return this;
  }

  close(): void {
    this.#connection.destroy();
  }

  pause(): void {
    this.#message.pause();
    this.#connection.throttle();
  }

  resume(): void {
    this.#message.resume();
    this.#connection.throttle();
    this.#connection.restartTimeout();
  }

  cork(write: () => void): this {
    const { socket } = this.#connection;
    socket.cork();
    try {
      write();
    } finally {
      socket.uncork();
    }
    return this;
  }

  /** The connection has closed. */
  abort(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#onAborted?.();
  }

  /** Decides on the framing, and returns the head. Later calls return ''. */
  #takeHead(length: number | 'unknown' | 'no body'): string {
    if (this.#framing !== null) return '';
    const { complete, headers, method, httpVersionMinor } = this.#message;
    const status = Number.parseInt(this.#status, 10);
    if (length === 'no body' || method === 'HEAD' || status === 204 || status === 304) this.#framing = 'no body';
    else if (length !== 'unknown') this.#framing = 'length';
    else this.#framing = httpVersionMinor === 0 ? 'close' : 'chunks';

    // After an offer to upgrade, the parser drops a request that arrives together with the end of this body.
    const mayDropRequest = !complete && this.#missingBytes > 0 && headers.upgrade !== undefined;
    const saysClose = this.#headers.includes(CLOSE_HEADER);
    if (mayDropRequest || saysClose || this.#framing === 'close') this.#keepsAlive = false;

    let head = `HTTP/1.1 ${this.#status}${this.#headers}`;
    if (typeof length === 'number') head += `\r\nContent-Length: ${length}`;
    if (this.#framing === 'chunks') head += '\r\nTransfer-Encoding: chunked';
    if (!saysClose) head += this.#keepsAlive ? '\r\nConnection: keep-alive' : CLOSE_HEADER;
    return `${head}${dateHeader()}\r\n\r\n`;
  }

  #frame(head: string, body: Uint8Array): Buffer {
    // An empty chunk would end the body.
    if (this.#framing === 'no body' || body.length === 0) return joinHead(head, NO_BYTES);
    if (this.#framing !== 'chunks') return joinHead(head, body);
    return Buffer.concat([Buffer.from(`${head}${body.length.toString(16)}\r\n`, 'latin1'), body, CRLF]);
  }

  #send(bytes: Buffer): void {
    // The socket may already belong to the next response.
    if (!this.#isOpen) return;
    this.#bufferedBytes += bytes.length;
    // After a `tryEnd` that has not ended the response, the caller waits for `onWritable`, however little was written.
    this.#isFull ||= this.#bufferedBytes >= MAX_BUFFERED_BYTES || this.#offset > 0;
    this.#writeToSocket(bytes, () => {
      this.#bufferedBytes -= bytes.length;
      if (this.#bufferedBytes > 0 || !this.#isFull) return;
      this.#isFull = false;
      // The system may take bytes as fast as they come. Other connections must get their turn.
      setImmediate(() => this.#isOpen && !this.#isFull && this.#onWritable?.(this.#offset));
    });
  }

  /**
   * The time-out sees progress only when a whole write is taken, so a large body must not be one
   * write.
   */
  #endInPieces(bytes: Buffer): void {
    this.#isOpen = false;
    if (bytes.length <= MAX_BUFFERED_BYTES) {
      this.#endWith(bytes);
      return;
    }
    const rest = bytes.subarray(MAX_BUFFERED_BYTES);
    this.#writeToSocket(bytes.subarray(0, MAX_BUFFERED_BYTES), () => this.#endInPieces(rest));
  }

  #endWith(bytes: Buffer): void {
    if (this.isFlushing) return;
    this.#isOpen = false;
    this.isFlushing = true;
    this.#writeToSocket(bytes, () => this.#connection.responseSent(this.#keepsAlive));
  }

  #writeToSocket(bytes: Buffer, onTaken: () => void): void {
    const connection = this.#connection;
    connection.socket.write(bytes, (error) => {
      if (error) {
        connection.destroy();
        return;
      }
      connection.restartTimeout();
      onTaken();
    });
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

/** The parser normally gives each chunk a buffer of its own, which needs no copy. */
function bufferOf(chunk: Buffer): ArrayBuffer {
  return chunk.length === chunk.buffer.byteLength ? (chunk.buffer as ArrayBuffer) : new Uint8Array(chunk).buffer;
}
