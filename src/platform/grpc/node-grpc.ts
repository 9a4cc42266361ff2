// gRPC over `node:http2`. A `net` server accepts the connections, so that they get the TLS handshakes and the
// descriptor reserve of the other ports. It passes a connection to HTTP/2 once ALPN or the first bytes show that the
// client speaks HTTP/2, and otherwise to HTTP/1. Every request that is not gRPC becomes a JSON call.

import http2 from 'node:http2';
import net from 'node:net';
import { TLSSocket } from 'node:tls';
import type { Grpc, GrpcClient, GrpcListener, GrpcService } from '../../ports/grpc.ts';
import type { MemoryShare } from '../../ports/memory-budget.ts';
import type { DescriptorReserve } from '../disk/descriptor-reserve.ts';
import { portTaken } from '../http/port-taken.ts';
import { certified } from '../network/certificates.ts';
import { clientInput } from '../network/input-scheduler.ts';
import { secureServer, type NetworkTls } from '../network/secure-sockets.ts';
import { CallWindows, maxWideConnections, type WindowHost } from './call-windows.ts';
import { Http1Connection } from './http1-connection.ts';
import { Http2Call, type CallHost } from './http2-call.ts';
import { NodeJsonCall } from './json-call.ts';
import { DEFAULT_GRPC_LIMITS, type GrpcLimits } from './limits.ts';
import { limitCancellations, startPings, wasReset } from './session-guards.ts';
import { GO_PREFACE, repairFirstCall } from './url-authority.ts';

export interface NodeGrpcOptions {
  /** Default: connections are not encrypted. */
  readonly tls?: NetworkTls;
  /** Returns the authorities (PEM) whose certificates name a user by their Common Name. */
  readonly commonNameCa?: () => string | undefined;
  readonly descriptors?: DescriptorReserve;
  readonly limits?: Partial<GrpcLimits>;
}

const SOCKET_OPTIONS = { noDelay: true, keepAlive: true, keepAliveInitialDelay: 30_000 };
/** No quota counts a call that waits for its turn, so a connection starts its further calls at once. */
const MAX_HELD_CALLS = 8;
const BACKLOG = 1024;
/** After its last byte, the server waits this long for the client to close the connection. */
const LINGER_MS = 1000;
const PREFACE_START = 'PRI ';
/** The Go client sends its preface in two writes. Another client may wait for the server between these writes. */
const PREFACE_REST_MS = 500;
/** A web page cannot send this type to another site without a preflight request, which this server rejects. */
const GRPC_TYPE = /^application\/grpc(?:$|\+proto|;)/;
/**
 * Node.js counts unsent responses against this limit, and never subtracts those of a cancelled call. Any limit that can
 * be reached would therefore break an old connection. The memory budget limits the responses instead.
 */
const MAX_SESSION_MEMORY_MB = 2 ** 32 - 1;

/** An error costs only its stream or connection, whose `close` event follows. */
function ignore(): void {}

export class NodeGrpc implements Grpc {
  readonly scheme: Grpc['scheme'];
  readonly #options: NodeGrpcOptions;

  constructor(options: NodeGrpcOptions = {}) {
    this.scheme = options.tls === undefined ? 'http' : 'https';
    this.#options = options;
  }

  async listen(host: string, port: number, service: GrpcService): Promise<GrpcListener> {
    const listener = new NodeGrpcListener(this.#options, service);
    await listener.open(host, port);
    return listener;
  }
}

class NodeGrpcListener implements GrpcListener, CallHost, WindowHost {
  readonly service: GrpcService;
  readonly limits: GrpcLimits;
  readonly calls: Http2Call[] = [];
  readonly usedQuotas = { maxCalls: 0, maxPublicCalls: 0, maxRejectedCalls: 0 };
  readonly unread: MemoryShare;
  largeMessages = 0;
  wideWindowPermits: number;
  port = 0;
  readonly #options: NodeGrpcOptions;
  readonly #acceptor: net.Server;
  /** All sockets, including those that have no session yet. */
  readonly #sockets = new Set<net.Socket>();
  readonly #sessions = new Map<http2.Http2Session, GrpcClient>();
  readonly #http1Connections = new Map<Http1Connection, GrpcClient>();
  #sweeper: NodeJS.Timeout | undefined;
  #sweeps = 0;

