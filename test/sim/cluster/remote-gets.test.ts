import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { CairnError } from '../../../src/base/errors.ts';
import { plantMutations } from '../../../src/base/mutations.ts';
import type { Authenticator } from '../../../src/database/access/authenticator.ts';
import { CONFIRM_TIMEOUT_MS } from '../../../src/database/reads/quorum-reads/peer-ranks.ts';
import { MAX_GETS } from '../../../src/database/reads/quorum-reads/remote-gets.ts';
import { ForwardedGets } from '../../../src/server/api/forwarded/forwarded-gets.ts';

/** By then the partition has its preferred leader, and all nodes know its replicas. */
const SETTLING_MS = 3300;

interface Stage {
  readonly world: StagedCluster;
  readonly leader: Host;
  readonly followers: readonly Host[];
  /** The node without a replica. */
  readonly reader: Host;
}

async function stage(t: TestContext): Promise<Stage> {
  const world = new StagedCluster(1, { nodes: 4, groups: 1 });
  const { cluster } = world;
  t.after(() => cluster.stopAll());
  await world.start();
  await world.scheduler.runFor(SETTLING_MS);
  const leader = cluster.leaderOf(0)!;
  const reader = cluster.hosts.find((host) => !world.group(host, 0).isPresent)!;
  assert.equal(await world.run(world.put(leader, 'key', 'old')), 'ok');
  return { world, leader, reader, followers: cluster.hosts.filter((host) => host !== leader && host !== reader) };
}

function sentRequests({ running }: Host): number {
  return running!.node.peers.counters.sentRequests;
}

test('the gets of a turn cost one request to the leader and one to a follower, and the leader asks nobody', async (t) => {
  const { world, leader, reader } = await stage(t);
  const keys = world.keysOf(0, 5);
  for (const key of keys) assert.equal(await world.run(world.put(leader, key, key)), 'ok');
  const [ofReader, ofLeader] = [sentRequests(reader), sentRequests(leader)];
  const found = await world.run(Promise.all(['absent', ...keys].map((key) => world.get(reader, key))));
  assert.deepEqual(found, [null, ...keys]);
  assert.deepEqual([sentRequests(reader) - ofReader, sentRequests(leader) - ofLeader], [2, 0]);
});

test('more gets than one request holds are all answered', async (t) => {
  const { world, reader } = await stage(t);
  const found = await world.run(Promise.all(Array.from({ length: 2 * MAX_GETS + 1 }, () => world.get(reader, 'key'))));
  assert.deepEqual(new Set(found), new Set(['old']));
});

test('a node without a replica sees a value until it expires', async (t) => {
  const { world, leader, reader } = await stage(t);
  assert.equal(await world.run(world.put(leader, 'key', 'brief', 1)), 'ok');
  assert.equal(await world.run(world.get(reader, 'key')), 'brief');
  await world.scheduler.runFor(2000);
  assert.equal(await world.run(world.get(reader, 'key')), null);
});

test('a leader declines the gets of users without the right, and a follower declines all gets', async (t) => {
  const { world, leader, followers } = await stage(t);
  const refusal = new CairnError('unauthenticated', 'the user was removed');
  const ofUser = (user: string): object => ({ keyRefusal: () => (user === 'ann' ? null : refusal) });
  const access = { isEnabled: true, problem: null, ofUser } as unknown as Authenticator;
  const gets = ['ann', 'bob', ''].map((user) => ({ bytes: Buffer.from('key'), user }));
  const served = async ({ running }: Host): Promise<boolean[]> => {
    const { results } = await world.run(
      new ForwardedGets({ ...running!.node, access }).handle({ partitions: [], gets }),
    );
    return results.map(({ voters }) => voters.length > 0);
  };
  assert.deepEqual(await served(leader), [true, false, false]);
  assert.deepEqual(await served(followers[0]!), [false, false, false]);
});

test('Rule memory-is-budgeted: a leader without memory declines the rest of a large batch', async (t) => {
  const { world, leader, reader } = await stage(t);
  const value = 'x'.repeat(2000);
  assert.equal(await world.run(world.put(leader, 'key', value)), 'ok');
  const { memory } = leader.running!.node;
  memory.share('peer').resize(memory.maxBytes);
  assert.ok(memory.share('peer').tryGrow(memory.maxBytes));
  const sentBefore = sentRequests(reader);
  const found = await world.run(Promise.all(Array.from({ length: 40 }, () => world.get(reader, 'key'))));
  assert.deepEqual(new Set(found), new Set([value]));
  assert.ok(sentRequests(reader) - sentBefore > 2, 'the declined gets are forwarded on their own');
});

/** Neither the old leader nor the reader hears of the next term. */
async function readFromOldLeader(t: TestContext): Promise<unknown> {
  const { world, leader, followers, reader } = await stage(t);
  reader.running!.node.host.leaderOf = () => leader.name;
  world.cutOff(leader, [reader]);
  const next = (): Host | undefined => followers.find((each) => world.group(each, 0).isServing);
  await world.until('another node leads', () => next() !== undefined);
  assert.equal(await world.run(world.put(next()!, 'key', 'new')), 'ok');
  assert.ok(world.group(leader, 0).isServing);
  return world.run(world.get(reader, 'key'));
}

test('Rule pairs-confirm-reads: a node without a replica discards the value of a replaced leader', async (t) => {
  t.after(() => plantMutations([]));
  plantMutations(['raft-check-quorum-skipped']);
  assert.notEqual(await readFromOldLeader(t), 'old');
  plantMutations(['raft-check-quorum-skipped', 'pair-read-any-term']);
  assert.equal(await readFromOldLeader(t), 'old');
});

test('Rule pairs-confirm-reads: a leader with a slow disk waits for a write that its followers have committed', async (t) => {
  const { world, leader, reader } = await stage(t);
  leader.logWriteMs = 100;
  const writing = world.put(leader, 'key', 'new');
  const group = world.group(leader, 0);
  await world.until('the write is committed, but not applied', () => group.appliedIndex < group.raft.commitIndex);
  assert.equal(await world.run(world.get(reader, 'key')), 'new');
  await world.run(writing);
});

test('a node that reaches only the leader reads on, and stops waiting for the followers', async (t) => {
  const { world, leader, reader } = await stage(t);
  world.cutOff(reader, [leader]);
  for (let i = 0; i < 2; i++) assert.equal(await world.run(world.get(reader, 'key')), 'old');
  const beganMs = world.scheduler.nowMs;
  assert.equal(await world.run(world.get(reader, 'key')), 'old');
  assert.ok(world.scheduler.nowMs - beganMs < CONFIRM_TIMEOUT_MS);
});
