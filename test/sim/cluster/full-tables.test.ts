import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

const VALUE = 'x'.repeat(1000);

test('Rule unable-leader-steps-down: a leader that has no space for tables hands over, though its log has room', async () => {
  const world = new StagedCluster(1, { nodes: 3, groups: 1 });
  await world.start();
  const { cluster, scheduler } = world;
  // By then the partition has its preferred leader, and nothing else moves it.
  await scheduler.runFor(3000);
  const full = cluster.leaderOf(0)!;
  const { engine, log } = full.running!.node;
  full.machine.disk.inject({ operation: 'write', code: 'ENOSPC', path: /\/tables\//, times: Infinity });
  const keys = world.keysOf(0, 1000);
  for (let i = 0; engine.pressure !== 'stop'; i = (i + 1) % keys.length)
    await world.run(world.put(full, keys[i]!, VALUE));
  assert.notEqual(log.admission, 'disk_full');
  await world.until('another node leads', () => ![undefined, full].includes(cluster.leaderOf(0)), 3000);
  cluster.stopAll();
});

test('Rule unable-leader-steps-down: a leader with a table that can no longer be read hands over, and is repaired', async () => {
  const world = new StagedCluster(2, { nodes: 3, groups: 1 });
  await world.start();
  const { cluster, scheduler } = world;
  await scheduler.runFor(3000);
  const damaged = cluster.leaderOf(0)!;
  const keys = world.keysOf(0, 1000);
  await world.run(world.put(damaged, keys[0]!, VALUE));
  await world.run(damaged.running!.node.engine.flush());
  const [table] = damaged.machine.disk.blocking.list('/data/tables');
  damaged.machine.disk.inject({ operation: 'read', code: 'EIO', path: new RegExp(table!), times: Infinity });
  const { engine } = damaged.running!.node;
  for (let i = 0; engine.damage.foundCount === 0; i++) {
    assert.ok(i < keys.length, 'a compaction reads the table');
    await world.run(world.put(damaged, keys[i]!, VALUE));
  }
  await world.until('another node leads', () => ![undefined, damaged].includes(cluster.leaderOf(0)), 3000);
  await world.until('the table is gone', () => engine.damage.removedCount === 1, 3000);
  assert.equal(await world.run(world.put(damaged, keys[0]!, VALUE)), 'ok');
  cluster.stopAll();
});
