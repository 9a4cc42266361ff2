import type { ClusterStatus, PartitionEntry } from '../../../src/base/cluster-json.ts';
import type { Cluster } from '../cluster.ts';
import { sleep } from '../system.ts';
import { ChaosViolation } from '../violation.ts';
import { zoneOf, ZONES, type Zone } from './geography.ts';

const LIMIT_MS = 120_000;
const POLL_INTERVAL_MS = 250;

/** Says what is not yet as it should be in a node's view of the cluster; null if all is. */
type Obstacle = (status: ClusterStatus) => string | null;

/** Waits until no replica has to move, and each node reaches all others. */
export function settled(cluster: Cluster): Promise<ClusterStatus> {
  return waitFor(cluster, unsettled);
}

/** Waits until each partition also has one voter in each zone, and no other replica. */
export function spreadOverZones(cluster: Cluster): Promise<ClusterStatus> {
  return waitFor(cluster, (status) => unsettled(status) ?? unspread(status));
}

/** Waits until the zone also leads every partition. */
export function ledFrom(cluster: Cluster, zone: Zone): Promise<ClusterStatus> {
  const ledElsewhere: Obstacle = ({ partitions }) =>
    describe(partitions.find(({ leader }) => leader === null || zoneOf(leader) !== zone));
  return waitFor(cluster, (status) => unsettled(status) ?? unspread(status) ?? ledElsewhere(status));
}

export async function makeLeaderZone(cluster: Cluster, zone: Zone): Promise<void> {
  const endMs = performance.now() + LIMIT_MS;
  while (!(await cluster.setLeaderZone(zone, cluster.names[0]!))) {
    if (performance.now() > endMs) throw new ChaosViolation(`the cluster does not take ${zone} as its leader zone`);
    await sleep(POLL_INTERVAL_MS);
  }
  await ledFrom(cluster, zone);
}

/** Returns the view of the first node. */
async function waitFor(cluster: Cluster, obstacleIn: Obstacle): Promise<ClusterStatus> {
  const endMs = performance.now() + LIMIT_MS;
  const viewOf = async (node: string): Promise<ClusterStatus> => {
    for (; ; await sleep(POLL_INTERVAL_MS)) {
      const status = await cluster.status(node);
      const obstacle = status === null ? 'no answer' : obstacleIn(status);
      if (obstacle === null) return status!;
      if (performance.now() > endMs) throw new ChaosViolation(`after ${LIMIT_MS} ms ${node} still has: ${obstacle}`);
    }
  };
  const views: ClusterStatus[] = [];
  for (const node of cluster.names) views.push(await viewOf(node));
  return views[0]!;
}

function unsettled({ nodes, members, partitions }: ClusterStatus): string | null {
  const absent = nodes.find(({ state }) => state !== 'serving' && state !== 'connected');
  if (absent !== undefined) return `${absent.id} ${absent.state}`;
  if (members === null) return 'no cluster map';
  if (members.waiting + members.moving > 0) return `${members.waiting + members.moving} partitions to move`;
  const isWhole = ({ leader, voters, replicas, followers = [] }: PartitionEntry): boolean =>
    leader !== null && voters.length === replicas.length && followers.every(({ state }) => state === 'replicate');
  return describe(partitions.find((partition) => !isWhole(partition)));
}

function unspread({ partitions, zones }: ClusterStatus): string | null {
  // The status does not list the voters of the meta group, but this verdict covers them.
  if (zones?.items.every(({ mayFail }) => mayFail) !== true) return zones?.summary ?? 'no zones';
  return describe(partitions.find(({ voters }) => voters.map(zoneOf).sort().join() !== ZONES.join()));
}

function describe(entry: PartitionEntry | undefined): string | null {
  if (entry === undefined) return null;
  const { partition, replicas, voters, leader, followers = [] } = entry;
  const states = followers.map(({ id, state }) => `, ${id} in state ${state}`).join('');
  return `partition ${partition} on ${replicas.join()} with the voters ${voters.join()}, led by ${leader ?? 'nobody'}${states}`;
}
