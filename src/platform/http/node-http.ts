import net from 'node:net';
import type { Http, HttpListener, HttpRoute } from '../../ports/http.ts';
import type { ConnectionGate } from '../disk/descriptor-reserve.ts';
import { clientInput, type InputScheduler } from '../network/input-scheduler.ts';
import { probeHandles, withReader } from '../network/plain-sockets.ts';
import { secureServer } from '../network/secure-sockets.ts';
import type { HttpOptions } from './http-options.ts';
import { NodeHttpConnection } from './node-http-connection.ts';
import { portTaken } from './port-taken.ts';
import { HttpRouter } from './router.ts';

const SWEEP_MS = 1000;
const BACKLOG = 1024;
/** Each read is parsed or copied before the next read begins, so all sockets without TLS share this buffer. */
const READ_BUFFER = Buffer.allocUnsafeSlow(64 << 10);

/**
 * The built-in server: HTTP/1.1 on `node:net`, and HTTPS with the handshakes of the other ports. It runs wherever
 * Node.js does. It does not use `node:http`, whose streams and objects cost several times the rest of a GET.
 */
export class NodeHttp implements Http {
  readonly keepAliveHeader = '';
  readonly queuesPipelinedRequests = true;
  readonly #options: HttpOptions;

  constructor(options: HttpOptions = {}) {
    this.#options = options;
  }

  async listen(host: string, port: number, routes: readonly HttpRoute[]): Promise<HttpListener> {
    if (!this.#options.certificate) await probeHandles();
    const listener = new NodeHttpListener(this.#options, new HttpRouter(routes));
    await listener.open(host, port);
    return listener;
  }
}

class NodeHttpListener implements HttpListener {
  port = 0;
  readonly #acceptor: net.Server;
  /** All sockets, including those in their TLS handshake. */
  readonly #sockets = new Set<net.Socket>();
  readonly #connections = new Set<NodeHttpConnection>();
  readonly #input: InputScheduler | null;
  readonly #router: HttpRouter;
  readonly #admits: ConnectionGate | undefined;
  #sweeper: NodeJS.Timeout | undefined;

  constructor({ certificate = null, descriptors, isUrgent = false }: HttpOptions, router: HttpRouter) {
    this.#input = isUrgent ? null : clientInput;
    this.#router = router;
    this.#admits = descriptors?.gate();
    if (certificate === null) {
      this.#acceptor = net.createServer({ noDelay: true, pauseOnConnect: true }, (socket) => this.#acceptPlain(socket));
      return;
    }
    const tls = { credentials: () => certificate.credentials, isMutual: false };
    const secure = secureServer(tls, (socket) => void this.#serve(socket));
    this.#acceptor = net.createServer({ noDelay: true }, (socket) => {
      if (this.#admit(socket)) secure(socket);
    });
  }

  open(host: string, port: number): Promise<void> {
    return new Promise((resolve, reject) => {
      // A later error is about one connection that could not be accepted. The port goes on.
      this.#acceptor.on('error', (error) => reject(portTaken(host, port, error)));
      this.#acceptor.listen({ host, port, backlog: BACKLOG, exclusive: true }, () => {
        this.port = (this.#acceptor.address() as net.AddressInfo).port;
        this.#sweeper = setInterval(() => this.#sweep(), SWEEP_MS).unref();
        resolve();
      });
    });
  }

  /** Each handshake asks for the certificate. */
  renew(): Promise<void> {
    return Promise.resolve();
  }

  stopListening(): void {
    if (this.#acceptor.listening) this.#acceptor.close();
  }

  closeIdle(idleMs: number): void {
    for (const connection of this.#connections) connection.closeIfIdle(idleMs);
  }

  async flushed(): Promise<void> {
    await Promise.all([...this.#connections].map((connection) => connection.flushed()));
  }

  close(): void {
    this.stopListening();
    clearInterval(this.#sweeper);
    for (const connection of this.#connections) connection.destroy();
    for (const socket of this.#sockets) socket.destroy();
  }

  #acceptPlain(accepted: net.Socket): void {
    const callback = (length: number): boolean => {
      connection.receive(READ_BUFFER, length);
      return true;
    };
    const socket = withReader(accepted, { buffer: READ_BUFFER, callback });
    if (!this.#admit(socket)) return;
    const connection = this.#serve(socket);
  }

  /** Returns false if the socket was closed for lack of descriptors. */
  #admit(socket: net.Socket): boolean {
    if (this.#admits?.(socket) === false) return false;
    clientInput.accepted();
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
    return true;
  }

  #serve(socket: net.Socket): NodeHttpConnection {
    const connection = new NodeHttpConnection(socket, this.#router, this.#input);
    this.#connections.add(connection);
    socket.once('close', () => this.#connections.delete(connection));
    return connection;
  }

  #sweep(): void {
    for (const connection of this.#connections) connection.passTime(SWEEP_MS);
  }
}
