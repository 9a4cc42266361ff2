import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { CairnError } from '../../../../src/base/errors.ts';
import { ExpiryStep } from '../../../../src/database/etcd/leases/expiry-step.ts';
import type { Work } from '../../../../src/database/writes/step.ts';
import { grantWithKeys, LeaseWorld } from './lease-world.ts';

/** The deletions of these keys need several entries. */
const MANY_KEYS = Array.from({ length: 100 }, (_, i) => `${i}`.padEnd(400, '.'));

/** Waits for the next expiry, and delays its evaluation as a slow disk would. The result lets the expiry continue. */
async function delayExpiry(t: TestContext, world: LeaseWorld): Promise<() => Promise<void>> {
  const { writer } = world.leader.running!.node;
  const execute = writer.execute.bind(writer);
  const waiting: (() => void)[] = [];
  const { mock } = t.mock.method(writer, 'execute', async (partition: number, work: Work) => {
    if (work instanceof ExpiryStep) await new Promise<void>((resume) => void waiting.push(resume));
    return execute(partition, work);
  });
  await world.until('a lease is overdue', () => waiting.length > 0);
  mock.restore();
  return () => {
    waiting[0]!();
    return world.pass(300);
  };
}

test('Rule leases-expire: a lease and its keys last while it is renewed, and then expire in one entry', async (t) => {
  const world = await LeaseWorld.start(t, { nodes: 3 });
  const id = await world.grant(2, 'a', 'b');
  const group = world.group(world.leader, 0);
  const { appliedIndex } = group;
  world.leader.running!.node.host.leadership.keep(group);
  for (let i = 0; i < 2; i++) {
    assert.equal(await world.keepAlive(id, world.follower), 2);
    await world.pass(1950);
  }
  assert.equal(group.appliedIndex, appliedIndex);
  await world.pass(600);
  assert.deepEqual(await world.keys(), []);
  const { count, expiredCount } = world.etcd().lessor;
  assert.deepEqual([group.appliedIndex, count, expiredCount], [appliedIndex + 1, 0, 1]);
});

test('Rule leases-expire: a restarted node gives each stored lease its full ttl, and then expires all', async (t) => {
  const world = await LeaseWorld.start(t);
  await world.run(Promise.all(Array.from({ length: 200 }, (_, i) => grantWithKeys(world.etcd(), 3, [`${i}`]))));
  await world.run(world.leader.running!.node.engine.compact());
  await world.pass(2000);
  await world.restartLeader();
  await world.pass(2800);
  assert.equal((await world.keys()).length, 200);
  await world.pass(1500);
  assert.deepEqual(await world.keys(), []);
});

test('Rule leases-expire: the leader follows the writes only while no lease exists', async (t) => {
  const world = await LeaseWorld.start(t, { nodes: 3 });
  const { leader, follower } = world;
  const ID = await world.grant(3600);
  for (let i = 0; i < 80; i++) await world.run(world.put(follower, 'key', 'value'));
  await world.pass(1000);
  assert.equal(world.leader.name, leader.name);
  await world.run(world.leases().revoke({ ID }));
  await world.until('the leader has moved', () => world.leader === follower, 1000);
});

test('Rule leases-last-their-ttl: a replaced leader neither renews nor expires a lease', async (t) => {
  const world = await LeaseWorld.start(t, { nodes: 3 });
  const { leader, follower } = world;
  const ID = await world.grant(2, 'a');
  const resume = await delayExpiry(t, world);
  const other = await world.grant(60);
  world.cutOff(leader);
  const rejected = assert.rejects(world.leases(leader).keepAlive({ ID: other }), { code: 'unavailable' });
  for (let i = 0; i < 3; i++) {
    await world.pass(1000);
    assert.equal(await world.keepAlive(ID, follower), 2);
  }
  await world.run(rejected);
  world.cluster.healAll();
  while (world.group(leader, 0).appliedIndex < world.group(follower, 0).appliedIndex) await world.keepAlive(ID);
  await world.pass(200);
  world.leader.running!.node.host.leadership.give(world.group(world.leader, 0), leader.name);
  await world.until('the first leader is back', () => world.leader === leader);
  await resume();
  assert.deepEqual(await world.keys(), ['a']);
});

