// All times are simulated, and the nodes tick as in production.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { ROOMY, StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { clusterMapOf } from '../../../src/server/node/serve-clients.ts';

const SEEDS = Array.from({ length: Number(process.env['CAIRN_TEST_SEEDS'] ?? 3) }, (_, i) => i + 1);

class World extends StagedCluster {
  static async start(seed: number, groups: number): Promise<World> {
    const layout = { zones: 'aaa', roundTripsMs: {}, startsUnnamed: true };
    const limits = { ...ROOMY, snapshotAfterEntries: 100 };
    const world = new World(seed, { nodes: 3, groups, limits }, undefined, undefined, layout);
    await world.start();
    await world.scheduler.runFor(6000 + 37 * seed);
    return world;
  }

  get leader(): Host {
    return this.cluster.leaderOf(0)!;
  }

  get followers(): Host[] {
    return this.cluster.hosts.filter((host) => host !== this.leader);
  }

  /** Fails unless each group of the leader gets a new leader within the limit, in one election. */
  async expectFailover(limitMs: number, fail: (leader: Host) => void): Promise<Host[]> {
    const { leader, followers } = this;
    const led = this.groupsOf(leader).filter(({ isServing }) => isServing);
    const terms = led.map(({ raft }) => raft.term + 1);
    const successors = () =>
      led.map(({ partition }) => followers.find((host) => this.group(host, partition).isServing));
    fail(leader);
    await this.until('the groups have new leaders', () => !successors().includes(undefined), limitMs);
    const found = successors() as Host[];
    assert.deepEqual(
      led.map(({ partition }, i) => this.group(found[i]!, partition).raft.term),
      terms,
    );
    this.cluster.stopAll();
    return found;
  }
}

for (const groups of [1, 16]) {
  test(`rule crash-is-noticed-at-once: a killed leader of ${groups} partitions is replaced within 100 ms`, async () => {
    for (const seed of SEEDS) {
      const world = await World.start(seed, groups);
      await world.expectFailover(100, (leader) => world.cluster.kill(leader, 'exit'));
    }
  });

  test(`rule crash-is-noticed-at-once: a silent leader of ${groups} partitions is replaced within 1.2 s`, async () => {
    for (const seed of SEEDS) {
      const world = await World.start(seed, groups);
      await world.expectFailover(1200, (leader) => world.cluster.kill(leader, 'power-loss'));
    }
  });
}

test('rule crash-is-noticed-at-once: a killed leader whose address drops packets is replaced within 400 ms', async () => {
  const world = await World.start(1, 1);
  const { followers } = world;
  await world.expectFailover(400, (leader) => {
    world.cluster.kill(leader, 'exit');
    for (const { name } of followers) world.cluster.network.cut(name, leader.name);
  });
});

test('rule rivals-give-way: the follower with the longer log wins at once, although it was ignored at first', async () => {
  for (const seed of SEEDS) {
    const world = await World.start(seed, 1);
    const [complete, behind] = (seed % 2 === 0 ? world.followers : world.followers.toReversed()) as [Host, Host];
    const { leader } = world;
    const { host } = complete.running!.node;
    world.cluster.network.cut(leader.name, behind.name);
    await world.run(world.put(leader, 'a', 'b'));
    const [winner] = await world.expectFailover(100, () => {
      world.cutOff(leader);
      world.scheduler.schedule(5, () => host.peerGone(leader.name));
      world.scheduler.schedule(25, () => behind.running!.node.host.peerGone(leader.name));
    });
    assert.equal(winner, complete);
  }
});

test('rule rivals-give-way: the survivors share the partitions of a killed leader', async () => {
  for (const seed of SEEDS) {
    const world = await World.start(seed, 32);
    const { followers } = world;
    // Both survivors notice the crash at the same moment, so they are rivals in every partition.
    const successors = await world.expectFailover(100, (leader) => {
      world.cutOff(leader);
      world.scheduler.schedule(5, () => followers.forEach(({ running }) => running!.node.host.peerGone(leader.name)));
    });
    const share = successors.filter((host) => host === successors[0]).length / successors.length;
    assert.ok(share > 0.25 && share < 0.75, `one survivor leads ${share} of ${successors.length} partitions`);
  }
});

test('rule reset-deposes-no-leader: no election follows when all connections of the leader are reset', async () => {
  for (const seed of SEEDS) {
    const world = await World.start(seed, 1);
    const { leader, followers } = world;
    const { raft } = world.group(leader, 0);
    const { term } = raft;
    for (const { name } of followers) world.cluster.network.streams.breakConnections(leader.name, name);
    await world.scheduler.runFor(3000);
    assert.deepEqual([raft.role, raft.term], ['leader', term]);
    world.cluster.stopAll();
  }
});

test('rule caught-up-means-applied: a returning node lags until it has the entries that it has missed', async () => {
  const world = await World.start(1, 1);
  const { leader } = world;
  const [gone] = world.followers as [Host];
  const isLagging = (host: Host): boolean => host.running!.node.service.readiness().laggingReplicas !== 0;
  world.cluster.kill(gone, 'exit');
  for (let i = 0; i < 60; i++) await world.run(world.put(leader, `k${i}`, 'x'.repeat(2000)));
  const { commitIndex } = world.group(leader, 0).raft;
  world.cluster.network.streams.setLink(leader.name, gone.name, { bytesPerMs: 40 });
  await world.run(world.cluster.start(gone));
  const voterCount = () => clusterMapOf(gone.running!.node).voters![0]!.nodes!.length;
  await world.until('the node knows its leader', () => world.group(gone, 0).raft.leader !== 0);
  assert.equal(voterCount(), 0, 'no client returns to the node yet');
  await world.until('the node has caught up', () => !isLagging(gone));
  assert.equal(voterCount(), 3);
  assert.ok(world.group(gone, 0).appliedIndex >= commitIndex);
  for (let i = 0; i < 50; i++) {
    await world.run(world.put(leader, 'a', 'b'));
    assert.equal(world.cluster.hosts.some(isLagging), false, 'steady writes make no node lag');
  }
  world.cluster.stopAll();
});

test('a follower that loses all its peers does not take its leader for crashed', async (t) => {
  const world = await World.start(1, 1);
  const [alone] = world.followers as [Host];
  const { mock } = t.mock.method(alone.running!.node.host, 'peerGone');
  world.cutOff(alone);
  await world.scheduler.runFor(3000);
  assert.equal(mock.callCount(), 0);
  world.cluster.stopAll();
});

test('rule caught-up-means-applied: a follower lags after it has lost its connection to the leader', async () => {
  const world = await World.start(1, 1);
  const [follower] = world.followers as [Host];
  const lagging = (): number | undefined => follower.running!.node.service.readiness().laggingReplicas;
  assert.equal(lagging(), 0);
  world.cluster.network.streams.breakConnections(follower.name, world.leader.name);
  await world.until('the follower lags', () => lagging() !== 0, 100);
  await world.until('the follower has caught up', () => lagging() === 0);
  world.cluster.stopAll();
});
