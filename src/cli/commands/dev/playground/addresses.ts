// The nodes of a cluster must know each other's ports, so the ports are chosen before any node listens. Until then, the
// system could give an ephemeral port to another socket. Free ports therefore come from a block below the ephemeral
// range. A process claims a block by keeping its first port open, so that concurrent playgrounds choose other blocks.

import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type AddressInfo, type Server } from 'node:net';
import { UsageError } from '../../../exit-code.ts';

export const PORT_NAMES = ['http', 'management', 'client', 'peer'] as const;
export type Ports = Readonly<Record<(typeof PORT_NAMES)[number], number>> & { readonly etcd?: number };

export const HOST = '127.0.0.1';
/** Ports of the first node, as `cairn serve` has them. Each further node has ports 100 higher. */
const USUAL: Ports = { http: 8080, management: 8081, client: 9090, peer: 9091 };
const USUAL_ETCD = 2379;
/** The process that keeps this port open has claimed the usual ports. */
export const USUAL_CLAIM = 10_999;
const DEFAULT_STEP = 100;
const HIGHEST_PORT = 65_535;
/** Ephemeral ports begin at 32768 on Linux and at 49152 on macOS. Kubernetes takes node ports from 30000. */
const BLOCKS = { firstPort: 11_000, size: 100, count: 190 };
const MAX_ATTEMPTS = 100;

/** The ports of the claimed block that have not been chosen yet. */
let claimedPorts: number[] = [];

/**
 * Chooses the ports of `nodes` nodes. They are consecutive from `first`, or any free ports if `first` is 0. Without
 * `first` the default ports are used, and a free port replaces each that is in use. Throws a UsageError if a requested
 * port is in use.
 */
export async function choosePorts(nodes: number, first: number | undefined): Promise<Ports[]> {
  const perNode = PORT_NAMES.length;
  if (first !== undefined && first > 0 && first + nodes * perNode - 1 > HIGHEST_PORT) {
    throw new UsageError(
      `--port ${first}: ${nodes * perNode} ports from there go beyond ${HIGHEST_PORT}; choose a lower port`,
    );
  }
  const wanted = Array.from({ length: nodes }, (_, node) =>
    portsOf((name, i) => {
      if (first === undefined) return USUAL[name] + node * DEFAULT_STEP;
      return first === 0 ? 0 : first + node * perNode + i;
    }),
  );
  return await hold(wanted, first === undefined);
}

/** Gives each node an etcd port, by the rules of `choosePorts`. Consecutive ports follow those of the last node. */
export function addEtcdPorts(nodes: readonly Ports[], first: number | undefined): Promise<Ports[]> {
  const wanted = nodes.map((ports, node) => {
    if (first === undefined) return { ...ports, etcd: USUAL_ETCD + node * DEFAULT_STEP };
    return { ...ports, etcd: first === 0 ? 0 : first + nodes.length * PORT_NAMES.length + node };
  });
  return hold(wanted, first === undefined);
}

/** Throws a UsageError when one of these ports is taken. */
export async function checkPorts(ports: readonly Ports[]): Promise<void> {
  await hold(ports, false);
}

/** Opens all ports at once, so that none is chosen twice, then closes them for the nodes. */
async function hold(wanted: readonly Ports[], elseAnyFree: boolean): Promise<Ports[]> {
  const servers: Server[] = [];
  try {
    const chosen: Ports[] = [];
    for (const [node, ports] of wanted.entries()) {
      const found = new Map<string, number>();
      for (const [name, port] of Object.entries(ports)) {
        let server = await (port === 0 ? openAnyFree() : open(port));
        if (typeof server === 'string' && elseAnyFree) server = await openAnyFree();
        if (typeof server === 'string') {
          throw new UsageError(`port ${port} (${name} of n${node + 1}) ${server}`);
        }
        servers.push(server);
        found.set(name, (server.address() as AddressInfo).port);
      }
      chosen.push({ ...ports, ...Object.fromEntries(found) });
    }
    return chosen;
  } finally {
    await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
  }
}

async function openAnyFree(): Promise<Server | string> {
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    if (claimedPorts.length === 0) claimedPorts = await claimBlock();
    if (claimedPorts.length === 0) continue;
    const server = await open(claimedPorts.shift()!);
    if (typeof server !== 'string') return server;
  }
  // If the blocks are exhausted, an ephemeral port is better than no port.
  return await open(0);
}

/** Returns the other ports of a random block, or no ports if that block is taken. */
async function claimBlock(): Promise<number[]> {
  const first = BLOCKS.firstPort + randomInt(BLOCKS.count) * BLOCKS.size;
  return (await claimPort(first)) ? Array.from({ length: BLOCKS.size - 1 }, (_, i) => first + 1 + i) : [];
}

/** Keeps the port open until this process ends. Returns false if the port is taken. */
export async function claimPort(port: number): Promise<boolean> {
  const server = await open(port);
  if (typeof server !== 'string') server.unref();
  return typeof server !== 'string';
}

/** The server, or why there is none. */
async function open(port: number): Promise<Server | string> {
  const server = createServer((socket) => socket.destroy());
  try {
    await once(server.listen({ host: HOST, port, exclusive: true }), 'listening');
    return server;
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    return code === 'EADDRINUSE' ? 'is taken by another process' : `can't be opened: ${message}`;
  }
}

function portsOf(port: (name: (typeof PORT_NAMES)[number], index: number) => number): Ports {
  return Object.fromEntries(PORT_NAMES.map((name, index) => [name, port(name, index)])) as Ports;
}
