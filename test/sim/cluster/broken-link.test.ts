import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { AvailabilityChecker } from '../../../sim/checkers/availability.ts';
import { BROKEN_LINK_GRACE_MS } from '../../../sim/cluster/faults/broken-link.ts';
import { NEVER_MS } from '../../../sim/cluster/faults/hanging-log.ts';
import { cutPairs } from '../../../sim/cluster/faults/inflict.ts';
import { slowDownLog } from '../../../sim/cluster/faults/slow-node.ts';
import type { Host } from '../../../sim/cluster/host.ts';
import { ROOMY, StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { ZonedCluster } from '../../../sim/cluster/zones/zoned-cluster.ts';
import { MIN_RECOVERY_MS } from '../../../src/replication/groups/health/verdict.ts';
import { requestSplit } from '../../database/splits/splitting.ts';

const RULE = 'leaders-reach-all-nodes';

/** A cluster with the ticks of production. */
class Stage extends StagedCluster {
  readonly zones: ZonedCluster;
  checker!: AvailabilityChecker;

  constructor(zones: string, groups: number) {
    const layout = { zones, roundTripsMs: { ab: 2, ac: 2, bc: 2 } };
    const limits = { ...ROOMY, historyWindowMs: 600_000 };
    super(1, { nodes: zones.length, groups, limits }, undefined, undefined, layout);
    this.zones = new ZonedCluster(this.cluster, this.scheduler, layout);
  }

  /** Returns the leader of partition 0 first, and the leader of the meta group as early as possible. */
  hostsByRole(): [Host, Host, Host, ...Host[]] {
    return [...new Set([this.cluster.leaderOf(0)!, this.metaLeader()!, ...this.cluster.hosts])] as [Host, Host, Host];
  }

  cut(a: Host, b: Host): () => void {
    return cutPairs(this.cluster, [a.name], [b.name]);
  }

  /** The terms of all replicas, which every change of a leader raises. */
  terms(): number[][] {
    return this.cluster.hosts.map(({ running }) => running!.node.host.allGroups.map(({ raft }) => raft.term));
  }

  async servesWithoutElections(hosts: readonly Host[] = this.cluster.hosts): Promise<void> {
    const terms = this.terms();
    await this.checker.check({ hosts, durationMs: 1500, rule: RULE });
    assert.deepEqual(this.terms(), terms);
  }
}

async function start(t: TestContext, zones = 'aaa', groups = 4): Promise<Stage> {
  const world = new Stage(zones, groups);
  t.after(() => world.cluster.stopAll());
  await world.start();
  await world.run(world.zones.settled());
  world.checker = await AvailabilityChecker.open(world);
  await world.scheduler.runFor(2000);
  return world;
}

function ledBy({ running }: Host): number {
  return running?.node.host.allGroups.filter(({ role }) => role === 'leader').length ?? 0;
}

/** The broken links in the status of this node, each once from both ends. */
function linksOn({ running }: Host): string[] {
  const status = running!.node.service.status();
  const links = [status, ...status.peers].flatMap(({ nodeId, brokenLinks = [] }) =>
    brokenLinks.map((other) => `${nodeId} ${other}`),
  );
  return links.sort();
}

type Break = (world: Stage, a: Host, b: Host, t: TestContext) => unknown;

const BREAKS = {
  'in both directions': (world, a, b) => world.cut(a, b),
  'for the packets of one direction': (world, a, b) => world.cluster.network.cut(b.name, a.name),
  'for the connections that one node opens': ({ cluster }, a, b, t) => {
    const { peers } = b.running!.node;
    const addressOf = peers.addressOf.bind(peers);
    t.mock.method(peers, 'addressOf', (nodeId: string) =>
      nodeId === a.name ? { host: a.name, port: 1 } : addressOf(nodeId),
    );
    cluster.network.streams.breakConnections(a.name, b.name);
  },
} satisfies Record<string, Break>;

for (const [zones, groups, how] of [
  ['aaa', 1, 'in both directions'],
  ['aaa', 4, 'for the packets of one direction'],
  ['aaa', 4, 'for the connections that one node opens'],
  ['aaaaa', 1, 'for the packets of one direction'],
  ['aaaaa', 8, 'in both directions'],
] as const) {
  const shape = `${zones.length} nodes with a partition count of ${groups}`;
  test(`Rule leaders-reach-all-nodes: ${shape} serve while a link is broken ${how}`, async (t) => {
    const world = await start(t, zones, groups);
    const [a, b] = world.hostsByRole();
    BREAKS[how](world, a, b, t);
    void world.checker.send({ hosts: world.cluster.hosts, durationMs: 7000, intervalMs: 900 });
    await world.scheduler.runFor(BROKEN_LINK_GRACE_MS);
    assert.deepEqual([ledBy(a), ledBy(b)], [0, 0]);
    await world.servesWithoutElections();
    const ends = [`${a.name} ${b.name}`, `${b.name} ${a.name}`].sort();
    for (const host of world.cluster.hosts) assert.deepEqual(linksOn(host), ends);
  });
}

test('Rule leaders-reach-all-nodes: writes, the leader zone and an operator move no leader back before the link works', async (t) => {
  const world = await start(t, 'abc', 2);
  await world.run(world.zones.setLeaderZone('a'));
  await world.run(world.zones.ledFrom('a'));
  const [a, b, c] = world.hostsByRole();
  const heal = world.cut(a, b);
  await world.scheduler.runFor(BROKEN_LINK_GRACE_MS);
  const terms = world.terms();
  await world.checker.check({ hosts: [a], durationMs: 2000, intervalMs: 20, kinds: ['put'], rule: RULE });
  await assert.rejects(world.run(c.running!.node.membership.lead(0, a.name)), { code: 'leadership_refused' });
  await world.scheduler.runFor(MIN_RECOVERY_MS);
  heal();
  await world.scheduler.runFor(MIN_RECOVERY_MS - 2000);
  assert.deepEqual(world.terms(), terms);
  await world.until('the leaders return', () => ledBy(c) === 0, 10_000);
  assert.deepEqual(linksOn(c), []);
});

test('Rule leaders-reach-all-nodes: planned restarts give no group to an end of the link', async (t) => {
  const world = await start(t, 'aaaaa', 8);
  const [a, b] = world.hostsByRole();
  world.cut(a, b);
  await world.scheduler.runFor(BROKEN_LINK_GRACE_MS);
  const leaders = new Set<string>();
  world.cluster.watchElections(({ node }) => void leaders.add(node));
  for (const host of [a, b]) {
    await world.run(host.running!.node.host.leadership.handOver(1000));
    world.cluster.kill(host, 'exit');
    await world.scheduler.runFor(2000);
    await world.run(world.cluster.start(host));
    await world.scheduler.runFor(5000);
  }
  assert.deepEqual([...leaders], []);
  await world.servesWithoutElections();
  const stopping = world.metaLeader()!;
  await world.run(stopping.running!.node.host.leadership.handOver(1000));
  assert.ok(![a, b, stopping].includes(world.metaLeader()!));
});

test('Rule leaders-reach-all-nodes: the third node gives no group back while its pongs are late', async (t) => {
  const world = await start(t);
  const [a, b, c] = world.hostsByRole();
  world.cut(a, b);
  await world.scheduler.runFor(BROKEN_LINK_GRACE_MS);
  const terms = world.terms();
  t.mock.method(c.running!.node.peers, 'isSuspected', () => true);
  await world.scheduler.runFor(2000);
  assert.equal(linksOn(c).length, 2);
  assert.deepEqual(world.terms(), terms);
});

test('Rule slow-node-leads-nothing: the ends of a link that works again take over from a hanging disk', async (t) => {
  const world = await start(t);
  const [a, b, c] = world.hostsByRole();
  const heal = world.cut(a, b);
  await world.scheduler.runFor(BROKEN_LINK_GRACE_MS);
  heal();
  await world.scheduler.runFor(5000);
  slowDownLog(c, NEVER_MS);
  await world.scheduler.runFor(6000);
  assert.equal(linksOn(a).length, 2);
  assert.equal(ledBy(c), 0);
  await world.servesWithoutElections([a, b]);
});

test('a node that does not know a dead peer is no witness of a broken link', async (t) => {
  const world = await start(t);
  const [a, lagging, dead] = world.hostsByRole();
  t.mock.getter(lagging.running!.node.peers, 'peerIds', () => [a.name]);
  world.cluster.kill(dead, 'power-loss');
  assert.ok(!(await world.scheduler.runUntil(() => linksOn(a).length > 0, 8000)));
});

test('a requested split waits until no link is broken, and names the link', async (t) => {
  const world = await start(t, 'aaa', 1);
  const [a, b, c] = world.hostsByRole();
  const heal = world.cut(a, b);
  await world.scheduler.runFor(BROKEN_LINK_GRACE_MS);
  await requestSplit(world, 2);
  await world.scheduler.runFor(5000);
  const { stage, problem } = c.running!.node.membership.map!.split!;
  assert.equal(stage, 'waiting');
  assert.ok(problem?.startsWith(`nodes ${[a.name, b.name].sort().join(', ')} have a broken link`), problem);
  heal();
  await world.until('the split ends', () => c.running?.node.host.groups.length === 2, 2 * MIN_RECOVERY_MS);
});

test('if every voter of a partition has a broken link, its leader stays, and serves the nodes that reach it', async (t) => {
  const world = await start(t, 'aaaaa', 1);
  const { hosts } = world.cluster;
  const [leader] = world.hostsByRole();
  const [second, third] = hosts.filter((host) => host !== leader && world.group(host, 0).isPresent);
  const [cutOff] = hosts.filter((host) => !world.group(host, 0).isPresent);
  world.cut(leader, cutOff!);
  world.cut(second!, third!);
  await world.scheduler.runFor(BROKEN_LINK_GRACE_MS);
  assert.equal(world.cluster.leaderOf(0), leader);
  await world.servesWithoutElections(hosts.filter((host) => host !== cutOff));
  assert.equal(await world.run(world.put(cutOff!, 'key', 'value')), 'unavailable');
});

test('a node that is down, or cut off from all others, is no broken link', async (t) => {
  const world = await start(t);
  const [a, b, c] = world.hostsByRole();
  const hasBrokenLink = (): boolean => [a, b, c].some((host) => host.running !== null && linksOn(host).length > 0);
  world.cutOff(a);
  assert.ok(!(await world.scheduler.runUntil(hasBrokenLink, 8000)));
  world.cluster.network.healAll();
  assert.ok(!(await world.scheduler.runUntil(hasBrokenLink, 5000)));
  world.cluster.kill(b, 'power-loss');
  assert.ok(!(await world.scheduler.runUntil(hasBrokenLink, 8000)));
});
