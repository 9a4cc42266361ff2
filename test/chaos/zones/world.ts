import type { Prng } from '../../../sim/prng.ts';
import { Cluster, type NodePlace } from '../cluster.ts';
import { Load } from '../load.ts';
import { PartitionProbes } from '../partition-probes.ts';
import { placeInNamespace } from '../world.ts';
import { Application } from './application.ts';
import { zoneOf, ZONES, type Geography, type Zone } from './geography.ts';
import { ZoneNetwork } from './network.ts';

/** All partitions lose their leader at once. More probes would be a load that delays the elections. */
const PROBE_AGAIN_MS = 1000;

export interface ZoneWorld {
  readonly geography: Geography;
  readonly network: ZoneNetwork;
  readonly cluster: Cluster;
  readonly load: Load;
  readonly probes: PartitionProbes;
  readonly applications: ReadonlyMap<Zone, Application>;
}

/** Nodes that do not run yet and know no zone, the network between them, and clients. */
export async function buildZoneWorld(
  directory: string,
  geography: Geography,
  partitions: number,
  prng: Prng,
  clients: number,
): Promise<ZoneWorld> {
  const network = await ZoneNetwork.build(geography);
  const places: NodePlace[] = [];
  for (const node of geography.nodes) places.push(placeInNamespace(node, await network.addHost(zoneOf(node))));
  const cluster = new Cluster({ directory, places, partitions, first: null });
  const applications = new Map<Zone, Application>();
  for (const zone of ZONES) {
    // All have the same list, as programs with one configuration do. So all begin with zone a.
    applications.set(zone, new Application(await network.addHost(zone), endpointsOf(cluster, geography.nodes)));
  }
  const [load, probes] = [new Load(cluster, prng, clients), new PartitionProbes(cluster, PROBE_AGAIN_MS)];
  return { geography, network, cluster, load, probes, applications };
}

export function endpointsOf({ places }: Cluster, nodes: readonly string[]): string[] {
  return nodes.map((node) => `${places.get(node)!.host}:${places.get(node)!.clientPort}`);
}
