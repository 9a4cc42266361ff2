// autocannon needs more CPU for a small request than a node does, and wrk is not installed everywhere. This HTTP load
// generator needs only Node.js. It sends prepared bytes, and parses only the status and the length of each response.
import { connect, type Socket } from 'node:net';
import { KEY_COUNT, userKeyOf, VALUE_TEXT } from './data-set.ts';
import { HTTP_PROTOCOL } from './socket-load.ts';

/** This prime shares no factor with KEY_COUNT, so its multiples reach every key. */
const KEY_STRIDE = 7919;
const READ_BUFFER_BYTES = 64 * 1024;
/** A node must answer the requests in flight within this time after the load has ended. */
const DRAIN_TIMEOUT_MS = 10_000;

export interface LeanLoad {
  readonly httpUrl: string;
  /** The connections share this list, and send its requests in a cycle. */
  readonly requests: readonly Buffer[];
  readonly connections: number;
}

/** One request for each key, in the order of the scripts in bench/wrk/. The PUTs use the values in turn. */
export function requestsForAllKeys(method: 'GET' | 'PUT', valueTexts: readonly string[] = [VALUE_TEXT]): Buffer[] {
  return Array.from({ length: KEY_COUNT }, (_, i) => {
    const head = `${method} /api/v1/kv/${userKeyOf((i * KEY_STRIDE) % KEY_COUNT)} HTTP/1.1\r\nHost: 127.0.0.1\r\n`;
    if (method === 'GET') return Buffer.from(`${head}\r\n`);
    const body = `{"value":${valueTexts[i % valueTexts.length]}}`;
    return Buffer.from(`${head}Content-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`);
  });
}

/**
 * Keeps one request in flight on each connection until `signal` aborts, and then waits for the last responses.
 * Rejects if a status is not 200, or if the server closes a connection.
 */
export async function sendLeanLoad(
  { httpUrl, requests, connections }: LeanLoad,
  onResponse: (latencyMs: number) => void,
  signal: AbortSignal,
): Promise<void> {
  const { hostname: host, port } = new URL(httpUrl);
  const buffer = Buffer.allocUnsafe(READ_BUFFER_BYTES);
  const sockets: Socket[] = [];
  let sent = 0;

  const runConnection = (resolve: () => void, reject: (error: unknown) => void): void => {
    const isComplete = responseReader();
    let sentAtMs = 0;
    const send = (nowMs: number): void => {
      if (signal.aborted) return resolve();
      sentAtMs = nowMs;
      socket.write(requests[sent++ % requests.length]!);
    };
    const callback = (bytes: number): boolean => {
      try {
        if (!isComplete(buffer.subarray(0, bytes))) return true;
        const nowMs = performance.now();
        onResponse(nowMs - sentAtMs);
        send(nowMs);
      } catch (error) {
        reject(error);
      }
      return true;
    };
    // `onread` avoids the readable stream, and its new buffer for each read.
    const socket = connect({ host, port: Number(port), noDelay: true, onread: { buffer, callback } });
    sockets.push(socket);
    socket.on('connect', () => send(performance.now()));
    socket.on('error', reject);
    socket.on('close', () => reject(new Error(`${httpUrl} closed a connection`)));
    socket.on('timeout', () => reject(new Error(`${httpUrl} did not answer a request`)));
  };

  signal.addEventListener('abort', () => sockets.forEach((socket) => socket.setTimeout(DRAIN_TIMEOUT_MS)));
  try {
    await Promise.all(Array.from({ length: connections }, () => new Promise<void>(runConnection)));
  } finally {
    for (const socket of sockets) socket.destroy();
  }
}

/** The returned function takes the chunks of one connection, and returns true for the last chunk of each response. */
export function responseReader(): (chunk: Buffer) => boolean {
  let partial: Buffer | null = null;
  return (chunk) => {
    const response = partial === null ? chunk : Buffer.concat([partial, chunk]);
    const length = HTTP_PROTOCOL.answerBytes(response) ?? Infinity;
    // A partial response is copied, because the next read overwrites the chunk.
    partial = response.length < length ? Buffer.from(response) : null;
    if (partial !== null) return false;
    if (response.length === length && HTTP_PROTOCOL.isSuccess(response)) return true;
    throw new Error(`expected one response with status 200, found ${response.toString('utf8', 0, 1000)}`);
  };
}
