import net from 'node:net';

const EVENT = Buffer.from('event: put\n');
/** Connections that are made at the same time. */
const AT_ONCE = 200;
const OPEN_LIMIT_MS = 60_000;

/** Clients that watch over HTTP, a connection each, and only count what comes. */
export class Watchers {
  /** Puts that were told, to all of them together. */
  events = 0;
  /** Called for each chunk that comes. */
  onData: (chunk: Buffer) => void = () => undefined;
  readonly #sockets: net.Socket[] = [];

  /** `queryOf`: what each of them watches, for example `prefix=user:`. */
  static async open(url: string, count: number, queryOf: (i: number) => string): Promise<Watchers> {
    const watchers = new Watchers();
    const { hostname, port, host } = new URL(url);
    for (let i = 0; i < count; i += AT_ONCE) {
      const some = Array.from({ length: Math.min(AT_ONCE, count - i) }, (_, each) => {
        const request = `GET /api/v1/watch?${queryOf(i + each)} HTTP/1.1\r\nHost: ${host}\r\n\r\n`;
        return watchers.#connect(hostname, Number(port), request);
      });
      await Promise.all(some);
    }
    return watchers;
  }

  close(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  /** Resolves when the node has sent the first progress. */
  #connect(host: string, port: number, request: string): Promise<void> {
    return new Promise((resolve, reject) => {
      const socket = net.connect({ host, port, noDelay: true }, () => socket.write(request));
      this.#sockets.push(socket);
      const timer = setTimeout(() => reject(new Error('expected a watch to begin, found silence')), OPEN_LIMIT_MS);
      socket.on('error', reject);
      socket.on('data', (chunk: Buffer) => {
        clearTimeout(timer);
        resolve();
        for (let at = chunk.indexOf(EVENT); at >= 0; at = chunk.indexOf(EVENT, at + 1)) this.events++;
        this.onData(chunk);
      });
    });
  }
}
