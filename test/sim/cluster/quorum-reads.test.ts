import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { portGet } from '../../../sim/cluster/port-get.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { plantMutations } from '../../../src/base/mutations.ts';
import { REVISIONS_PER_MS } from '../../../src/base/times.ts';
import { CONFIRM_TIMEOUT_MS } from '../../../src/database/reads/quorum-reads/peer-ranks.ts';
import { holdsUnlike } from '../../base/holds-unlike.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

/** By then each partition has its preferred leader, and keeps it. */
const SETTLING_MS = 2000;

async function settled(groups: number): Promise<StagedCluster> {
  const world = new StagedCluster(1, { nodes: 3, groups });
  await world.start();
  await world.scheduler.runFor(SETTLING_MS);
  return world;
}

/** Counts the ReadIndex rounds that reads on the node pass from now on. */
function countRounds({ running }: Host): { count: number } {
  const { host } = running!.node;
  const linearize = host.linearize.bind(host);
  const rounds = { count: 0 };
  host.linearize = (group) => {
    if (group.partition >= 0) rounds.count++;
    return linearize(group);
  };
  return rounds;
}

test('the reads of a turn cost one request to each other node and no round, whatever their partitions', async () => {
  const groups = 8;
  const world = await settled(groups);
  const [reader] = world.cluster.hosts as [Host];
  const keys = Array.from({ length: groups }, (_, partition) => world.keysOf(partition, 2)).flat();
  for (const key of keys) assert.equal(await world.run(world.put(reader, key, key)), 'ok');
  const readAll = (): Promise<unknown[]> => world.run(Promise.all(keys.map((key) => world.get(reader, key))));
  // The first reads also start the rounds that bound the age of later stale reads.
  await readAll();
  await world.scheduler.runFor(200);
  const rounds = countRounds(reader);
  const { counters } = reader.running!.node.peers;
  const before = counters.sentRequests;
  assert.deepEqual(await readAll(), keys);
  assert.deepEqual({ rounds: rounds.count, requests: counters.sentRequests - before }, { rounds: 0, requests: 2 });
  world.cluster.stopAll();
});

/** The old leader reaches the others again, but hears of the next term only by their responses. */
async function readThroughOldLeader(): Promise<unknown> {
  const world = await settled(1);
  const { cluster } = world;
  const old = cluster.leaderOf(0)!;
  assert.equal(await world.run(world.put(old, 'key', 'old')), 'ok');
  const { host } = old.running!.node;
  host.receive = () => undefined;
  old.machine.events.pause();
  const next = (): Host | undefined => cluster.hosts.find((each) => each !== old && world.group(each, 0).isServing);
  await world.until('another node leads', () => next() !== undefined);
  assert.equal(await world.run(world.put(next()!, 'key', 'new')), 'ok');
  old.machine.events.resume(false);
  await world.scheduler.runFor(500);
  assert.ok(world.group(old, 0).isServing);
  const found = await world.run(world.get(old, 'key'));
  cluster.stopAll();
  return found;
}

test('Rule pairs-confirm-reads: a leader that was replaced gets no confirmation', async (t) => {
  t.after(() => plantMutations([]));
  plantMutations(['raft-check-quorum-skipped']);
  assert.equal(await readThroughOldLeader(), 'error');
  plantMutations(['raft-check-quorum-skipped', 'pair-read-any-term']);
  assert.equal(await readThroughOldLeader(), 'old');
});

test('Rule pairs-confirm-reads: a follower with a slow disk waits for the write that was answered', () =>
  holdsUnlike('pair-read-before-applied', async () => {
    const world = await settled(1);
    const leader = world.cluster.leaderOf(0)!;
    const slow = world.cluster.hosts.find((host) => host !== leader)!;
    assert.equal(await world.run(world.put(leader, 'key', 'old')), 'ok');
    assert.equal(await world.run(world.get(slow, 'key')), 'old');
    slow.logWriteMs = 300;
    assert.equal(await world.run(world.put(leader, 'key', 'new')), 'ok');
    const found = await world.run(world.get(slow, 'key'));
    world.cluster.stopAll();
    assert.equal(found, 'new');
  }));

test('Rule pairs-confirm-reads: a key that one node has called expired is expired on all', () =>
  holdsUnlike('pair-read-judges-expiry', async () => {
    const world = await settled(1);
    const leader = world.cluster.leaderOf(0)!;
    const [fast, other] = world.cluster.hosts.filter((host) => host !== leader) as [Host, Host];
    assert.equal(await world.run(world.put(leader, 'key', 'value', 2)), 'ok');
    // As after a crash, which leaves the clock of a node up to 3 s ahead.
    const { revisionClock } = fast.running!.node;
    revisionClock.raise(revisionClock.now() + 3000 * REVISIONS_PER_MS);
    const isFound = async ({ running }: Host): Promise<boolean> =>
      (await world.run(portGet(running!, running!.node.service, hashKey(Buffer.from('key'), 1), { at: 0 }))) !== null;
    const found = [await isFound(fast), await isFound(other)];
    world.cluster.stopAll();
    assert.deepEqual(found, [true, true]);
  }));

test('a leader reads on while either follower is cut off', async () => {
  const world = await settled(1);
  const { cluster } = world;
  const leader = cluster.leaderOf(0)!;
  assert.equal(await world.run(world.put(leader, 'key', 'value')), 'ok');
  for (const silent of cluster.hosts.filter((host) => host !== leader)) {
    world.cutOff(silent);
    for (let i = 0; i < 2; i++) assert.equal(await world.run(world.get(leader, 'key')), 'value');
    const beganMs = world.scheduler.nowMs;
    assert.equal(await world.run(world.get(leader, 'key')), 'value');
    assert.ok(world.scheduler.nowMs - beganMs < CONFIRM_TIMEOUT_MS, 'the silent node is asked no more');
    cluster.network.healAll();
    await world.scheduler.runFor(SETTLING_MS);
  }
  cluster.stopAll();
});