test('Rule leases-last-their-ttl: a waiting expiry spares a lease that was renewed meanwhile', async (t) => {
  const world = await LeaseWorld.start(t);
  const id = await world.grant(2, 'a');
  const resume = await delayExpiry(t, world);
  assert.equal(await world.keepAlive(id), 2);
  await resume();
  assert.deepEqual(await world.keys(), ['a']);
});

test('Rule leases-last-their-ttl: a waiting expiry spares a new grant of the same id', async (t) => {
  const world = await LeaseWorld.start(t);
  const ID = await world.grant(2, 'old');
  const resume = await delayExpiry(t, world);
  await world.run(world.leases().revoke({ ID }));
  await world.run(grantWithKeys(world.etcd(), 2, ['new'], ID));
  await resume();
  assert.deepEqual(await world.keys(), ['new']);
});

test('a lease survives a pause of the leader, and a jump of its wall clock', async (t) => {
  const world = await LeaseWorld.start(t);
  const id = await world.grant(2, 'a');
  const { events, clock } = world.leader.machine;
  events.pause();
  await world.pass(10_000);
  clock.jumpWall(60_000);
  world.cluster.clocks.look();
  events.resume(true);
  await world.pass(500);
  assert.equal(await world.keepAlive(id), 2);
});

test('a lease survives while its leader could append an expiry, but cannot serve a keep-alive', async (t) => {
  const world = await LeaseWorld.start(t);
  const id = await world.grant(2, 'a');
  const { host } = world.leader.running!.node;
  const { mock } = t.mock.method(host, 'linearize', () => Promise.reject(host.notServing(host.groups[0]!)));
  await world.pass(10_000);
  mock.restore();
  await world.pass(500);
  assert.equal(await world.keepAlive(id), 2);
});

test('Rule ended-leases-stay-ended: a keep-alive waits for an appended expiry, and then finds no lease', async (t) => {
  const world = await LeaseWorld.start(t);
  const id = await world.grant(2, 'a');
  world.leader.logWriteMs = 100;
  const group = world.group(world.leader, 0);
  await world.until('the expiry is appended', () => group.pendingCount > 0);
  assert.equal(await world.keepAlive(id), 0);
  assert.equal(group.pendingCount, 0);
});

test('Rule ended-leases-stay-ended: the next leader completes a revoke that needs several entries', async (t) => {
  const world = await LeaseWorld.start(t);
  const ID = await world.grant(3600, ...MANY_KEYS);
  const group = world.group(world.leader, 0);
  const { appliedIndex } = group;
  void world.leases().revoke({ ID });
  await world.until('the first keys are deleted', () => group.appliedIndex > appliedIndex);
  await world.restartLeader();
  assert.equal(await world.keepAlive(ID), 0);
  assert.deepEqual(await world.keys(), []);
});

test('a revoke that needs several entries responds when all keys are deleted', async (t) => {
  const world = await LeaseWorld.start(t);
  // With the slow log, the leader's own expiry takes part in the deletion.
  for (const logWriteMs of [1, 400]) {
    const ID = await world.grant(3600, ...MANY_KEYS);
    world.leader.logWriteMs = logWriteMs;
    await world.run(world.leases().revoke({ ID }));
    assert.deepEqual(await world.keys(), []);
  }
});

test('a revoke that is rejected after its first entry reports an unknown outcome', async (t) => {
  const world = await LeaseWorld.start(t);
  const ID = await world.grant(3600, ...MANY_KEYS);
  const { raft } = world.group(world.leader, 0);
  const { lastIndex } = raft;
  const { mock } = t.mock.method(world.leader.running!.node.host.proposing, 'refusal', () =>
    raft.lastIndex > lastIndex ? new CairnError('disk_full', 'no room') : null,
  );
  await assert.rejects(world.run(world.leases().revoke({ ID })), { extra: { outcome: 'unknown' } });
  await world.pass(1000);
  mock.restore();
  await world.pass(3000);
  assert.deepEqual(await world.keys(), []);
});

test('an idle keyspace gets a heartbeat once a minute, or four in a short history window', async (t) => {
  for (const [historyWindowMs, idleMs] of [
    [600_000, 125_000],
    [8000, 5000],
  ] as const) {
    const world = await LeaseWorld.start(t, { historyWindowMs });
    const group = world.group(world.leader, 0);
    const { appliedIndex } = group;
    await world.pass(idleMs);
    assert.equal(group.appliedIndex, appliedIndex + 2);
  }
});
