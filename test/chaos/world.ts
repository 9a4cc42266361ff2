import { mkdirSync } from 'node:fs';
import { Loopback } from '../../bench/runner/loopback.ts';
import type { Prng } from '../../sim/prng.ts';
import { Cluster, type NodePlace } from './cluster.ts';
import type { World } from './faults.ts';
import type { HostNamespace } from './host-namespace.ts';
import type { Links } from './links.ts';
import { Load } from './load.ts';
import { NamespaceLinks } from './namespaces.ts';
import { Relay, RelayLinks } from './relay.ts';
import { isInside } from './sandbox.ts';
import { SmallDisk } from './small-disk.ts';

export interface WorldOptions {
  readonly directory: string;
  readonly nodes: number;
  readonly partitions: number;
  readonly clients: number;
  readonly prng: Prng;
  readonly hasSmallDisk: boolean;
}

/** Nodes that do not run yet, the network between them, and clients. */
export async function buildWorld({
  directory,
  nodes,
  partitions,
  clients,
  prng,
  hasSmallDisk,
}: WorldOptions): Promise<World> {
  mkdirSync(directory, { recursive: true });
  const names = Array.from({ length: nodes }, (_, i) => `n${i + 1}`);
  const { links, places } = await buildNetwork(names);
  const cluster = new Cluster({ directory, places, partitions, first: null });
  const last = names.at(-1)!;
  const smallDisk = isInside() && hasSmallDisk ? await SmallDisk.mount(last, cluster.dataDirectory(last)) : null;
  return { cluster, links, load: new Load(cluster, prng, clients), smallDisk };
}

interface Network {
  readonly links: Links;
  readonly places: readonly NodePlace[];
}

export function buildNetwork(names: readonly string[]): Promise<Network> {
  return isInside() ? inNamespaces(names) : behindRelay(names);
}

async function inNamespaces(names: readonly string[]): Promise<Network> {
  const links = await NamespaceLinks.build(names);
  return { links, places: names.map((name) => placeInNamespace(name, links.host(name))) };
}

export function placeInNamespace(name: string, { address: host, enter }: HostNamespace): NodePlace {
  const ports = { httpPort: 8080, managementPort: 8081, clientPort: 9090, peerPort: 9091, etcdPort: 2379 };
  return { name, host, ...ports, reachedAt: `${host}:${ports.peerPort}`, prefix: enter };
}

/** Nodes on this host's own loopback device. The first one runs alone until others join it. */
export async function buildGrowing(directory: string, names: readonly string[], partitions: number): Promise<Cluster> {
  const loopback = await Loopback.claim();
  const places: NodePlace[] = [];
  for (const name of names) {
    const place = await placeOn(loopback, name);
    places.push({ ...place, reachedAt: `${place.host}:${place.peerPort}` });
  }
  return new Cluster({ directory, places, partitions, first: names[0]! });
}

async function behindRelay(names: readonly string[]): Promise<Network> {
  const relay = new Relay();
  const loopback = await Loopback.claim();
  const places: NodePlace[] = [];
  for (const name of names) {
    const place = await placeOn(loopback, name);
    const relayPort = await relay.open(name, place.host, { host: place.host, port: place.peerPort });
    places.push({ ...place, reachedAt: `${place.host}:${relayPort}` });
  }
  return { links: new RelayLinks(relay, names), places };
}

async function placeOn(loopback: Loopback, name: string): Promise<Omit<NodePlace, 'reachedAt'>> {
  const first = await loopback.port(5);
  const ports = {
    httpPort: first,
    managementPort: first + 1,
    clientPort: first + 2,
    peerPort: first + 3,
    etcdPort: first + 4,
  };
  return { name, host: loopback.host, ...ports, prefix: [] };
}
