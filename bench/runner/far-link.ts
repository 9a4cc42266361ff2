import { once } from 'node:events';
import net from 'node:net';

/** A TCP proxy to a port of this machine that plays a long line: it delays all bytes, and can be cut. */
export class FarLink {
  /** New connections go to this port. */
  targetPort: number;
  /** When the first connection after the last cut came, by `performance.now()`. NaN until then. */
  reconnectedMs = Number.NaN;
  readonly #oneWayMs: number;
  readonly #sockets = new Set<net.Socket>();
  readonly #server = net.createServer({ noDelay: true }, (socket) => this.#accept(socket));
  #isCut = false;

  private constructor(targetPort: number, roundTripMs: number) {
    this.targetPort = targetPort;
    this.#oneWayMs = roundTripMs / 2;
  }

  static async open(targetPort: number, roundTripMs = 0): Promise<FarLink> {
    const link = new FarLink(targetPort, roundTripMs);
    await once(link.#server.listen(0, '127.0.0.1').unref(), 'listening');
    return link;
  }

  get address(): string {
    return `127.0.0.1:${(this.#server.address() as net.AddressInfo).port}`;
  }

  /** Ends all connections, and each new one until `heal`. */
  cut(): void {
    this.#isCut = true;
    this.reconnectedMs = Number.NaN;
    for (const socket of this.#sockets) socket.destroy();
  }

  heal(): void {
    this.#isCut = false;
  }

  close(): void {
    this.cut();
    this.#server.close();
  }

  #accept(near: net.Socket): void {
    if (this.#isCut) {
      near.destroy();
      return;
    }
    if (Number.isNaN(this.reconnectedMs)) this.reconnectedMs = performance.now();
    const far = net.connect({ host: '127.0.0.1', port: this.targetPort, noDelay: true });
    this.#relay(near, far);
    this.#relay(far, near);
  }

  #relay(from: net.Socket, to: net.Socket): void {
    // Timers of equal length fire in the order in which they were set.
    const later = (act: () => unknown): void => void (this.#oneWayMs === 0 ? act() : setTimeout(act, this.#oneWayMs));
    this.#sockets.add(from);
    from.on('error', () => undefined);
    from.on('data', (chunk) => later(() => to.write(chunk)));
    from.on('close', () => {
      this.#sockets.delete(from);
      later(() => to.end());
    });
  }
}