  constructor(options: NodeGrpcOptions, service: GrpcService) {
    const { tls, descriptors, limits } = options;
    this.service = service;
    this.unread = service.memory.share('response');
    this.limits = { ...DEFAULT_GRPC_LIMITS, ...limits };
    this.wideWindowPermits = maxWideConnections(service.memory.maxBytes, this.limits);
    this.#options = options;
    const choose = (socket: net.Socket): void => this.#chooseProtocol(socket);
    const accept = tls === undefined ? choose : secureServer({ ...tls, protocols: ['h2', 'http/1.1'] }, choose);
    const admits = descriptors?.gate();
    this.#acceptor = net.createServer(SOCKET_OPTIONS, (socket) => {
      if (admits?.(socket) === false) return;
      clientInput.accepted();
      this.#sockets.add(socket);
      socket.once('close', () => this.#sockets.delete(socket));
      accept(socket);
    });
    this.#acceptor.maxConnections = this.limits.maxConnections;
  }

  open(host: string, port: number): Promise<void> {
    return new Promise((resolve, reject) => {
      // A later error concerns one connection that could not be accepted.
      this.#acceptor.on('error', (error) => reject(portTaken(host, port, error)));
      this.#acceptor.listen({ host, port, backlog: BACKLOG, exclusive: true }, () => {
        this.port = (this.#acceptor.address() as net.AddressInfo).port;
        this.#sweeper = setInterval(() => this.#sweep(), this.limits.sweepMs).unref();
        resolve();
      });
    });
  }

  #chooseProtocol(socket: net.Socket): void {
    socket.on('error', ignore);
    if (socket instanceof TLSSocket && socket.alpnProtocol === 'h2') return this.#serveHttp2(socket);
    let timer = setTimeout(() => socket.destroy(), this.limits.prefaceTimeoutMs);
    socket.once('close', () => clearTimeout(timer));
    let first = Buffer.alloc(0);
    const handOver = (bytes: Buffer): void => {
      socket.off('data', inspect).pause().unshift(bytes);
      this.#serveHttp2(socket);
    };
    const inspect = (chunk: Buffer): void => {
      first = Buffer.concat([first, chunk]);
      if (first.length < PREFACE_START.length) return void socket.once('data', inspect);
      clearTimeout(timer);
      if (first.toString('latin1', 0, PREFACE_START.length) !== PREFACE_START) return this.#serveHttp1(socket, first);
      if (first.equals(GO_PREFACE)) return repairFirstCall(socket, this.limits, handOver);
      if (first.length >= GO_PREFACE.length) return handOver(first);
      timer = setTimeout(handOver, PREFACE_REST_MS, first);
      socket.once('data', inspect);
    };
    socket.once('data', inspect);
  }

  #clientOf(socket: net.Socket): GrpcClient {
    const peer = `${socket.remoteAddress ?? 'unknown'}:${socket.remotePort ?? 0}`;
    return { peer, ...certified(socket, this.#options.commonNameCa?.()) };
  }

  #serveHttp1(socket: net.Socket, first: Buffer): void {
    if (!this.#acceptor.listening || socket.destroyed) return void socket.destroy();
    const client = this.#clientOf(socket);
    const receiverOf = this.service.connectedJson(client);
    const connection = new Http1Connection(socket, this.limits, (stream) => {
      const call = new NodeJsonCall(this, stream.on('error', ignore), stream.headers, null);
      call.start(receiverOf(call));
    });
    this.#http1Connections.set(connection, client);
    socket.once('close', () => this.#http1Connections.delete(connection));
    connection.start(first);
  }

  #serveHttp2(socket: net.Socket): void {
    if (!this.#acceptor.listening || socket.destroyed) return void socket.destroy();
    const client = this.#clientOf(socket);
    const receiverOf = this.service.connected(client);
    const jsonReceiverOf = this.service.connectedJson(client);
    const session = http2.performServerHandshake(socket, sessionOptions(this.limits));
    const pings = startPings(session, socket, this.limits.pingIntervalMs);
    const checkReset = (): void => {
      if (wasReset(socket)) socket.destroy();
    };
    const resetChecks =
      socket instanceof TLSSocket ? setInterval(checkReset, this.limits.resetCheckMs).unref() : undefined;
    const countCancellation = limitCancellations(session, this.limits);
    const windows = new CallWindows(this, session);
    this.#sessions.set(session, client);
    socket.once('close', () => {
      clearInterval(pings);
      clearInterval(resetChecks);
      windows.close();
      this.#sessions.delete(session);
    });
    socket.once('finish', () => setTimeout(() => socket.destroy(), LINGER_MS).unref());
    session.on('error', ignore).setLocalWindowSize(this.limits.connectionWindowBytes);
    const startCall = (stream: http2.ServerHttp2Stream, headers: http2.IncomingHttpHeaders): void => {
      if (stream.closed || stream.destroyed) return void stream.destroy();
      if (headers[':method'] === 'POST' && GRPC_TYPE.test(headers['content-type'] ?? '')) {
        const call = new Http2Call(this, stream, headers, windows);
        call.start(receiverOf(call));
      } else {
        const call = new NodeJsonCall(this, stream, headers, windows);
        call.start(jsonReceiverOf(call));
      }
    };
    let heldCalls = 0;
    session.on('stream', (stream: http2.ServerHttp2Stream, headers: http2.IncomingHttpHeaders) => {
      countCancellation(stream.on('error', ignore));
      if (stream.closed) return;
      if (heldCalls === MAX_HELD_CALLS || !clientInput.mustHold(0)) return startCall(stream, headers);
      heldCalls++;
      clientInput.hold(() => {
        heldCalls--;
        startCall(stream, headers);
      });
    });
  }

  #sweep(): void {
    const nowMs = performance.now();
    const servedMs = ++this.#sweeps * this.limits.sweepMs;
    for (const call of this.calls) call.sweep(nowMs, servedMs);
  }

  letGo(isChosen: (client: GrpcClient) => boolean): void {
    for (const [connection, client] of [...this.#sessions, ...this.#http1Connections])
      if (isChosen(client)) connection.close();
  }

  async drain(): Promise<void> {
    if (this.#acceptor.listening) this.#acceptor.close();
    const closing = [...this.#sessions.keys()].filter(({ destroyed }) => !destroyed);
    await Promise.all([
      ...closing.map((session) => new Promise((resolve) => session.once('close', resolve).close())),
      ...Array.from(this.#http1Connections.keys(), (connection) => connection.drain()),
    ]);
  }

  close(): void {
    if (this.#acceptor.listening) this.#acceptor.close();
    clearInterval(this.#sweeper);
    for (const session of this.#sessions.keys()) session.destroy();
    for (const socket of this.#sockets) socket.destroy();
  }
}

function sessionOptions(limits: GrpcLimits): http2.ServerOptions {
  const resets = { streamResetBurst: limits.resetBurst, streamResetRate: limits.resetsPerSecond };
  return {
    ...resets,
    maxSessionMemory: MAX_SESSION_MEMORY_MB,
    maxHeaderListPairs: limits.maxHeaders,
    settings: {
      maxConcurrentStreams: limits.maxCallsOfConnection,
      maxHeaderListSize: limits.maxHeaderBytes,
      initialWindowSize: limits.callWindowBytes,
    },
  };
}
