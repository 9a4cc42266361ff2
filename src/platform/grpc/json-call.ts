// A call in the HTTP format of grpc-gateway 1, which etcd 3.4 and 3.5 use. It inherits all limits and timeouts of a gRPC
// call, and differs only in how messages and the status are written.
//
// A large message is translated into JSON in slices, one in each turn of the event loop. A unary call translates the
// next slice when its connection has taken the last slice. A stream collects the slices of a message, and writes them
// as one line and one HTTP chunk, because some clients parse each chunk by itself.

import type { IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http2';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { GRPC_CODES, type GrpcFailure, type JsonCall } from '../../ports/grpc.ts';
import type { MemoryBudget } from '../../ports/memory-budget.ts';
import { STATUS_CODES } from '../http/node-http-library.ts';
import { percentEncoded } from './framing.ts';
import { Http1Stream } from './http1-stream.ts';
import type { CallWindows } from './call-windows.ts';
import { Http2Call, MIN_STEP_BYTES, type CallHost, type CallStream, type UnreadMessage } from './http2-call.ts';
import { JsonMessageSplitter } from './json-splitter.ts';
import { UNCOUNTED_BYTES } from './limits.ts';
import { lineOf, SharedLine, type LineSource } from './shared-line.ts';

/** All other codes have the status 500. */
const HTTP_STATUSES: Readonly<Record<number, number>> = {
  [GRPC_CODES.invalidArgument]: 400,
  [GRPC_CODES.failedPrecondition]: 400,
  [GRPC_CODES.outOfRange]: 400,
  [GRPC_CODES.unauthenticated]: 401,
  [GRPC_CODES.permissionDenied]: 403,
  [GRPC_CODES.notFound]: 404,
  [GRPC_CODES.resourceExhausted]: 429,
  [GRPC_CODES.unimplemented]: 501,
  [GRPC_CODES.unavailable]: 503,
  [GRPC_CODES.deadlineExceeded]: 504,
};
/** A unary response up to this size is translated at once. */
const MAX_UNSLICED_BYTES = 32 << 10;

export class NodeJsonCall extends Http2Call implements JsonCall {
  readonly headerNames: readonly string[];
  readonly responseHeaders: Record<string, string> = { 'content-type': 'application/json' };
  isStream = false;
  toJson: JsonCall['toJson'] = (message, rest) => [message, ...rest];
  readonly #memory: MemoryBudget;

  constructor(host: CallHost, stream: CallStream, headers: IncomingHttpHeaders, windows: CallWindows | null) {
    super(host, stream, headers, windows, new JsonMessageSplitter());
    this.#memory = host.service.memory;
    this.headerNames = Object.keys(headers);
  }

  respond(status: number, body: string): void {
    if (!this.isOpen) return;
    this.#sendRest(status, body);
    this.end(null);
  }

  protected override write(message: Uint8Array, unread: UnreadMessage): void {
    const { length } = unread;
    const { chunks } = unread.rest;
    if (!this.hasBacklog && length <= (this.isStream ? UNCOUNTED_BYTES : MAX_UNSLICED_BYTES)) {
      return this.#writeWhole(this.toJson(message, chunks), unread);
    }
    const start = Buffer.from(message);
    const json = this.toJson(start, chunks);
    if (this.isStream) this.enqueue(() => this.#writeLine({ start, chunks, length, json }, unread));
    else this.enqueue(() => this.#writeSlices(json));
  }

  protected override writeLast(message: Uint8Array, unread: UnreadMessage): void {
    this.write(message, unread);
    this.sendStatus(null);
  }

  /** The JSON counts as unread instead of its message. */
  #writeWhole(slices: Iterable<Uint8Array>, unread: UnreadMessage): void {
    const json = this.isStream ? lineOf(slices) : Buffer.concat([...slices]);
    this.#sendHeaders(200, this.isStream ? {} : { 'content-length': json.length });
    this.charge(unread, Math.max(0, json.length - unread.ownBytes));
    this.stream.write(json, () => this.wasRead());
  }

  async #writeLine(source: LineSource, unread: UnreadMessage): Promise<void> {
    const { stream } = this;
    if (source.length <= UNCOUNTED_BYTES) return this.#writeWhole(source.json, unread);
    unread.line = SharedLine.acquire(this.#memory, source);
    const line = await unread.line.bytes;
    if (this.isDisconnected) return;
    if (line === null) return this.reset();
    this.#sendHeaders(200, {});
    if (line.length > MIN_STEP_BYTES && stream instanceof Http1Stream) await stream.beginChunk(line.length);
    await this.writeInSteps([line], (bytes) => stream.write(bytes, () => this.wasRead()));
  }

  async #writeSlices(json: Iterable<Uint8Array>): Promise<void> {
    this.#sendHeaders(200, {});
    for (const slice of json) {
      await new Promise((resolve) => this.stream.write(slice, resolve));
      // The client makes progress, but the whole message stays in memory until the stream closes.
      this.madeProgress();
      await nextTurn();
      if (this.isDisconnected) return;
    }
  }

  protected override sendStatus(failure: GrpcFailure | null): void {
    if (failure === null) return this.#sendRest(200, '');
    const { code, message, detail } = failure;
    const status = HTTP_STATUSES[code] ?? 500;
    if (detail !== undefined) this.responseHeaders['cairn-detail'] = percentEncoded(detail);
    if (!this.isStream) return this.#sendRest(status, JSON.stringify({ error: message, code, message }));
    const error = { grpc_code: code, http_code: status, message, http_status: STATUS_CODES[status] };
    this.#sendRest(status, `${JSON.stringify({ error })}\n`);
  }

  #sendRest(status: number, text: string): void {
    if (this.hasBacklog) this.enqueue(() => this.#endBody(status, text));
    else this.#endBody(status, text);
  }

  #endBody(status: number, text: string): void {
    this.#sendHeaders(status, { 'content-length': Buffer.byteLength(text) });
    // The headers end the response to a HEAD request.
    if (this.stream.writable) this.stream.end(text);
  }

  /** The headers wait for the first response, so a stream that fails before then has the HTTP status of its error. */
  #sendHeaders(status: number, headers: OutgoingHttpHeaders): void {
    if (!this.stream.headersSent) this.stream.respond({ ':status': status, ...this.responseHeaders, ...headers });
  }
}
