/**
 * An HTTP/1.1 server: uWebSockets.js or the built-in server. `test/ports/http-conformance.ts` runs on both.
 *
 * `HttpRequest` and `HttpResponse` are a subset of the objects of uWebSockets.js, so that its
 * requests need no wrapper. The rules of that library therefore hold for every user of this port.
 */
export interface Http {
  /**
   * A line break and the `Keep-Alive` header that each response must have, so that a client does not send a request
   * while the server closes the idle connection. '' if the server waits for `IDLE_TIMEOUT_MS`.
   */
  readonly keepAliveHeader: string;
  /** False: a request that arrives while a response is pending closes the connection. */
  readonly queuesPipelinedRequests: boolean;
  /** Rejects with `configuration` when the port is taken. Port 0 picks a free one. */
  listen(host: string, port: number, routes: readonly HttpRoute[]): Promise<HttpListener>;
}

export interface HttpListener {
  readonly port: number;
  /**
   * New connections get the current certificate. After a rejection nobody can connect, so call it
   * again.
   */
  renew(): Promise<void>;
  /** Accepts no more connections. The open ones are still served. */
  stopListening(): void;
  /** Closes the connections that have been idle this long. uWebSockets.js does that itself after `HTTP_TIMEOUT_MS`. */
  closeIdle?(idleMs: number): void;
  /**
   * Resolves when the answers that have begun are handed to the system, which sends them also after
   * `close`. uWebSockets.js can't tell, and hands over at once what the system takes.
   */
  flushed(): Promise<void>;
  /** Ends all connections at once. */
  close(): void;
}

export interface HttpRoute {
  /** `any` gets the requests that no other route takes. */
  readonly method: 'get' | 'head' | 'put' | 'post' | 'patch' | 'delete' | 'any';
  /**
   * A segment `:name` matches one segment, and a last segment `*` the rest of the path. A fixed
   * segment goes before a parameter, and a parameter before `*`.
   */
  readonly pattern: string;
  /** Must end the response or call `onAborted` before it returns. */
  readonly handler: RouteHandler;
}

export type RouteHandler = (response: HttpResponse, request: HttpRequest) => void;
/** `chunk` is valid only until the handler returns. */
export type BodyHandler = (chunk: ArrayBuffer | Uint8Array, isLast: boolean) => void;

/**
 * A connection is closed when a head takes this long, or when the socket stays full for this long. A request that waits
 * for its response has no timeout. uWebSockets.js checks this time every 4 seconds, and applies it to idle connections.
 */
export const HTTP_TIMEOUT_MS = 10_000;
/** The time between a response and the next request. Load balancers reuse an idle connection for 60 seconds. */
export const IDLE_TIMEOUT_MS = 75_000;
/** How long a response may wait for room in its socket. Until the response ends, that takes calls of `resume`. */
export const READER_TIMEOUT_MS = 600_000;
/** So much of a body must arrive within each `HTTP_TIMEOUT_MS`. */
export const MIN_BODY_PROGRESS_BYTES = 160 << 10;
/**
 * The limit for the request line and the headers. A range can name three keys of 12,288
 * percent-encoded bytes.
 */
export const MAX_HEAD_BYTES = 64 << 10;
export const MAX_HEADERS = 98;

/** Valid only until the handler returns. Each string may keep the whole head in memory, so large caches copy it. */
export interface HttpRequest {
  /**
   * The first one of that name, or ''. A name in bytes is looked up faster than a string. Only
   * `forEach` reads values as UTF-8 in every server.
   */
  getHeader(lowerCaseName: string | ArrayBuffer): string;
  /**
   * The path without the query, not decoded. Bytes beyond ASCII may be percent-encoded, or read as
   * UTF-8.
   */
  getUrl(): string;
  /** A parameter of the route's pattern, counted from 0. */
  getParameter(index: number): string | undefined;
  /** Lower case. */
  getMethod(): string;
  /** Without the question mark; undefined or '' when there is none. */
  getQuery(): string | undefined;
  forEach(callback: (lowerCaseName: string, value: string) => void): void;
}

/**
 * Must not be used after it has ended or was aborted. Outside of the handler, write only within
 * `cork`. Bytes are read before a call returns, so the caller may use their memory again.
 */
export interface HttpResponse {
  /**
   * True during the route's handler if the client waits for `100 Continue`. A handler that rejects the request sets
   * this to false, and must close the connection. uWebSockets.js sends `100 Continue` before it calls the handler.
   */
  owesContinue?: boolean;
  /**
   * Takes a text such as "404 Not Found", and must come before the headers. Default: 200. As UTF-8
   * bytes, header lines may follow the status, each after CRLF. Bytes are sent unchecked, and must
   * describe a response that has a body and keeps the connection.
   */
  writeStatus(status: string | Uint8Array): HttpResponse;
  /** Further header lines may follow in `value`, each after CRLF. */
  writeHeader(name: string, value: string): HttpResponse;
  /**
   * Writes a chunk of a stream. False when it had to be buffered: wait for `onWritable`. While that
   * has a handler, buffered bytes may leave only with the next `write` or `end`.
   */
  write(chunk: string | Uint8Array): boolean;
  /**
   * `closeConnection` is not for streams: uWebSockets.js may put a header behind the last
   * chunk.
   */
  end(body?: string | Uint8Array, closeConnection?: boolean): HttpResponse;
  /**
   * `totalBytes` is the size of the whole body. The second result is true when the response has
   * ended. Otherwise the socket took the bytes up to `getWriteOffset`, and the caller must send the
   * rest when `onWritable` runs.
   */
  tryEnd(body: string | Uint8Array, totalBytes: number): [boolean, boolean];
  getWriteOffset(): number;
  /** See `Connection.sendQueueBytes`. Only the built-in server has this method. */
  sendQueueBytes?(): number | null;
  /** Ends without body, and adds no Content-Length. */
  endWithoutBody(): HttpResponse;
  /** 4 bytes for IPv4, 16 for IPv6. Takes 0.6 us. */
  getRemoteAddress(): ArrayBuffer;
  /** The handler returns false if what it wrote was not taken. */
  onWritable(handler: (offset: number) => boolean): HttpResponse;
  /** The connection was closed before the response has ended. */
  onAborted(handler: () => void): HttpResponse;
  /** The handler runs at intervals once the client has closed its half. uWebSockets.js aborts the response instead. */
  onHalfClosed?(handler: () => void): void;
  /** Must be called inside the route's handler. `handler` must not close the connection (`body-listener.ts`). */
  onData(handler: BodyHandler): HttpResponse;
  /** Replaces the handler of `onData`, and drops a body above `maxBytes`. Only uWebSockets.js has this method. */
  collectBody?(maxBytes: number, handler: () => void): void;
  /** Drops the connection with its unsent bytes. The handler of `onAborted` runs, perhaps within this call. */
  close(): void;
  /** Stops reading the request's body. Chunks may still follow, in uWebSockets.js up to the last. */
  pause(): void;
  /** Must follow `pause`. Starts `HTTP_TIMEOUT_MS` anew, in uWebSockets.js even if no timeout was running. */
  resume(): void;
  /** What `write` writes leaves in one system call. */
  cork(write: () => void): HttpResponse;
}

/** A file of the built console (`src/console/`), compressed when it was built. */
export interface ConsoleFile {
  /** The name has no folder, for example `main-AB12CD34.js`. */
  readonly name: string;
  readonly bytes: Uint8Array;
  /** Null: compression saves nothing. */
  readonly gzip: Uint8Array | null;
  readonly brotli: Uint8Array | null;
}
