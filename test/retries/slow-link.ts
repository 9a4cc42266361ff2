// The links from clients and commands to a real node. They keep a writing request back and tell its sender that the
// connection is lost, so the sender gives up on that attempt at once and no test waits for a timeout.
import { once } from 'node:events';
import http from 'node:http';
import net from 'node:net';
import type { TestContext } from 'node:test';
import {
  decodeRequest,
  decodeResponse,
  DEFAULT_MAX_FRAME_BYTES,
  wire,
  type Request,
} from '../../src/encoding/codec/client-protocol.ts';
import { FRAME_HEADER_BYTES, FrameSplitter, writeFrameHeader } from '../../src/encoding/codec/frame.ts';
import { NodeNetwork } from '../../src/platform/network/node-network.ts';

/** Any other request counts as a write, also one that is added later. */
const READS: ReadonlySet<string | undefined> = new Set([
  ...['hello', 'ping', 'clusterMap', 'rights', 'get', 'multiGet', 'versions'],
  ...['range', 'rangeMore', 'rangeStop', 'watch', 'query'],
]);

const { CATALOG_LIST, CATALOG_GET, CATALOG_EPOCH } = wire.CatalogAction;

function isWrite({ body, indexes, schemas, patchMany, deleteMany }: Request): boolean {
  const [catalog, filtered] = [indexes ?? schemas, patchMany ?? deleteMany];
  if (catalog) return ![CATALOG_LIST, CATALOG_GET, CATALOG_EPOCH].includes(catalog.action ?? CATALOG_LIST);
  if (filtered) return filtered.onlySelects !== true && !Buffer.from(filtered.json!).includes('"dryRun":true');
  return !READS.has(body);
}

function onMessages(socket: net.Socket, take: (message: Buffer) => void): void {
  const frames = new FrameSplitter(DEFAULT_MAX_FRAME_BYTES);
  socket.on('data', (chunk: Buffer) => {
    for (frames.push(chunk); frames.next();) take(Buffer.from(frames.bytes.subarray(frames.start, frames.end)));
  });
}

function send(socket: net.Socket, message: Buffer): void {
  const header = new Uint8Array(FRAME_HEADER_BYTES);
  writeFrameHeader(header, 0, message.length);
  socket.write(Buffer.concat([header, message]));
}

/** Carries the connections to the client port that this process opens, also those that a client learns from the map. */
export class SlowBinaryLink {
  /** While this is true, the first attempt of each write is kept back. */
  isSlow = false;
  /** Each function delivers an attempt on its own connection, and resolves when the node has responded. */
  readonly delayed: (() => Promise<void>)[] = [];
  readonly #seen = new Set<string>();

  static async open(t: TestContext, clientPort: number): Promise<SlowBinaryLink> {
    const link = new SlowBinaryLink();
    const sockets: net.Socket[] = [];
    const server = net.createServer({ noDelay: true }, (near) => {
      const far = net.connect({ host: '127.0.0.1', port: clientPort, noDelay: true });
      for (const socket of [near, far]) sockets.push(socket.on('error', () => {}));
      link.#relay(near, far);
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    t.after(() => {
      for (const socket of sockets) socket.destroy();
      server.close();
    });
    const linkPort = (server.address() as net.AddressInfo).port;
    const connect = Reflect.get(NodeNetwork.prototype, 'connect');
    t.mock.method(NodeNetwork.prototype, 'connect', function (this: NodeNetwork, host: string, port: number) {
      return connect.call(this, host, port === clientPort ? linkPort : port);
    });
    return link;
  }

  #relay(near: net.Socket, far: net.Socket): void {
    let late: { readonly id: number; onAnswered?: () => void } | null = null;
    const isClosed = once(far, 'close').then(() => Promise.reject(new Error('the node has closed the connection')));
    isClosed.catch(() => near.destroy());
    near.on('close', () => late === null && far.destroy());
    onMessages(far, (message) => {
      if (late === null) send(near, message);
      else if (decodeResponse(message, 0, message.length).id === late.id) late.onAnswered?.();
    });
    onMessages(near, (message) => {
      if (late !== null) return;
      const request = decodeRequest(message, 0, message.length);
      if (!this.isSlow || !this.#isFirstAttempt(request)) return send(far, message);
      late = { id: request.id };
      near.destroy();
      this.delayed.push(() => {
        send(far, message);
        return Promise.race([new Promise<void>((resolve) => (late!.onAnswered = resolve)), isClosed]);
      });
    });
  }

  #isFirstAttempt(request: Request): boolean {
    if (!isWrite(request) || request.session?.repeated === true) return false;
    const text = JSON.stringify(request[request.body!]);
    return !this.#seen.has(text) && Boolean(this.#seen.add(text));
  }
}

/** Loses the HTTP requests of this process that may write. Returns the list of these requests, which grows. */
export function loseHttpWrites(t: TestContext): readonly string[] {
  const lost: string[] = [];
  const { request } = http;
  t.mock.method(http, 'request', (url: URL, options: http.RequestOptions) => {
    const sent = request(url, options);
    if (sent.method === 'GET') return sent;
    lost.push(`${sent.method} ${url.pathname}`);
    return sent.destroy();
  });
  return lost;
}
