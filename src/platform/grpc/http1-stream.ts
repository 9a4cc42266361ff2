import type { IncomingMessage, ServerResponse } from 'node:http';
import type { IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http2';
import { Duplex } from 'node:stream';
import type { CallStream } from './http2-call.ts';

/** Presents a request and its response in HTTP/1 as a stream of HTTP/2. By default, each write becomes one chunk. */
export class Http1Stream extends Duplex implements CallStream {
  readonly id: number;
  /** This stream closes with its response, so it is never half closed. */
  readonly state = {};
  readonly #request: IncomingMessage;
  readonly #response: ServerResponse;
  /** The bytes that the chunk of `beginChunk` still lacks. */
  #missingBytes = 0;

  constructor(id: number, request: IncomingMessage, response: ServerResponse) {
    super();
    this.id = id;
    this.#request = request;
    this.#response = response;
    request.on('data', (chunk: Buffer) => {
      if (!this.destroyed && !this.push(chunk)) request.pause();
    });
    request.on('end', () => this.push(null));
    response.on('close', () => this.destroy());
  }

  get headers(): IncomingHttpHeaders {
    const { headers, method, url } = this.#request;
    // HTTP/1.0 needs no Host, and health checks send none. Browsers always send a Host.
    return { ...headers, ':method': method, ':path': url, ':authority': headers.host ?? 'localhost' };
  }

  get headersSent(): boolean {
    return this.#response.headersSent;
  }

  respond({ ':status': status, ...headers }: OutgoingHttpHeaders = {}): void {
    this.#response.writeHead(Number(status), headers);
  }

  /** Once this resolves, the next writes form one chunk of `length` bytes. `node:http` needs a whole chunk at once. */
  async beginChunk(length: number): Promise<void> {
    // An empty write sends the headers, and completes after all earlier writes.
    await new Promise((resolve) => this.write('', resolve));
    if (this.destroyed || !this.#response.chunkedEncoding) return;
    this.#missingBytes = length;
    this.#request.socket.write(`${length.toString(16)}\r\n`);
  }

  close(): void {
    this.destroy();
  }

  override _read(): void {
    this.#request.resume();
  }

  override _write(chunk: Buffer, _: BufferEncoding, done: (error?: Error | null) => void): void {
    if (this.#missingBytes === 0) return void this.#response.write(chunk, done);
    const { socket } = this.#request;
    this.#missingBytes -= chunk.length;
    // Writes to a fast reader complete at once. A large chunk for many such readers must not take a single loop turn.
    socket.write(chunk, (error) => setImmediate(done, error));
    if (this.#missingBytes === 0) socket.write('\r\n');
  }

  override _final(done: () => void): void {
    this.#response.end(done);
  }

  override _destroy(_: Error | null, done: () => void): void {
    // The rest of a rejected body is discarded, because many clients send all of it before they read the response.
    if (this.#response.writableFinished) this.#request.resume();
    else this.#response.destroy();
    done();
  }
}
