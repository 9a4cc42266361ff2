// The binary protocol and Raft reach sockets only through the network port. This is the real
// network: TCP, with TLS or mutual TLS (mTLS). A system call costs more than a small response, so
// all writes of a connection in one callback are copied into a pooled buffer, and leave together.

import net from 'node:net';
import { certified } from './certificates.ts';
import type { DescriptorReserve, PortUsers } from '../disk/descriptor-reserve.ts';
import { clientInput } from './input-scheduler.ts';
import { continueOutput } from './output-budget.ts';
import { SocketReader, descriptorOf, NO_DESCRIPTOR, probeHandles, withReader, writeAtOnce } from './plain-sockets.ts';
import { tlsReasonOf, secureClient, secureServer, type NetworkTls } from './secure-sockets.ts';
import { NetworkError, type Connection, type Listener, type Network } from '../../ports/network.ts';
import { errorMessage } from '../../base/error-message.ts';
import { Fifo } from '../../base/fifo.ts';
import { PooledBuffer } from '../../base/pooled-buffer.ts';
import { clearTimeout, nextTick, setImmediate, setTimeout } from '../real-timers.ts';

export interface NodeNetworkOptions {
  /** How long `connect` waits for the other end. Default: 5,000. */
  readonly connectTimeoutMs?: number;
  /** True: a pending `connect` does not keep the process alive. */
  readonly connectsInBackground?: boolean;
  /**
   * True: if a callback writes to several connections, the bytes leave at the end of the loop turn. The responses of
   * one node make a client send requests to all nodes, so the number of packets would grow with the square of the nodes.
   */
  readonly batchesByTurn?: boolean;
  /** Default: every connection is accepted. */
  readonly descriptors?: DescriptorReserve;
  /** Who connects. Default: clients, whose connections are closed if descriptors run out. */
  readonly users?: PortUsers;
  /** Samples the send queues of accepted connections. The client must not import that code, which starts a thread. */
  readonly sendQueueBytes?: (socket: net.Socket) => number | null;
  /** Default: connections are not encrypted. */
  readonly tls?: NetworkTls;
}

/** Collecting more bytes than this saves nothing, and the buffer would have to grow. */
const MAX_COLLECTED_BYTES = 1 << 20;
const SOCKET_OPTIONS = { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: 30_000 };
/** How many connections may wait to be accepted. The system may allow fewer. */
const BACKLOG = 1024;

const RESOLVED = Promise.resolve();

function ignore(): void {}

function networkError(error: Error): NetworkError {
  return new NetworkError((error as NodeJS.ErrnoException).code ?? 'UNKNOWN', errorMessage(error), error);
}

/** The certificate of the other end is not to be trusted. */
function isAboutCertificate(error: Error): boolean {
  return /CERT|VERIFY/.test((error as NodeJS.ErrnoException).code ?? '');
}

/** The handshake failed. With `isOptional`, another end without TLS is expected, and no failure. */
function isAboutTls(error: Error, tls: NetworkTls | null): boolean {
  const isStrange = (error as NodeJS.ErrnoException).code?.startsWith('ERR_SSL') === true;
  return isAboutCertificate(error) || (isStrange && tls?.isOptional !== true);
}

/** TCP over `node:net`, without Nagle's delay. */
export class NodeNetwork implements Network {
  readonly #options: NodeNetworkOptions;
  readonly #writes: WriteCollector;

  constructor(options: NodeNetworkOptions = {}) {
    this.#options = options;
    this.#writes = new WriteCollector(options.batchesByTurn ?? false);
  }

