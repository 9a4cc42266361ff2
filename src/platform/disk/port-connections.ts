import type { Socket } from 'node:net';

/** The connections of one port, which `DescriptorReserve` limits during a shortage. */
export class PortConnections {
  /** Oldest first. */
  readonly #open = new Set<Socket>();
  /** The connections that may not have sent anything yet. */
  readonly #unheard = new Set<Socket>();
  #maxSize = Infinity;

  get size(): number {
    return this.#open.size;
  }

  /** Whether `admit` would close a new connection. */
  get isRefusing(): boolean {
    return this.size >= this.#maxSize && [...this.#unheard].every(({ bytesRead }) => bytesRead > 0);
  }

  /** Lets the port grow by `count` connections. Until `liftLimit`, further calls can only lower the limit. */
  limitGrowth(count: number): void {
    this.#maxSize = Math.min(this.#maxSize, this.size + count);
  }

  liftLimit(): void {
    this.#maxSize = Infinity;
  }

  /** At the limit, the socket replaces the oldest connection that has sent nothing, or is closed. */
  admit(socket: Socket): boolean {
    if (this.size >= this.#maxSize && !this.#closeUnheard()) {
      socket.destroy();
      return false;
    }
    this.#open.add(socket);
    this.#unheard.add(socket);
    socket.once('close', () => this.#forget(socket));
    return true;
  }

  closeNewest(count: number): void {
    if (count > 0) for (const socket of [...this.#open].slice(-count)) this.#forget(socket.destroy());
  }

  #closeUnheard(): boolean {
    for (const socket of this.#unheard) {
      this.#unheard.delete(socket);
      if (socket.bytesRead > 0) continue;
      this.#forget(socket.destroy());
      return true;
    }
    return false;
  }

  #forget(socket: Socket): void {
    this.#open.delete(socket);
    this.#unheard.delete(socket);
  }
}
