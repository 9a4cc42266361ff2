import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ROOMY, StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

test('Rule old-versions-stay-covered: a slow reader holds up a snapshot for some seconds, then its range ends with history_gone', async () => {
  const world = new StagedCluster(1, { nodes: 3, groups: 1, limits: { ...ROOMY, snapshotAfterEntries: 5 } });
  await world.start();
  const { cluster, scheduler } = world;
  const keys = world.keysOf(0, 40);
  await scheduler.runFor(2000);
  const leader = cluster.leaderOf(0)!;
  for (const key of keys) assert.equal(await world.run(world.put(leader, key, 'first')), 'ok');
  const follower = cluster.hosts.find((host) => host !== leader)!;
  const { node } = follower.running!;
  const { service } = node;
  const whole = { startKey: new Uint8Array(0), endKey: null, reverse: false, keysOnly: false, at: 0 };
  const scan = await world.run(service.openScan(whole));
  const next = (): Promise<unknown> => world.run(scan.read(1, 100, () => undefined));
  await next();

  // So much is written while the follower is away that only a snapshot helps.
  world.cutOff(follower);
  await scheduler.runFor(6000);
  for (let i = 0; i < 200; i++) {
    assert.equal(await world.run(world.put(leader, keys[i % keys.length]!, 'x'.repeat(2800))), 'ok');
  }
  await world.run(leader.running!.node.engine.compact());
  cluster.healAll();
  const [group] = node.host.groups;
  const { commitIndex } = leader.running!.node.host.groups[0]!.raft;
  await world.until('the follower has caught up', () => group!.appliedIndex >= commitIndex, 10_000);
  assert.equal(node.host.snapshots.received, 1);
  await assert.rejects(next(), { code: 'history_gone' });
  scan.close();
  cluster.stopAll();
});

test('the checker of Raft ignores a snapshot that a killed process installs when its last reader leaves', async () => {
  const world = new StagedCluster(1, { nodes: 3, groups: 1, limits: { ...ROOMY, snapshotAfterEntries: 5 } });
  await world.start();
  const { cluster, scheduler } = world;
  await scheduler.runFor(2000);
  const leader = cluster.leaderOf(0)!;
  const follower = cluster.hosts.find((host) => host !== leader)!;
  const { engine, host } = follower.running!.node;
  const pin = engine.history.pin(host.now());
  world.cutOff(follower);
  await scheduler.runFor(6000);
  for (let i = 0; i < 200; i++) assert.equal(await world.run(world.put(leader, 'key', 'x'.repeat(2800))), 'ok');
  await world.run(leader.running!.node.engine.compact());
  cluster.healAll();
  await world.until('the snapshot waits for the reader', () => engine.history.floor > pin.revision);
  cluster.kill(follower, 'exit');
  await world.run(cluster.start(follower));
  await scheduler.runFor(3000);
  assert.equal(host.snapshots.received, 0);
  pin.release();
  await scheduler.runFor(100);
  assert.equal(host.snapshots.received, 1);
  cluster.stopAll();
});
