import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { AvailabilityChecker, READ_KINDS, type RequestKind } from '../../../sim/checkers/availability.ts';
import { NEVER_MS } from '../../../sim/cluster/faults/hanging-log.ts';
import { losePackets, slowDownLog, slowDownReads, starve } from '../../../sim/cluster/faults/slow-node.ts';
import type { Host } from '../../../sim/cluster/host.ts';
import type { SimCluster } from '../../../sim/cluster/sim-cluster.ts';
import type { ZoneLayout } from '../../../sim/cluster/zones/zone-layout.ts';
import type { SlowCause } from '../../../src/base/slowness.ts';
import { MIN_RECOVERY_MS } from '../../../src/replication/groups/health/verdict.ts';
import { TimedCluster } from './zones/timed-cluster.ts';

/** Rule healthy-majority-serves applies from this time after a fault begins. */
const GRACE_MS = 5000;
/** Without a fault, the slowest requests take about 25 ms. A wait for the next heartbeat takes up to 100 ms. */
const USUAL_MS = 50;
const RACK: ZoneLayout = { zones: 'aaa', roundTripsMs: {} };

interface Stage {
  readonly world: TimedCluster;
  readonly checker: AvailabilityChecker;
  /** The leader of the etcd keyspace, which is pinned there by its lease. */
  readonly victim: Host;
  readonly healthy: readonly Host[];
}

async function start(t: TestContext, layout = RACK, leaderZone: string | null = null): Promise<Stage> {
  const world = new TimedCluster(layout);
  t.after(() => world.cluster.stopAll());
  await world.settle(leaderZone);
  const checker = await AvailabilityChecker.open(world);
  const { hosts } = world.cluster;
  await checker.load({ hosts, durationMs: 1000, kinds: ['put'] });
  for (const { running } of hosts) await world.run(running!.node.engine.flush());
  const victim = hosts.find(({ running }) => running!.node.etcd.keyspace.group.isServing)!;
  return { world, checker, victim, healthy: hosts.filter((host) => host !== victim) };
}

function ledBy({ running }: Host): number {
  return running!.node.host.allGroups.filter(({ role }) => role === 'leader').length;
}

function termsOn({ running }: Host): number[] {
  return running!.node.host.allGroups.map(({ raft }) => raft.term);
}

/** The slow nodes and their causes, as the status of this node shows them. */
function slowNodesOn({ running }: Host): string[] {
  const status = running!.node.service.status();
  return [status, ...status.peers].flatMap(({ nodeId, slow }) => (slow ? `${nodeId} ${slow.cause}` : []));
}

interface Scenario {
  readonly cause: SlowCause;
  readonly inflict: (host: Host, cluster: SimCluster) => unknown;
  /** The requests during the first seconds of the fault. */
  readonly load: readonly RequestKind[];
  readonly layout?: ZoneLayout;
}

const SCENARIOS: Readonly<Record<string, Scenario>> = {
  'syncs slowly': { cause: 'log', inflict: (host) => slowDownLog(host, 2000), load: ['put', 'range'] },
  'has a hanging disk while nobody writes': { cause: 'log', inflict: (host) => slowDownLog(host, NEVER_MS), load: [] },
  'has a hanging disk in a cluster of five': {
    cause: 'log',
    inflict: (host) => slowDownLog(host, NEVER_MS),
    load: ['lease'],
    layout: { ...RACK, zones: 'aaaaa' },
  },
  'reads its tables slowly': { cause: 'tables', inflict: (host) => slowDownReads(host, 1000), load: [] },
  'has a tenth of the CPU': { cause: 'cpu', inflict: (host, cluster) => starve(cluster, host), load: ['put'] },
};

async function servesAsUsual({ checker, healthy }: Stage): Promise<void> {
  const { durationsMs } = await checker.check({ hosts: healthy, durationMs: 1000 });
  // A watch also waits for the next periodic read timestamp.
  durationsMs.delete('watch');
  for (const [kind, times] of durationsMs) assert.ok(Math.max(...times) <= USUAL_MS, `${kind}: ${times.join(', ')}`);
}

for (const [fault, { cause, inflict, load, layout }] of Object.entries(SCENARIOS)) {
  test(`Rule healthy-majority-serves: nobody waits for a node that ${fault}`, async (t) => {
    const stage = await start(t, layout);
    const { world, checker, victim, healthy } = stage;
    inflict(victim, world.cluster);
    void checker.send({ hosts: healthy, durationMs: GRACE_MS, kinds: load });
    await world.scheduler.runFor(GRACE_MS);
    assert.equal(ledBy(victim), 0);
    await servesAsUsual(stage);
    for (const host of world.cluster.hosts) assert.deepEqual(slowNodesOn(host), [`${victim.name} ${cause}`]);
  });
}

