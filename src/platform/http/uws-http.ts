import type { Http, HttpListener, HttpRoute } from '../../ports/http.ts';
import type { HttpOptions } from './http-options.ts';
import { portTaken } from './port-taken.ts';
import { withContinue } from './uws-continue.ts';
import type { App, ListenSocket, UwsModule } from './uws-library.ts';

/** HTTP over uWebSockets.js. The handlers get the library's own objects. */
export class UwsHttp implements Http {
  /**
   * The library has one timeout for idle connections and for slow heads, so it cannot keep idle connections for longer.
   * It closes them after 8 to 12 seconds.
   */
  readonly keepAliveHeader = '\r\nKeep-Alive: timeout=5';
  readonly queuesPipelinedRequests = false;
  readonly #uws: UwsModule;
  readonly #options: HttpOptions;

  constructor(uws: UwsModule, options: HttpOptions = {}) {
    this.#uws = uws;
    this.#options = options;
  }

  async listen(host: string, port: number, routes: readonly HttpRoute[]): Promise<HttpListener> {
    return new UwsListener(this.#uws, this.#options, host, port, routes);
  }
}

class UwsListener implements HttpListener {
  readonly port: number;
  readonly #uws: UwsModule;
  readonly #options: HttpOptions;
  readonly #host: string;
  readonly #routes: readonly HttpRoute[];
  /** The last app accepts the new connections. */
  readonly #apps: App[] = [];
  readonly #stopWatching: (() => void) | undefined;
  #socket: ListenSocket | null = null;
  #isPaused = false;
  #isStopped = false;

  /** Throws `configuration` when the port is taken. */
  constructor(uws: UwsModule, options: HttpOptions, host: string, port: number, routes: readonly HttpRoute[]) {
    this.#uws = uws;
    this.#options = options;
    this.#host = host;
    this.#routes = routes;
    this.#addApp();
    this.#open(port);
    if (this.#socket === null) throw portTaken(host, port);
    this.port = uws.us_socket_local_port(this.#socket);
    // A port can be opened again while it has connections only if it was opened by its number.
    if (port === 0) this.#reopen();
    this.#stopWatching = options.descriptors?.watch({
      pause: (isPaused) => this.#pause(isPaused),
      closeConnections: () => this.#closeConnections(),
    });
  }

  /**
   * The library reads the certificate only when an app is made. So a second app takes the new connections, and the
   * first one keeps those that it has. A client that connects at that moment may have to try again.
   */
  async renew(): Promise<void> {
    if (this.#isStopped) return;
    this.#addApp();
    if (!this.#isPaused) this.#reopen();
  }

  stopListening(): void {
    this.#isStopped = true;
    this.#stopWatching?.();
    this.#closeSocket();
  }

  flushed(): Promise<void> {
    return Promise.resolve();
  }

  close(): void {
    this.stopListening();
    this.#closeConnections();
  }

  /** The port must be closed first. An app can listen again afterwards. */
  #closeConnections(): void {
    for (const app of this.#apps) app.close();
  }

  #addApp(): void {
    const files = this.#options.certificate?.files;
    const app =
      files === undefined
        ? this.#uws.App()
        : this.#uws.SSLApp({ cert_file_name: files.certFile, key_file_name: files.keyFile });
    for (const { method, pattern, handler } of this.#routes) {
      const isRead = method === 'get' || method === 'head';
      app[method === 'delete' ? 'del' : method](pattern, isRead ? handler : withContinue(handler));
    }
    this.#apps.push(app);
  }

  /**
   * The library accepts whatever comes, so the port is closed instead. If opening it fails, the
   * next call tries again.
   */
  #pause(isPaused: boolean): void {
    this.#isPaused = isPaused;
    if (isPaused) this.#closeSocket();
    else if (this.#socket === null) this.#open(this.port);
  }

  #reopen(): void {
    this.#closeSocket();
    this.#open(this.port);
    if (this.#socket === null) throw portTaken(this.#host, this.port);
  }

  /**
   * Opens the port for this process alone. Otherwise a second node could open the same port without
   * an error, and both would share its connections.
   */
  #open(port: number): void {
    this.#apps.at(-1)!.listen(this.#host, port, this.#uws.LIBUS_LISTEN_EXCLUSIVE_PORT, (socket) => {
      this.#socket = socket === false ? null : socket;
    });
  }

  #closeSocket(): void {
    if (this.#socket !== null) this.#uws.us_listen_socket_close(this.#socket);
    this.#socket = null;
  }
}
