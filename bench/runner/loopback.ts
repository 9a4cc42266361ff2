import assert from 'node:assert/strict';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type Server } from 'node:net';

/** Ports that systems don't give to outgoing connections: Linux begins at 32768, macOS at 49152. */
const FIRST_PORT = 10_000;
const BLOCKS = 220;
/** The playground claims its blocks in the same way (addresses.ts), so both must use multiples of this size. */
const BLOCK_SIZE = 100;

/**
 * An address of this machine with ports that no other test or benchmark uses at the same time.
 * It is for servers whose ports must be known before they listen. All others listen on port 0.
 *
 * Linux routes all of 127.0.0.0/8 to the machine itself, so each claim gets an address of its own.
 * macOS has only 127.0.0.1. There a claim gets a block of its ports.
 */
export class Loopback {
  readonly host: string;
  #next: number;
  readonly #end: number;

  private constructor(host: string, first: number) {
    this.host = host;
    this.#next = first + 1;
    this.#end = first + BLOCK_SIZE;
  }

  /** The first port stays open until this process ends, so nobody else can claim the same block. */
  static async claim(host?: string): Promise<Loopback> {
    for (;;) {
      const address = host ?? (process.platform === 'linux' ? randomAddress() : '127.0.0.1');
      const first = FIRST_PORT + randomInt(BLOCKS) * BLOCK_SIZE;
      const holder = await listen(address, first);
      if (holder === null) continue;
      holder.unref();
      return new Loopback(address, first);
    }
  }

  /** The first of `count` ports in a row on which nobody listens. Every call returns other ones. */
  async port(count = 1): Promise<number> {
    for (;;) {
      const first = this.#next;
      this.#next += count;
      assert.ok(this.#next <= this.#end, `expected at most ${BLOCK_SIZE - 1} ports of ${this.host} to be used`);
      const ports = Array.from({ length: count }, (_, i) => first + i);
      // Somebody may listen on all addresses of the machine.
      const free = await Promise.all(ports.map((port) => isFree(this.host, port)));
      if (!free.includes(false)) return first;
    }
  }
}

/** The first of `count` ports of 127.0.0.1, for servers that are only looked for there. */
export async function localPort(count = 1): Promise<number> {
  return (await Loopback.claim('127.0.0.1')).port(count);
}

/** Without 127.0.x.y: all programs use 127.0.0.1, and Debian names the machine 127.0.1.1. */
function randomAddress(): string {
  return `127.${randomInt(1, 255)}.${randomInt(256)}.${randomInt(1, 255)}`;
}

async function isFree(host: string, port: number): Promise<boolean> {
  const server = await listen(host, port);
  if (server === null) return false;
  await new Promise((resolve) => server.close(resolve));
  return true;
}

/** null when the port is taken. */
async function listen(host: string, port: number): Promise<Server | null> {
  const server = createServer();
  try {
    await once(server.listen({ host, port, exclusive: true }), 'listening');
    return server;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EADDRINUSE') return null;
    throw error;
  }
}
