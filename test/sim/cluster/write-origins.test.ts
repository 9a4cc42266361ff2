import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { Reached } from '../../../sim/cluster/reached.ts';
import { SimCluster } from '../../../sim/cluster/sim-cluster.ts';
import { drawSwarm } from '../../../sim/cluster/swarm.ts';

const GROUPS = 3;
const LIMIT_MS = 60_000;

/** Writes keys of all groups until `isDone`, each through the next of `nodes`. */
async function writeUntil(cluster: SimCluster, nodes: readonly string[], isDone: () => boolean): Promise<void> {
  for (let i = 0; !isDone(); i++) {
    assert.ok(i < 10_000, `leaders after ${i} writes through ${nodes.join(', ')}: ${leaders(cluster).join(', ')}`);
    const { kind } = await cluster.client(nodes[i % nodes.length]).put(`key-${i}`, 'value', null);
    assert.equal(kind, 'written');
  }
}

function leaders(cluster: SimCluster): (string | undefined)[] {
  return Array.from({ length: GROUPS }, (_, partition) => cluster.leaderOf(partition)?.name);
}

test('leadership goes to where the writes come in, stays when they end, and is spread when they come evenly', async () => {
  const prng = new Prng(1);
  const scheduler = new Scheduler(prng);
  const swarm = { ...drawSwarm(prng), nodes: 3 as const, groups: GROUPS, faults: new Set<never>() };
  const cluster = new SimCluster({ scheduler, prng, swarm, reached: new Reached() });
  const { names } = cluster;
  const isSpread = (): boolean => new Set(leaders(cluster)).size === GROUPS && cluster.isWhole;
  const areAt = (name: string) => (): boolean => leaders(cluster).every((leader) => leader === name);
  await scheduler.run(cluster.startAll(), LIMIT_MS);
  assert.ok(await scheduler.runUntil(isSpread, LIMIT_MS));
  for (const name of [names[1]!, names[2]!]) {
    await scheduler.run(writeUntil(cluster, [name], areAt(name)), LIMIT_MS);
    await scheduler.runFor(2000);
    assert.ok(areAt(name)(), 'quiet groups stay');
  }
  await scheduler.run(writeUntil(cluster, names, isSpread), LIMIT_MS);
  cluster.stopAll();
});
