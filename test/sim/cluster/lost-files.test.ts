import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { cutNewestSegment, deleteNewestSegment } from '../../../sim/cluster/faults/forgetful-disk.ts';
import { Promises } from '../../../sim/cluster/faults/promises.ts';
import type { Host } from '../../../sim/cluster/host.ts';
import { ROOMY, StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import type { SimDisk } from '../../../sim/ports/sim-disk.ts';

/** No flush releases a segment. */
const limits = { ...ROOMY, memtableSizeBytes: 1 << 20, logSegmentSizeBytes: 1 << 20, historyWindowMs: 600_000 };

async function started(t: TestContext): Promise<StagedCluster> {
  const world = new StagedCluster(1, { nodes: 3, groups: 1, limits });
  t.after(() => world.cluster.stopAll());
  await world.start();
  // Each start begins a segment.
  for (const host of world.cluster.hosts) {
    world.cluster.kill(host, 'exit');
    await world.run(world.cluster.start(host));
  }
  await world.until('a node leads', () => world.cluster.isWhole);
  await world.scheduler.runFor(500);
  return world;
}

function rolesOf({ cluster }: StagedCluster): [Host, Host, Host] {
  const leader = cluster.leaderOf(0)!;
  return [leader, ...(cluster.hosts.filter((host) => host !== leader) as [Host, Host])];
}

function loseEnd({ cluster }: StagedCluster, host: Host, lose = deleteNewestSegment): void {
  const promises = new Promises(host);
  cluster.kill(host, 'exit');
  assert.ok(lose(host.machine.disk));
  cluster.forgot(promises);
}

async function electNobodyBehind(t: TestContext, lose: (disk: SimDisk) => boolean): Promise<void> {
  const world = await started(t);
  const { cluster, scheduler } = world;
  const [leader, damaged, behind] = rolesOf(world);
  world.cutOff(behind);
  assert.equal(await world.run(world.put(leader, 'key', 'value')), 'ok');
  loseEnd(world, damaged, lose);
  cluster.kill(leader, 'exit');
  cluster.network.healAll();
  // The new segment hides the loss from the second start.
  for (let start = 0; start < 2; start++) {
    if (start > 0) cluster.kill(damaged, 'power-loss');
    await world.run(cluster.start(damaged));
    await scheduler.runFor(3000);
    assert.equal(cluster.leaderOf(0), undefined);
  }
  await world.run(cluster.start(leader));
  await world.until('the member is repaired', () => !world.group(damaged, 0).raft.repairing && cluster.isWhole);
  assert.equal(await world.run(world.get(damaged, 'key')), 'value');
}

test('rule lost-end-is-damage: a member without its newest segment elects no node that lacks a write', (t) =>
  electNobodyBehind(t, deleteNewestSegment));

test('rule lost-end-is-damage: a member with a cut segment elects no node that lacks a write', (t) =>
  electNobodyBehind(t, (disk) => cutNewestSegment(disk, 0.5)));

test('rule lost-end-is-damage: a member skips the terms of its lost segment, also if another member has skipped', async (t) => {
  const world = await started(t);
  const { cluster } = world;
  for (const host of cluster.hosts.slice(0, 2)) {
    const { term } = world.group(host, 0).raft;
    loseEnd(world, host);
    await world.run(cluster.start(host));
    assert.ok(world.group(host, 0).raft.term > term);
    await world.until('the member is repaired', () => !world.group(host, 0).raft.repairing && cluster.isWhole);
    assert.equal(await world.run(world.put(host, 'key', host.name)), 'ok');
    await world.scheduler.runFor(10_000);
  }
});

test('rule lost-end-is-damage: a member without its only segment is repaired, and starts again', async (t) => {
  const world = new StagedCluster(1, { nodes: 3, groups: 1, limits });
  const { cluster } = world;
  t.after(() => cluster.stopAll());
  await world.start();
  const [leader, damaged] = rolesOf(world);
  assert.equal(await world.run(world.put(leader, 'key', 'value')), 'ok');
  loseEnd(world, damaged);
  assert.ok(!damaged.machine.disk.paths().some((path) => path.endsWith('.log')));
  for (let start = 0; start < 2; start++) {
    if (start > 0) cluster.kill(damaged, 'power-loss');
    await world.run(cluster.start(damaged));
    await world.until('the member is repaired', () => !world.group(damaged, 0).raft.repairing && cluster.isWhole);
    assert.equal(await world.run(world.get(damaged, 'key')), 'value');
  }
});

test('rule lost-end-is-damage: three nodes without their newest segments serve no earlier state', async (t) => {
  const world = await started(t);
  const { cluster } = world;
  assert.equal(await world.run(world.put(cluster.hosts[0]!, 'key', 'value')), 'ok');
  for (const host of cluster.hosts) loseEnd(world, host);
  for (const host of cluster.hosts) await world.run(cluster.start(host));
  await world.scheduler.runFor(5000);
  for (const host of cluster.hosts) assert.equal(await world.run(world.get(host, 'key')), 'error');
});

test('rule lost-files-stop-writes: a leader whose directory is gone hands over, and acknowledges no entry', async (t) => {
  const world = await started(t);
  const { cluster, scheduler } = world;
  const [leader, other] = rolesOf(world);
  const { disk } = leader.machine;
  const exists = disk.exists.bind(disk);
  disk.exists = (path) => (path.endsWith('/log') ? Promise.resolve(false) : exists(path));
  await scheduler.runFor(5000);
  assert.notEqual(cluster.leaderOf(0), leader);
  const { lastIndex } = world.group(leader, 0).raft;
  for (const host of [leader, other]) assert.equal(await world.run(world.put(host, 'key', 'value')), 'ok');
  assert.equal(world.group(leader, 0).raft.lastIndex, lastIndex);
  disk.exists = exists;
  await world.until('the node catches up', () => world.group(leader, 0).raft.lastIndex > lastIndex, 5000);
});
