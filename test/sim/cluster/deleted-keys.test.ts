import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { plantMutations } from '../../../src/base/mutations.ts';
import { Prng } from '../../../sim/prng.ts';
import { remove } from '../../../sim/writing.ts';
import { ROOMY, StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

const RANGE = { startKey: '', endKey: null, at: null, pageLimit: 100 } as const;
const KEYS = Array.from({ length: 20 }, (_, i) => `job:${i + 10}`);

afterEach(() => plantMutations([]));

/** What each node lists when all keys were deleted, and when one of them was put again. */
async function listings(): Promise<string[]> {
  const world = new StagedCluster(1, { nodes: 3, groups: 4, limits: { ...ROOMY, historyWindowMs: 600_000 } });
  await world.start();
  const { cluster, scheduler } = world;
  await scheduler.runFor(2000);
  const first = cluster.hosts[0]!;
  const found: string[] = [];
  const list = async (): Promise<void> => {
    for (const { name } of cluster.hosts) {
      const outcome = await world.run(cluster.client(name).scan(RANGE));
      assert.ok(outcome.kind === 'snapshot');
      found.push(outcome.items.map(({ key }) => key).join());
    }
  };
  for (const key of KEYS) assert.equal(await world.run(world.put(first, key, 'job')), 'ok');
  for (const key of KEYS) await world.run(remove(first.running!.node.service, key));
  await list();
  assert.equal(await world.run(world.put(first, 'job:21', 'again')), 'ok');
  await list();
  cluster.stopAll();
  return found;
}

test('Rule stretches-hide-nothing: leaders and followers list a key that is put among deleted ones', async () => {
  assert.deepEqual(await listings(), ['', '', '', 'job:21', 'job:21', 'job:21']);
  plantMutations(['engine-stretch-outlives-write']);
  assert.deepEqual(await listings(), ['', '', '', '', '', '']);
});

test('Rule idle-nodes-come-to-rest: each node of an idle cluster gives the space of deleted keys back', async () => {
  const world = new StagedCluster(1, { nodes: 3, groups: 1, limits: { ...ROOMY, historyWindowMs: 5000 } });
  await world.start();
  const { cluster, scheduler } = world;
  await scheduler.runFor(2000);
  const leader = cluster.leaderOf(0)!;
  const tableBytes = ({ running }: Host): number =>
    running!.node.engine.stats().levels.reduce((sum, { bytes }) => sum + bytes, 0);
  const prng = new Prng(1);
  const value = Buffer.alloc(1500);
  for (const key of KEYS) {
    prng.fill(value);
    assert.equal(await world.run(world.put(leader, key, value.toString('base64'))), 'ok');
  }
  await scheduler.runFor(200);
  for (const { running } of cluster.hosts) await world.run(running!.node.engine.flush());
  assert.ok(cluster.hosts.every((host) => tableBytes(host) > 30_000));
  for (const key of KEYS) await world.run(remove(leader.running!.node.service, key));
  await world.until('the tables have shrunk', () => cluster.hosts.every((host) => tableBytes(host) < 3000), 25_000);
  cluster.stopAll();
});