test('Rule slow-node-leads-nothing: a node that loses packets hands over', async (t) => {
  const stage = await start(t);
  const { world, victim, healthy } = stage;
  losePackets(world.cluster, victim, 0.1);
  await world.until('the node leads nothing', () => ledBy(victim) === 0 && slowNodesOn(victim).length > 0, 20_000);
  await world.scheduler.runFor(2000);
  await servesAsUsual(stage);
  assert.deepEqual(slowNodesOn(healthy[0]!), [`${victim.name} network`]);
});

test('Rule healthy-majority-serves: nobody waits for a node whose disk is full', async (t) => {
  const stage = await start(t);
  const { world, victim, healthy } = stage;
  const { disk } = victim.machine;
  disk.capacityBytes = disk.usedBytes;
  for (let i = 0; i < 200 && !victim.running!.node.host.proposing.isUnable; i++)
    await world.run(world.put(healthy[0]!, `fill${i}`, 'x'.repeat(3000)));
  await world.scheduler.runFor(GRACE_MS);
  await servesAsUsual(stage);
  assert.deepEqual(slowNodesOn(healthy[0]!), [`${victim.name} disk_full`]);
});

test('a node whose disk hangs serves its own clients through the other nodes', async (t) => {
  const { world, checker, victim } = await start(t);
  slowDownLog(victim, NEVER_MS);
  await world.scheduler.runFor(GRACE_MS);
  await checker.check({ hosts: [victim], durationMs: 1000 });
});

test('Rule slow-node-leads-nothing: leaders leave a slow leader zone, and return only after its recovery', async (t) => {
  const layout = { zones: 'abc', roundTripsMs: { ab: 30, ac: 150, bc: 150 } };
  const { world, checker, victim, healthy } = await start(t, layout, 'a');
  const heal = slowDownLog(victim, 2000);
  await world.scheduler.runFor(GRACE_MS);
  await checker.check({ hosts: healthy, durationMs: 500, boundMs: 2000, kinds: READ_KINDS });
  heal();
  assert.ok(!(await world.scheduler.runUntil(() => ledBy(victim) > 0, MIN_RECOVERY_MS - 2000)));
  await world.until('the leaders return', () => healthy.every((host) => ledBy(host) === 0), 15_000);
  assert.deepEqual(slowNodesOn(healthy[0]!), []);
});

test('Rule slow-node-leads-nothing: a recovering node leaves elections to the healthy node', async (t) => {
  const { world, victim, healthy } = await start(t);
  const heal = slowDownReads(victim, 500);
  await world.scheduler.runFor(GRACE_MS);
  heal();
  world.cluster.kill(healthy[0]!, 'exit');
  assert.ok(!(await world.scheduler.runUntil(() => ledBy(victim) > 0, GRACE_MS)));
  assert.equal(ledBy(healthy[1]!), world.cluster.groups + 1);
});

test('Rule recovery-within-5-s: a slow node is elected if it has the only complete log', async (t) => {
  const { world, victim, healthy } = await start(t);
  slowDownReads(victim, 100);
  await world.until('the node has handed over', () => ledBy(victim) === 0 && world.cluster.isWhole, 10_000);
  const leader = world.cluster.leaderOf(0)!;
  const behind = healthy.find((host) => host !== leader)!;
  const [key] = world.keysOf(0, 1);
  world.cutOff(behind, [victim]);
  assert.equal(await world.run(world.put(leader, key!, 'kept')), 'ok');
  world.cluster.kill(leader, 'power-loss');
  await world.until('the healthy node leads', () => world.cluster.leaderOf(0) === behind, GRACE_MS);
  assert.equal(await world.run(world.get(behind, key!)), 'kept');
});

for (const [fault, writeMs] of Object.entries({ 'are slow': 200, hang: NEVER_MS })) {
  test(`Rule slow-node-leads-nothing: no node counts as slow if all disks ${fault}`, async (t) => {
    const { world, checker, victim } = await start(t);
    const { hosts } = world.cluster;
    const terms = termsOn(victim);
    for (const host of hosts) slowDownLog(host, writeMs);
    await checker.load({ hosts: [victim], durationMs: 8000, kinds: ['put'] });
    assert.deepEqual(slowNodesOn(victim), []);
    // A leader steps down if no follower can store the clock bound for a read.
    if (writeMs < NEVER_MS) assert.deepEqual(termsOn(victim), terms);
  });
}
