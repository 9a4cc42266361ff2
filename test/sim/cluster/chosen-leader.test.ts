import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { Reached } from '../../../sim/cluster/reached.ts';
import { SimCluster } from '../../../sim/cluster/sim-cluster.ts';
import { drawSwarm } from '../../../sim/cluster/swarm.ts';

const GROUPS = 3;
const LIMIT_MS = 60_000;

test('any node can make any voter lead a partition, and it leads until it goes away, whatever writes and balance prefer', async () => {
  const prng = new Prng(1);
  const scheduler = new Scheduler(prng);
  const plan = { nodes: 3, groups: GROUPS, replicationFactor: 3, hasMessageFaults: false } as const;
  const swarm = { ...drawSwarm(prng), ...plan, faults: new Set<never>() };
  const cluster = new SimCluster({ scheduler, prng, swarm, reached: new Reached() });
  const leaderOf = (partition: number): string | undefined => cluster.leaderOf(partition)?.name;
  const isSpread = (): boolean => new Set([0, 1, 2].map(leaderOf)).size === GROUPS && cluster.isWhole;
  await scheduler.run(cluster.startAll(), LIMIT_MS);
  assert.ok(await scheduler.runUntil(isSpread, LIMIT_MS));

  const home = leaderOf(0)!;
  for (const { name, running } of cluster.hosts) {
    for (const heir of cluster.names) {
      const { leader } = await scheduler.run(running!.node.membership.lead(0, heir), LIMIT_MS);
      assert.deepEqual([leader, leaderOf(0)], [heir, heir], `${name} was asked`);
    }
  }

  const chosen = cluster.hosts.find(({ name }) => name !== home)!;
  const asked = cluster.otherThan(chosen)!;
  await scheduler.run(asked.lead(0, chosen.name), LIMIT_MS);
  for (let i = 0; i < 200; i++) {
    assert.equal((await scheduler.run(cluster.client(home).put(`key-${i}`, 'value', null), LIMIT_MS)).kind, 'written');
  }
  await scheduler.runFor(5000);
  assert.deepEqual([0, 1, 2].map(leaderOf), [chosen.name, home, home], 'the others follow the writes');

  await assert.rejects(scheduler.run(asked.lead(0, 'n9'), LIMIT_MS), { code: 'node_not_found' });
  await assert.rejects(scheduler.run(asked.lead(GROUPS, home), LIMIT_MS), { code: 'invalid_request' });
  cluster.kill(chosen, 'exit');
  assert.ok(await scheduler.runUntil(() => leaderOf(0) === home, LIMIT_MS), 'another one leads');
  await assert.rejects(scheduler.run(asked.lead(0, chosen.name), LIMIT_MS), { code: 'leadership_refused' });
  cluster.stopAll();
});
