import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

/** Shorter than the silence after which a node counts as lost. */
const SETTLING_MS = 1500;

class World extends StagedCluster {
  constructor(seed: number) {
    super(seed, { nodes: 5, groups: 8 });
  }

  /** The number of partitions that have a replica on the node, as their leaders know. */
  heldBy({ name }: Host): number {
    const led = this.cluster.hosts.flatMap((host) => this.groupsOf(host)).filter(({ isServing }) => isServing);
    return led.filter(({ raft }) => raft.configuration.members.some(({ nodeId }) => nodeId === name)).length;
  }

  /** Through a node that runs. */
  async askToLeave(host: Host): Promise<void> {
    const membership = this.cluster.otherThan(host)!;
    await this.run(membership.request({ kind: 'state', nodeId: host.name, state: 'leaving' }));
  }

  stateOf({ name }: Host): string | undefined {
    const { membership } = this.metaLeader()!.running!.node;
    return membership.map?.nodes.find(({ nodeId }) => nodeId === name)?.state;
  }
}

test('a leaving node ends only when it holds no data any more, also while another one is lost', async () => {
  const world = new World(1);
  await world.start();
  const [leaving, , dead] = world.cluster.hosts;
  // Some of the data should move there next.
  world.cluster.kill(dead!, 'exit');
  await world.askToLeave(leaving!);
  let held = NaN;
  await world.until('the node leaves', () => {
    if (!leaving!.isGone) held = world.heldBy(leaving!);
    return leaving!.isGone;
  });
  assert.equal(held, 0);
  world.cluster.stopAll();
});

test('two nodes that are lost at once are both replaced, and stay lost under the next leader', async () => {
  const world = new World(2);
  await world.start();
  const dead = world.cluster.hosts.filter((host) => host !== world.metaLeader()).slice(0, 2);
  for (const host of dead) world.cluster.kill(host, 'exit');
  const areLost = (): boolean =>
    world.metaLeader() !== undefined && dead.every((host) => world.stateOf(host) === 'lost');
  await world.until('both are lost', areLost);
  const before = world.metaLeader()!;
  const { raft } = before.running!.node.host.meta;
  raft.transferLeadership(raft.progress.find(({ id, caughtUp }) => caughtUp && raft.configuration.isVoter(id))!.id);
  await world.until('another node leads the map', () => ![undefined, before].includes(world.metaLeader()));
  await world.scheduler.runFor(SETTLING_MS);
  assert.ok(areLost());
  world.cluster.stopAll();
});

test('a node is lost also while another one leaves and a partition has no quorum', async () => {
  const world = new World(4);
  await world.start();
  const leader = world.metaLeader()!;
  const shared = world.groupsOf(leader).find(({ isPresent }) => isPresent)!;
  const names = shared.raft.configuration.members.map(({ nodeId }) => nodeId);
  const [leaving, dead] = names.filter((name) => name !== leader.name).map((name) => world.host(name));
  world.cluster.kill(leaving!, 'exit');
  world.cluster.kill(dead!, 'exit');
  await world.askToLeave(leaving!);
  await world.until('it is lost', () => world.metaLeader() !== undefined && world.stateOf(dead!) === 'lost', 30_000);
  world.cluster.stopAll();
});

test('a node that ends as soon as the map has it is lost like any other', async () => {
  const world = new World(3);
  await world.start();
  const joining = world.cluster.add('n6');
  void world.cluster.start(joining);
  await world.until('the map has it', () => world.metaLeader() !== undefined && world.stateOf(joining) === 'active');
  world.cluster.kill(joining, 'exit');
  await world.until('it is lost', () => world.metaLeader() !== undefined && world.stateOf(joining) === 'lost');
  world.cluster.stopAll();
});

test('a leader that gives its only place to another node goes on when the messages about it are lost', async () => {
  const world = new StagedCluster(4, { nodes: 3, groups: 1, replicationFactor: 1 });
  await world.start();
  const leader = world.cluster.leaderOf(0)!;
  void world.leave(leader);
  const hasGivenAway = (): boolean => {
    const { members } = world.group(leader, 0).raft.configuration;
    return members.length === 1 && members[0]!.nodeId !== leader.name;
  };
  assert.ok(await world.scheduler.runUntil(hasGivenAway, 30_000), 'the partition moves');
  // For longer than connections live without an answer, so that what was sent is lost.
  world.cutOff(leader);
  await world.scheduler.runFor(6_000);
  world.cluster.healAll();
  await world.until('the other node leads', () => (world.cluster.leaderOf(0) ?? leader) !== leader, 8_000);
  world.cluster.stopAll();
});
