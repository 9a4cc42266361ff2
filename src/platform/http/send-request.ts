/**
 * Sends the requests of S3, of `--jwt-keys` and of the commands, with `node:http`.
 *
 * `fetch` does not suit them. It refuses ports such as 10080. It also chooses HTTP/2 where a server offers that, so all
 * requests share one connection with small windows, and a timeout leaves a silent connection in use. Here each request
 * has an HTTP/1.1 connection to itself, and aborting the request closes that connection.
 *
 * The modules of Node.js are loaded by the first request that needs them, and never by an `import`, which would also
 * load the code of `fetch` (node-http-library.ts).
 */
import type { Agent, IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { PassThrough, type Readable, type Transform } from 'node:stream';
import { proxyVariablesFor } from './proxy-variables.ts';

export interface OutgoingRequest {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array | undefined;
  /** Also aborts the body of the response. The request or the body then fails with the signal's reason. */
  readonly signal?: AbortSignal;
  /** Replaces the authorities that Node.js trusts. */
  readonly ca?: string;
  /** The name to expect in the server's certificate, instead of the URL's host. */
  readonly servername?: string;
}

export interface ReceivedResponse {
  readonly status: number;
  readonly ok: boolean;
  readonly headers: IncomingHttpHeaders;
  /** The decompressed body. The caller must read it to its end, or destroy it. */
  readonly body: Readable;
  text(): Promise<string>;
  json(): Promise<unknown>;
}

/** The server has closed the connection before the end of its response. */
export class ClosedByServerError extends Error {
  /** True if a plain request got no response at all, which is how a port with TLS reacts. */
  readonly mayNeedTls: boolean;

  constructor(mayNeedTls: boolean) {
    super('other side closed');
    this.mayNeedTls = mayNeedTls;
  }
}

/** Some firewalls reject a request without a user agent. */
const DEFAULT_HEADERS = { 'user-agent': 'cairn', accept: '*/*', 'accept-encoding': 'gzip' };
const CONNECT_TIMEOUT_MS = 10_000;
/** An idle connection is closed after `timeout`, because many servers close theirs after 5 s. */
const AGENT_OPTIONS = { keepAlive: true, keepAliveMsecs: 60_000, timeout: 4000 };

const agents = new Map<string, Agent>();

/** Resolves when the head of the response has arrived. Follows no redirect, and never sends a request twice. */
export function sendRequest(url: URL, { body, signal, ...options }: OutgoingRequest): Promise<ReceivedResponse> {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const isPlain = url.protocol === 'http:';
    const library = isPlain ? process.getBuiltinModule('node:http') : process.getBuiltinModule('node:https');
    const proxyEnv = proxyVariablesFor(url);
    const route = `${url.protocol} ${proxyEnv === undefined ? 'direct' : 'proxied'}`;
    const agent = agents.get(route) ?? new library.Agent({ ...AGENT_OPTIONS, proxyEnv });
    agents.set(route, agent);
    const length = body === undefined ? {} : { 'content-length': Buffer.byteLength(body) };
    const headers = { ...DEFAULT_HEADERS, ...options.headers, ...length };
    const request = library.request(url, { ...options, headers, agent, timeout: CONNECT_TIMEOUT_MS });
    let received: Transform | undefined;

    // A request that waits for a proxy's tunnel emits no event when it is destroyed, so this function rejects.
    const fail = (error: Error): void => {
      reject(error);
      received?.destroy(error);
      request.destroy();
    };
    const abort = (): void => fail(signal?.reason as Error);
    signal?.addEventListener('abort', abort);
    request.on('close', () => {
      signal?.removeEventListener('abort', abort);
      // After status 101, Node.js emits neither a response nor an error.
      if (received === undefined) reject(new ClosedByServerError(false));
    });
    request.on('timeout', () => {
      if (request.socket?.connecting) fail(new Error(`no connection within ${CONNECT_TIMEOUT_MS} ms`));
    });
    request.on('socket', (socket) => {
      // If a write fails after the response has ended, Node.js emits the error on a socket that has no listener.
      if (!request.reusedSocket) socket.on('error', () => undefined);
    });
    request.on('error', (error) => reject(isHangUp(error) ? new ClosedByServerError(isPlain) : error));
    request.on('response', (response) => {
      received = decoderOf(response);
      response.on('error', (error) => fail(isHangUp(error) ? new ClosedByServerError(false) : error));
      // The reader gets the error when it reads. A server that has responded early gets no more of the request.
      received.on('error', () => undefined).on('close', () => request.destroy());
      resolve(responseOf(response, response.pipe(received)));
    });
    request.end(body);
  });
}

function responseOf({ statusCode: status = 0, headers }: IncomingMessage, body: Readable): ReceivedResponse {
  const { json, text } = process.getBuiltinModule('node:stream/consumers');
  return { status, ok: status >= 200 && status < 300, headers, body, text: () => text(body), json: () => json(body) };
}

/** A server may send a file in the encoding in which it is stored, whatever the request accepts. */
function decoderOf({ statusCode, headers }: IncomingMessage): Transform {
  const encoding = headers['content-encoding']?.toLowerCase();
  if (encoding === undefined || statusCode === 204 || headers['content-length'] === '0') return new PassThrough();
  const zlib = process.getBuiltinModule('node:zlib');
  if (['gzip', 'x-gzip', 'deflate'].includes(encoding)) return zlib.createUnzip();
  if (encoding === 'br') return zlib.createBrotliDecompress();
  return encoding === 'zstd' ? zlib.createZstdDecompress() : new PassThrough();
}

/** Node.js uses the code of a reset for an orderly close too. A reset has `syscall`, and a failed handshake has `host`. */
function isHangUp(error: NodeJS.ErrnoException): boolean {
  return error.code === 'ECONNRESET' && !('syscall' in error) && !('host' in error);
}
