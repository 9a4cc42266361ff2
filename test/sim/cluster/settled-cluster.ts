import type { TestContext } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import type { Swarm } from '../../../sim/cluster/swarm.ts';

/** By then each partition has its preferred leader, and keeps it. */
const SETTLING_MS = 2000;

/** The roles are those in partition 0. */
export interface SettledCluster {
  readonly world: StagedCluster;
  readonly leader: Host;
  readonly followers: readonly [Host, Host];
}

/** Starts three nodes, by default with one partition. The nodes stop when the test ends. */
export async function settledCluster(t: TestContext, shape: Partial<Swarm> = {}): Promise<SettledCluster> {
  const world = new StagedCluster(1, { groups: 1, ...shape, nodes: 3 });
  t.after(() => world.cluster.stopAll());
  await world.start();
  await world.scheduler.runFor(SETTLING_MS);
  const leader = world.cluster.leaderOf(0)!;
  return { world, leader, followers: world.cluster.hosts.filter((host) => host !== leader) as [Host, Host] };
}
