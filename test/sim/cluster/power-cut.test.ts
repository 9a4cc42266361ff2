import { test } from 'node:test';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

/**
 * Simulated nodes tick every 10 ms. A first election takes 60 to 120 ms. If votes are split,
 * another one takes up to 400 ms.
 */
const LIMIT_MS = 600;

test('Rule recovery-within-5-s: after a power cut partitions are led as soon as a majority of the nodes is up', async () => {
  for (let seed = 1; seed <= 5; seed++) {
    const world = new StagedCluster(seed, { nodes: 3, groups: 16 });
    await world.start();
    const { cluster, scheduler } = world;
    for (const host of cluster.hosts) cluster.kill(host, 'power-loss');
    // Each node connects to the others while their machines are still off.
    const [first, second] = cluster.hosts;
    await world.run(cluster.start(first!));
    await scheduler.runFor(100);
    await world.run(cluster.start(second!));
    await world.until('every partition has a leader', () => cluster.isWhole, LIMIT_MS);
    cluster.stopAll();
  }
});