  async listen(host: string, port: number, onConnection: (connection: Connection) => void): Promise<Listener> {
    const { tls } = this.#options;
    if (tls === undefined) await probeHandles();
    const accept = (socket: net.Socket, reader?: SocketReader): void =>
      onConnection(new NodeConnection(socket, this.#writes, reader, this.#options.sendQueueBytes));
    const admits = this.#options.descriptors?.gate(this.#options.users);
    const secure = tls === undefined ? null : secureServer(tls, accept);
    const begin = (accepted: net.Socket): void => {
      const reader = new SocketReader();
      const socket = secure === null ? withReader(accepted, reader) : accepted;
      if (admits?.(socket) === false) return;
      clientInput.accepted();
      if (secure === null) accept(socket, reader);
      else secure(socket);
    };
    const server = net.createServer({ ...SOCKET_OPTIONS, pauseOnConnect: secure === null }, begin);
    return new Promise((resolve, reject) => {
      const refuse = (error: Error): void => reject(networkError(error));
      server.once('error', refuse);
      server.listen({ host, port, backlog: BACKLOG }, () => {
        server.off('error', refuse);
        // A later error is about one connection that could not be accepted. The listener goes on.
        server.on('error', ignore);
        resolve(listenerOf(server));
      });
    });
  }

  async connect(host: string, port: number, onAccepted?: () => void): Promise<Connection> {
    const { tls } = this.#options;
    if (tls === undefined) return this.#connect(host, port, null);
    try {
      return await this.#connect(host, port, tls, onAccepted);
    } catch (error) {
      // The other end may not speak TLS yet.
      const isRefused = (error as NetworkError).code === 'ECONNREFUSED';
      if (tls.isOptional !== true || isRefused || isAboutCertificate(error as Error)) throw error;
      return this.#connect(host, port, null);
    }
  }

  #connect(host: string, port: number, tls: NetworkTls | null, onAccepted?: () => void): Promise<Connection> {
    const { connectTimeoutMs = 5000, connectsInBackground = false } = this.#options;
    return new Promise((resolve, reject) => {
      const reader = new SocketReader();
      const plain = net.connect({ ...SOCKET_OPTIONS, host, port, ...(tls === null && { onread: reader }) });
      let socket = tls === null ? plain.pause() : plain;
      const timeout = setTimeout(() => {
        const waited = `no connection to ${host}:${port} within ${connectTimeoutMs} ms`;
        reject(new NetworkError('ETIMEDOUT', waited));
        socket.destroy();
      }, connectTimeoutMs);
      if (connectsInBackground) {
        timeout.unref();
        plain.unref();
      }
      const refuse = (error: Error): void => {
        clearTimeout(timeout);
        if (isAboutTls(error, tls)) tls?.onRefused?.(`${host}:${port}`, tlsReasonOf(error));
        reject(networkError(error));
      };
      const established = (): void => {
        clearTimeout(timeout);
        socket.off('error', refuse);
        plain.ref();
        resolve(new NodeConnection(socket, this.#writes, reader));
      };
      plain.once('error', refuse);
      // TLS must wait for the TCP connection. Node.js replaces the socket's handle when it tries the next address of a
      // name, and a TLS socket that wraps the former handle crashes the process.
      plain.once('connect', () => {
        if (tls === null) return established();
        onAccepted?.();
        try {
          socket = secureClient(tls, plain, host).once('error', refuse).once('secureConnect', established);
          plain.off('error', refuse);
        } catch (error) {
          plain.destroy(error as Error);
        }
      });
    });
  }
}

function listenerOf(server: net.Server): Listener {
  const { address: host, port } = server.address() as net.AddressInfo;
  const close = (): Promise<void> => {
    // `close` stops listening at once. Its callback is not awaited: it comes only when all open
    // connections have closed too.
    server.close();
    return Promise.resolve();
  };
  return { host, port, close };
}

/**
 * Collects the connections that were written to. It flushes them after the running callback and all
 * promises that it settled. So the answers to one chunk of pipelined requests, or to one group
 * commit, leave in one system call for each connection, without waiting for the next loop turn.
 */
class WriteCollector {
  #waiting: NodeConnection[] = [];
  #flushing: NodeConnection[] = [];
  readonly #batchesByTurn: boolean;

  constructor(batchesByTurn: boolean) {
    this.#batchesByTurn = batchesByTurn;
  }

  add(connection: NodeConnection): void {
    // `nextTick` in a microtask runs after the last microtask. `queueMicrotask` would make an
    // AsyncResource.
    if (this.#waiting.push(connection) === 1) void RESOLVED.then(this.#afterMicrotasks);
  }

  readonly #afterMicrotasks = (): void => nextTick(this.#afterCallback);

  readonly #afterCallback = (): void => {
    if (this.#batchesByTurn && this.#waiting.length > 1) setImmediate(this.#flush);
    else this.#flush();
  };

  readonly #flush = (): void => {
    const connections = this.#waiting;
    this.#waiting = this.#flushing;
    this.#flushing = connections;
    for (const connection of connections) if (connection.flush()) connection.onDrain();
    while (connections.pop() !== undefined);
  };
}

class NodeConnection implements Connection {
  readonly peer: string;
  readonly certifiedNodes?: readonly string[];
  readonly certifiedUser?: string;
  readonly certifiedUntilMs?: number;
  readonly certificateProblem?: string;
  onData: (chunk: Uint8Array) => void = ignore;
  onDrain: () => void = ignore;
  onEnd: () => void = ignore;
  onClose: (error: Error | undefined) => void = ignore;
  readonly #socket: net.Socket;
  readonly #descriptor: number;
  readonly #writes: WriteCollector;
  readonly #sendQueueBytes: NodeNetworkOptions['sendQueueBytes'];
  #collected = new PooledBuffer();
  /** The buffers that the socket may still read, in the order of their writes. */
  readonly #sending = new Fifo<PooledBuffer>();
  #isEnding = false;
  #isPaused = false;
  #isReading = false;
  #error: NetworkError | undefined;

  /** A socket that does not use the `reader` emits 'data'. */
  constructor(
    socket: net.Socket,
    writes: WriteCollector,
    reader?: SocketReader,
    sendQueueBytes?: NodeNetworkOptions['sendQueueBytes'],
  ) {
    this.#socket = socket;
    this.#sendQueueBytes = sendQueueBytes;
    this.#descriptor = descriptorOf(socket);
    this.#writes = writes;
    this.peer = `${socket.remoteAddress ?? 'unknown'}:${socket.remotePort ?? 0}`;
    Object.assign(this, certified(socket));
    socket.on('error', (error) => {
      this.#error = networkError(error);
    });
    socket.on('close', () => this.onClose(this.#error));
    // Reading starts in the next turn, when the owner has set its callbacks.
    setImmediate(() => this.#startReading(reader));
  }

  get isEncrypted(): boolean {
    return 'encrypted' in this.#socket;
  }

  get bufferedBytes(): number {
    return this.#collected.at + this.#socket.writableLength;
  }

  /** Drops bytes that are written after `end`, `destroy` or the close. */
  write(bytes: Uint8Array, isComplete = false, owner?: PooledBuffer): void {
    if (bytes.length === 0 || this.#isEnding || this.#socket.destroyed) return;
    if (this.#collected.at > 0) {
      if (this.#collected.at + bytes.length > MAX_COLLECTED_BYTES) this.flush();
      return this.#collect(bytes, owner);
    }
    if (!isComplete) {
      this.#writes.add(this);
      return this.#collect(bytes, owner);
    }
    const takenBytes = this.#writeAtOnce(bytes, bytes.length);
    if (takenBytes === bytes.length) return owner?.release();
    this.#collect(bytes, owner);
    this.#writeToStream(takenBytes);
  }

  #collect(bytes: Uint8Array, owner: PooledBuffer | undefined): void {
    if (owner !== undefined && this.#collected.at === 0) {
      this.#collected = owner;
      return;
    }
    this.#collected.append(bytes);
    owner?.release();
  }

  sendQueueBytes(): number | null {
    return this.#sendQueueBytes === undefined ? 0 : this.#sendQueueBytes(this.#socket);
  }

  tryHold(bytes: number, proceed: () => void): boolean {
    if (!clientInput.mustHold(bytes)) return false;
    clientInput.hold(proceed);
    return true;
  }

  pause(): void {
    this.#isPaused = true;
    if (this.#isReading) this.#socket.pause();
  }

  resume(): void {
    this.#isPaused = false;
    // A socket that is resumed without a listener loses its bytes.
    if (this.#isReading) this.#socket.resume();
  }

  end(): void {
    if (this.#isEnding || this.#socket.destroyed) return;
    this.#isEnding = true;
    this.flush();
    this.#socket.end();
  }

  destroy(): void {
    this.#isEnding = true;
    this.#collected.release();
    this.#socket.destroy();
  }

  /** Hands the collected bytes to the socket. True if the system has taken them at once. Otherwise `onDrain` follows. */
  flush(): boolean {
    const collected = this.#collected;
    if (this.#socket.destroyed) collected.release();
    if (collected.at === 0) return false;
    const takenBytes = this.#writeAtOnce(collected.bytes, collected.at);
    const isTaken = takenBytes === collected.at;
    if (isTaken) collected.release();
    else this.#writeToStream(takenBytes);
    return isTaken;
  }

  /** Returns how many of the bytes before `end` the system has taken. They must not overtake bytes in the stream. */
  #writeAtOnce(bytes: Uint8Array, end: number): number {
    const isDirect = this.#descriptor !== NO_DESCRIPTOR && this.#socket.writableLength === 0;
    return isDirect ? writeAtOnce(this.#descriptor, bytes, 0, end) : 0;
  }

  #writeToStream(start: number): void {
    const buffer = this.#collected.detach();
    this.#sending.push(buffer);
    this.#socket.write(buffer.view(start), this.#onTaken);
  }

  #startReading(reader: SocketReader | undefined): void {
    const socket = this.#socket;
    this.#isReading = true;
    // After `destroy` the owner hears only of the close.
    socket.on('end', () => {
      if (!socket.destroyed) this.onEnd();
    });
    const receive = (chunk: Uint8Array): void => {
      if (!socket.destroyed) this.onData(chunk);
    };
    if (reader !== undefined) reader.onChunk = receive;
    socket.on('data', receive);
    // Otherwise the first `resume` does this a tick later, which undoes a `pause` in between.
    socket.read(0);
    // Whoever looked at the first bytes may have left it paused.
    if (this.#isPaused) socket.pause();
    else socket.resume();
  }

  readonly #onTaken = (error?: Error | null): void => {
    // After a failure, callbacks may come out of order. The buffers are then left to the garbage collector.
    if (error || this.#socket.destroyed) return;
    this.#sending.shift()!.release();
    if (this.bufferedBytes > 0) return;
    this.onDrain();
    // A TLS socket completes a write in the same turn only if that write begins within this callback.
    if (this.#collected.at > 0 && this.isEncrypted) continueOutput(() => void this.flush());
  };
}
