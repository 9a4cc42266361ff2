// Clients that keep no response and never retry, so that a crowd of them is cheap and each outcome is visible.

import { once } from 'node:events';
import http from 'node:http';
import http2 from 'node:http2';
import net from 'node:net';
import tls from 'node:tls';
import {
  decodeResponse,
  encodeRequestFrame,
  PROTOCOL_MAGIC,
  type RequestFields,
  type Response,
} from '../../src/encoding/codec/client-protocol.ts';
import { FrameSplitter } from '../../src/encoding/codec/frame.ts';

export type Ports = Readonly<Record<'http' | 'management' | 'client' | 'peer' | 'etcd', number>>;

export function portsFrom(first: number): Ports {
  return { http: first, management: first + 1, client: first + 2, peer: first + 3, etcd: first + 4 };
}

export class Clients {
  readonly ports: Ports;
  readonly #ca: Buffer | null;
  readonly #sockets: net.Socket[] = [];

  /** `ca` is null without TLS. */
  constructor(ports: Ports, ca: Buffer | null) {
    this.ports = ports;
    this.#ca = ca;
  }

  connect(port: keyof Ports, protocols: string[] = []): net.Socket {
    const address = { host: '127.0.0.1', port: this.ports[port] };
    const socket =
      this.#ca === null ? net.connect(address) : tls.connect({ ...address, ca: this.#ca, ALPNProtocols: protocols });
    this.#sockets.push(socket.on('error', () => undefined));
    return socket;
  }

  /** Resolves with the head of a successful response. */
  async open(
    path: string,
    body?: Buffer,
    method = body ? 'POST' : 'GET',
    port: keyof Ports = 'http',
  ): Promise<http.IncomingMessage> {
    const headers = { 'content-type': 'application/json', connection: 'keep-alive' };
    const request = http.request({ path, method, headers, createConnection: () => this.connect(port) });
    const [response] = (await once(request.on('error', () => undefined).end(body), 'response')) as [
      http.IncomingMessage,
    ];
    if (response.statusCode !== 200) throw new Error(`status ${response.statusCode}`);
    return response.on('error', () => undefined);
  }

  async fetch(...request: Parameters<Clients['open']>): Promise<void> {
    const response = await this.open(...request);
    const { socket } = response;
    await once(response.resume(), 'end');
    socket.destroy();
  }

  /** Opens a connection of the binary protocol, and sends the frames. */
  send(frames: readonly Uint8Array[]): net.Socket {
    const socket = this.connect('client');
    socket.write(encodeRequestFrame({ id: 1, hello: { magic: PROTOCOL_MAGIC, versionMajor: 1 } }));
    for (const frame of frames) socket.write(frame);
    return socket;
  }

  /** Has one result for each frame. */
  pipeline(frames: readonly Uint8Array[]): Promise<void>[] {
    const pending: ((failure?: string | null) => void)[] = [];
    const results = frames.map(
      () =>
        new Promise<void>((resolve, reject) =>
          pending.push((failure) => (failure ? reject(new Error(failure)) : resolve())),
        ),
    );
    const socket = this.send(frames).on('close', () => pending.forEach((settle) => settle('closed')));
    onResponses(socket, ({ body, rangePage, error }) => {
      if (body !== 'hello' && (!rangePage || rangePage.done)) pending.shift()?.(error?.code);
    });
    return results;
  }

  grpcSession(): http2.ClientHttp2Session {
    const url = `${this.#ca === null ? 'http' : 'https'}://127.0.0.1`;
    return http2.connect(url, { createConnection: () => this.connect('etcd', ['h2']) }).on('error', () => undefined);
  }

  disconnectAll(): void {
    for (const socket of this.#sockets.splice(0)) socket.destroy();
  }
}

export function framesOf(count: number, requestOf: (index: number) => RequestFields): Uint8Array[] {
  return Array.from({ length: count }, (_, index) => encodeRequestFrame({ id: index + 2, ...requestOf(index) }));
}

function onResponses(socket: net.Socket, use: (response: Response) => void): void {
  const splitter = new FrameSplitter(Infinity);
  socket.on('data', (chunk: Buffer) => {
    splitter.push(chunk);
    while (splitter.next()) use(decodeResponse(splitter.bytes, splitter.start, splitter.end));
  });
}

export function grpcFrame(message: Uint8Array): Buffer {
  const frame = Buffer.concat([Buffer.alloc(5), message]);
  frame.writeUInt32BE(message.length, 1);
  return frame;
}

export function grpcStream(session: http2.ClientHttp2Session, path: string): http2.ClientHttp2Stream {
  const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc', te: 'trailers' };
  return session.request(headers).on('error', () => undefined);
}

export async function grpcCall(session: http2.ClientHttp2Session, path: string, frame: Buffer): Promise<void> {
  const stream = grpcStream(session, path).end(frame);
  let status: unknown;
  const readStatus = (headers: http2.IncomingHttpHeaders): unknown => (status = headers['grpc-status']);
  await once(stream.on('response', readStatus).on('trailers', readStatus).resume(), 'close');
  if (status !== '0') throw new Error(`gRPC status ${String(status)}`);
}
