// A slow disk or a cut link widens the time between the append of an entry, its commit and its application.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { ROOMY } from '../../../sim/cluster/staged-cluster.ts';
import { Prng } from '../../../sim/prng.ts';
import { put } from '../../../sim/writing.ts';
import { settledCluster } from './settled-cluster.ts';

const SLOW_LOG_MS = 100;
const IF_ABSENT = { condition: { absent: true } } as const;

test('a ReadIndex round on a slow follower ends only when the acknowledged writes are applied', async (t) => {
  const { world, leader, followers } = await settledCluster(t);
  const [slow] = followers;
  const { host } = slow.running!.node;
  const group = world.group(slow, 0);
  // The first round stores a bound of the clock, so that the second round does not wait for the disk for that reason.
  await world.run(host.linearize(group));
  slow.logWriteMs = SLOW_LOG_MS;
  const { revision } = await world.run(put(leader.running!.node.service, 'key', '1'));
  assert.ok(group.appliedRevision < revision);
  await world.run(host.linearize(group));
  assert.equal(group.appliedRevision, revision);
});

test('a ReadIndex round binds the clock of a follower to the read timestamp', async (t) => {
  const { world, followers } = await settledCluster(t);
  const { host, revisionClock } = followers[0].running!.node;
  const timestamp = await world.run(host.linearize(host.groups[0]!));
  assert.ok(revisionClock.promised >= timestamp, 'a later leader could write below the read timestamp');
});

test('a condition that fails on an uncommitted write is answered after that write commits', async (t) => {
  const { world, leader, followers } = await settledCluster(t);
  const { host, service } = leader.running!.node;
  const group = world.group(leader, 0);
  // Each follower stores a bound of its clock, so that it can confirm a round without its disk.
  for (const follower of followers) await world.run(follower.running!.node.host.linearize(world.group(follower, 0)));
  await world.run(host.linearize(group));
  for (const follower of followers) follower.logWriteMs = SLOW_LOG_MS;
  void put(service, 'key', '1');
  const { lastIndex } = group.raft;
  assert.equal((await world.run(put(service, 'key', '2', IF_ABSENT))).code, 'precondition_failed');
  assert.equal(group.raft.commitIndex, lastIndex);
});

test('a new leader evaluates a condition only after it has applied the writes of earlier terms', async (t) => {
  const { world, leader, followers } = await settledCluster(t);
  const { service } = leader.running!.node;
  // The followers never hear that the write is committed.
  await world.run(put(service, 'key', '1').then(() => world.cutOff(leader)));
  const isElected = (host: Host): boolean => world.group(host, 0).raft.role === 'leader';
  await world.until('another node is elected', () => followers.some(isElected));
  const next = followers.find(isElected)!.running!.node;
  assert.equal((await world.run(put(next.service, 'key', '2', IF_ABSENT))).code, 'precondition_failed');
});

test('a restarted leader does not apply a write that no other node has received', async (t) => {
  const { world, leader } = await settledCluster(t);
  const { commitIndex } = world.group(leader, 0).raft;
  world.cutOff(leader);
  void world.put(leader, 'key', 'lost');
  // The node logs its commit index periodically.
  await world.scheduler.runFor(3000);
  world.cluster.kill(leader, 'exit');
  await world.run(world.cluster.start(leader));
  const { raft, appliedIndex } = world.group(leader, 0);
  assert.deepEqual([appliedIndex, raft.lastIndex], [commitIndex, commitIndex + 1]);
});

test('only the leader reports a replica as removed, and only after the removal commits', async (t) => {
  const { world, leader, followers } = await settledCluster(t);
  // The cluster would add the replica again.
  for (const { running } of world.cluster.hosts) running!.node.membership.close();
  const [removed, other] = followers;
  const group = world.group(leader, 0);
  const { id } = world.group(removed, 0).raft;
  const ask = ({ running }: Host): Promise<unknown> =>
    world.run(running!.node.membership.handle({ kind: 'gone', members: [[group.groupId, id]] }, removed.name));
  leader.running!.node.host.changeMembers(group, { remove: [id] });
  await world.until('the removal is appended', () => !group.raft.configuration.has(id));
  assert.deepEqual(await ask(leader), { gone: [] });
  await world.until('the removal is committed', () => group.raft.commitIndex === group.raft.lastIndex);
  assert.deepEqual([await ask(leader), await ask(other)], [{ gone: [group.groupId] }, { gone: [] }]);
});

test('a follower installs a snapshot whose chunk arrives in several pieces', async (t) => {
  const limits = { ...ROOMY, snapshotAfterEntries: 5, snapshotChunkBytes: 256 * 1024 };
  const { world, leader, followers } = await settledCluster(t, { limits });
  const [behind] = followers;
  const prng = new Prng(1);
  const incompressible = Buffer.alloc(2100);
  world.cluster.kill(behind, 'exit');
  for (const key of world.keysOf(0, 100)) {
    prng.fill(incompressible);
    assert.equal(await world.run(world.put(leader, key, incompressible.toString('base64'))), 'ok');
  }
  await world.scheduler.runFor(500);
  await world.run(leader.running!.node.engine.flush());
  await world.run(world.cluster.start(behind));
  await world.until('the snapshot is installed', () => behind.running!.node.host.snapshots.received === 1, 5000);
});
