// A call in the HTTP format of grpc-gateway 1, which etcd 3.4 and 3.5 use. It inherits all limits and timeouts of a gRPC
// call, and differs only in how messages and the status are written.

import type { IncomingHttpHeaders, OutgoingHttpHeaders } from 'node:http2';
import { GRPC_CODES, type GrpcFailure, type JsonCall } from '../../ports/grpc.js';
import { STATUS_CODES } from '../http/node-http-library.js';
import { percentEncoded } from './framing.js';
import { Http2Call, type CallHost, type CallStream } from './http2-call.js';
import { JsonSplitter } from './json-splitter.js';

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
const RESULT_START = Buffer.from('{"result":');
const RESULT_END = Buffer.from('}\n');

export class NodeJsonCall extends Http2Call implements JsonCall {
  readonly headerNames: readonly string[];
  readonly responseHeaders: Record<string, string> = { 'content-type': 'application/json' };
  isStream = false;

  constructor(host: CallHost, stream: CallStream, headers: IncomingHttpHeaders) {
    super(host, stream, headers, new JsonSplitter());
    this.headerNames = Object.keys(headers);
  }

  respond(status: number, body: string): void {
    if (!this.isOpen) return;
    this.#sendRest(status, body);
    this.end(null);
  }

  /** A response of a stream is one line and one HTTP chunk, because some clients parse each chunk by itself. */
  protected override framed(message: Uint8Array): Uint8Array {
    this.#sendHeaders(200, this.isStream ? {} : { 'content-length': message.length });
    return this.isStream ? Buffer.concat([RESULT_START, message, RESULT_END]) : message;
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
    this.#sendHeaders(status, { 'content-length': Buffer.byteLength(text) });
    // The headers end the response to a HEAD request.
    if (this.stream.writable) this.stream.end(text);
  }

  /** The headers wait for the first response, so a stream that fails before then has the HTTP status of its error. */
  #sendHeaders(status: number, headers: OutgoingHttpHeaders): void {
    if (!this.stream.headersSent) this.stream.respond({ ':status': status, ...this.responseHeaders, ...headers });
  }
}
