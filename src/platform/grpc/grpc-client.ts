// A small gRPC client for the messages of etcd's API. Its user supplies the table of methods.

import { once } from 'node:events';
import http2 from 'node:http2';
import { unescape } from 'node:querystring';
import type { ConnectionOptions } from 'node:tls';
import type { EtcdMessages } from '../../encoding/codec/etcd-messages.ts';
import { decodeEtcd, encodeEtcd, type Fields, type MessageName } from '../../encoding/codec/etcd-protocol.ts';
import { GRPC_CODES } from '../../ports/grpc.ts';
import { MessageSplitter, withPrefix } from './framing.ts';
import { errorMessage } from '../../base/error-message.ts';

type Method = readonly [path: string, request: MessageName, response: MessageName];
export type RequestOf<M extends Method> = Fields<EtcdMessages[M[1]]>;
export type ResponseOf<M extends Method> = EtcdMessages[M[2]];

export interface CallOptions {
  readonly headers?: Readonly<Record<string, string>>;
  /** The call ends with DeadlineExceeded when it has received nothing for this long. */
  readonly timeoutMs?: number;
  /** A larger response is rejected with the CairnError `too_large`, before it is read. */
  readonly maxResponseBytes?: number;
}

const CONNECTION_WINDOW_BYTES = 16 << 20;

/** The status of a call. A call that ends without a status, as when its connection breaks, is Unavailable. */
export class GrpcError extends Error {
  override readonly name = 'GrpcError';
  readonly code: number;
  readonly detail: string;

  constructor(code: number, message: string, detail = '') {
    super(message);
    this.code = code;
    this.detail = detail;
  }
}

export async function connectGrpc(
  url: string,
  options: ConnectionOptions & Pick<http2.SessionOptions, 'settings'>,
  timeoutMs = 120_000,
): Promise<http2.ClientHttp2Session> {
  // A session that is destroyed while it connects would wait for its socket. The signal destroys the socket.
  const timeout = new AbortController();
  const allOptions = { ...options, maxSessionMemory: 1024, signal: timeout.signal };
  const session = http2.connect(url, allOptions);
  // The calls report the errors of their connection.
  session.on('error', () => undefined);
  const timer = setTimeout(() => timeout.abort(), timeoutMs);
  try {
    await once(session, 'connect', { signal: timeout.signal });
  } catch (error) {
    if (error instanceof AggregateError) error.message = errorMessage(error);
    throw timeout.signal.aborted ? new Error(`no connection within ${timeoutMs} ms`) : error;
  } finally {
    clearTimeout(timer);
  }
  session.setLocalWindowSize(CONNECTION_WINDOW_BYTES);
  return session;
}

export class GrpcClient<Methods extends Readonly<Record<keyof Methods, Method>>> {
  readonly session: http2.ClientHttp2Session;
  readonly #methods: Methods;

  constructor(methods: Methods, session: http2.ClientHttp2Session) {
    this.session = session;
    this.#methods = methods;
  }

  /** Rejects with a GrpcError. */
  async call<Name extends keyof Methods>(
    name: Name,
    request: RequestOf<Methods[Name]>,
    options?: CallOptions,
  ): Promise<ResponseOf<Methods[Name]>> {
    const stream = this.stream(name, options);
    stream.send(request);
    stream.end();
    const response = await stream.next();
    const status = await stream.status;
    if (status.code !== GRPC_CODES.ok) throw status;
    return response;
  }

  stream<Name extends keyof Methods>(name: Name, options: CallOptions = {}): GrpcStream<Methods[Name]> {
    const { session } = this;
    if (session.closed || session.destroyed) throw new GrpcError(GRPC_CODES.unavailable, 'the connection is closed');
    const method = this.#methods[name];
    const standard = { ':method': 'POST', ':path': method[0], 'content-type': 'application/grpc', te: 'trailers' };
    return new GrpcStream(method, session.request({ ...standard, ...options.headers }), options);
  }

  close(): void {
    this.session.destroy();
  }
}

export class GrpcStream<M extends Method> {
  readonly raw: http2.ClientHttp2Stream;
  /** Resolves when the call has ended. */
  readonly status: Promise<GrpcError>;
  readonly #method: M;
  readonly #maxResponseBytes: number;
  readonly #splitter = new MessageSplitter();
  readonly #waiting: (() => void)[] = [];
  #hasEnded = false;

  constructor(method: M, raw: http2.ClientHttp2Stream, { timeoutMs = Infinity, maxResponseBytes }: CallOptions) {
    this.raw = raw;
    this.#method = method;
    this.#maxResponseBytes = maxResponseBytes ?? Infinity;
    let trailers: http2.IncomingHttpHeaders = {};
    let problem = 'the server ended the gRPC call without a status';
    const wake = (): void => this.#waiting.splice(0).forEach((resolve) => resolve());
    raw.on('response', (headers) => (trailers = headers));
    raw.on('trailers', (headers: http2.IncomingHttpHeaders) => (trailers = headers));
    raw.on('error', (error: Error) => (problem = error.message));
    raw.on('data', (chunk: Buffer) => {
      this.#splitter.push(chunk);
      wake();
    });
    this.status = new Promise((resolve) => {
      const text = (header: string): string => unescape(String(trailers[header] ?? ''));
      const ended = (): void => {
        if (this.#hasEnded) return;
        this.#hasEnded = true;
        if (text('grpc-status') === '') resolve(new GrpcError(GRPC_CODES.unavailable, problem));
        else resolve(new GrpcError(Number(text('grpc-status')), text('grpc-message'), text('cairn-detail')));
        this.end();
        wake();
      };
      raw.on('end', ended).on('close', ended);
      if (timeoutMs === Infinity) return;
      raw.setTimeout(timeoutMs, () => {
        resolve(new GrpcError(GRPC_CODES.deadlineExceeded, `no response within ${timeoutMs} ms`));
        ended();
        this.close();
      });
    });
  }

  send(request: RequestOf<M>): void {
    if (this.raw.writable) this.raw.write(withPrefix(encodeEtcd<MessageName>(this.#method[1], request)));
  }

  /** After the last response, rejects with the status of the call, whose code may be 0. */
  async next(): Promise<ResponseOf<M>> {
    for (;;) {
      const response = this.#take();
      if (response !== null) return response;
      if (this.#hasEnded) throw await this.status;
      await new Promise<void>((resolve) => this.#waiting.push(resolve));
    }
  }

  /** Resolves with all responses that have arrived, at least one. The stream then pauses until the next batch. */
  async nextBatch(): Promise<ResponseOf<M>[]> {
    this.resume();
    const responses: ResponseOf<M>[] = [await this.next()];
    this.pause();
    for (let response = this.#take(); response !== null; response = this.#take()) responses.push(response);
    return responses;
  }

  #take(): ResponseOf<M> | null {
    const message = this.#splitter.next(this.#maxResponseBytes);
    if (!(message instanceof Error)) return message && decodeEtcd<M[2]>(this.#method[2], message);
    this.close();
    throw message;
  }

  /** Stops reading, so that flow control holds the server back. */
  pause(): void {
    this.raw.pause();
  }

  resume(): void {
    this.raw.resume();
  }

  /** Sends no more requests. */
  end(): void {
    if (this.raw.writable) this.raw.end();
  }

  /** Cancels the call. */
  close(): void {
    this.raw.close(http2.constants.NGHTTP2_CANCEL);
  }
}
