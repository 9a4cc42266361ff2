import assert from 'node:assert/strict';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import type { Swarm } from '../../../sim/cluster/swarm.ts';
import type { Node } from '../../../src/server/node/node.ts';

export async function started(shape: Partial<Swarm>, seed = 1): Promise<StagedCluster> {
  const world = new StagedCluster(seed, shape);
  await world.start();
  await world.until('the cluster has its map', () => nodesOf(world).every(({ membership }) => membership.map !== null));
  return world;
}

export function nodesOf({ cluster }: StagedCluster): Node[] {
  return cluster.hosts.flatMap(({ running }) => running?.node ?? []);
}

export async function requestSplit(world: StagedCluster, partitions: number): Promise<void> {
  const { split } = await world.run(nodesOf(world)[0]!.splits.request({ kind: 'split', partitions }));
  assert.equal(split?.partitions, partitions);
}

/** Waits until all nodes run with this many partitions, and each partition has a leader. */
export function untilSplit(world: StagedCluster, partitions: number): Promise<void> {
  return world.until(`all nodes have ${partitions} partitions`, () => {
    const nodes = nodesOf(world).filter(({ host }) => host.groups.length === partitions);
    const led = new Set(
      nodes.flatMap(({ host }) => host.groups.filter(({ isServing }) => isServing).map(({ groupId }) => groupId)),
    );
    return nodes.length === world.cluster.hosts.length && led.size === partitions;
  });
}

export async function split(world: StagedCluster, partitions: number): Promise<void> {
  await requestSplit(world, partitions);
  await untilSplit(world, partitions);
}
