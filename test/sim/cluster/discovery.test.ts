import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Reached } from '../../../sim/cluster/reached.ts';
import { SimCluster } from '../../../sim/cluster/sim-cluster.ts';
import { drawSwarm } from '../../../sim/cluster/swarm.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { Prng } from '../../../sim/prng.ts';

const CALM = { nodes: 3, replicationFactor: 3, groups: 1, hasMessageFaults: false, faults: new Set<never>() } as const;

function world(t: TestContext) {
  const prng = new Prng(1);
  const scheduler = new Scheduler(prng);
  const swarm = { ...drawSwarm(prng), ...CALM };
  const cluster = new SimCluster({ scheduler, prng: prng.fork(), swarm, reached: new Reached() });
  cluster.discovery = 'always';
  t.after(() => cluster.stopAll());
  const until = async (condition: () => boolean) => assert.ok(await scheduler.runUntil(condition, 30_000));
  const untilMembers = (count: number) =>
    until(() => cluster.hosts.every(({ running }) => running?.node.membership.map?.nodes.length === count));
  const form = async () => {
    void cluster.startAll();
    await untilMembers(3);
  };
  return { cluster, scheduler, until, untilMembers, form };
}

test('empty nodes form their cluster when the last node appears', async (t) => {
  const { cluster, scheduler, untilMembers } = world(t);
  const [late, ...early] = cluster.hosts;
  for (const host of early) void cluster.start(host);
  await scheduler.runFor(120_000);
  assert.ok(early.every(({ hasBegun }) => !hasBegun));
  void cluster.start(late!);
  await untilMembers(3);
});

test('nodes with different lists form no cluster', async (t) => {
  const { cluster, scheduler } = world(t);
  const [late, ...early] = cluster.hosts;
  for (const host of early) void cluster.start(host);
  await scheduler.runFor(1000);
  for (const host of [late!, cluster.add('n4')]) void cluster.start(host);
  await scheduler.runFor(10_000);
  assert.ok(cluster.hosts.every(({ hasBegun }) => !hasBegun));
});

test('Rule discovery-is-unanimous: the initial nodes lose their disks, and form no second cluster', async (t) => {
  const { cluster, scheduler, untilMembers, form } = world(t);
  await form();
  const initial = [...cluster.hosts];
  const added = cluster.add('n4');
  void cluster.start(added);
  await untilMembers(4);
  cluster.kill(added, 'exit');
  for (const host of initial) cluster.loseDisk(host);
  for (const host of initial) void cluster.start(host);
  await scheduler.runFor(120_000);
  void cluster.start(added);
  await scheduler.runFor(5000);
  assert.ok(initial.every(({ hasJoined }) => !hasJoined));
});

test('an initial node that has lost its disk joins after its former member is removed', async (t) => {
  const { cluster, scheduler, untilMembers, form } = world(t);
  await form();
  const lost = cluster.hosts[0]!;
  cluster.loseDisk(lost);
  await scheduler.runFor(5000);
  void cluster.start(lost);
  await scheduler.runFor(3000);
  assert.equal(lost.hasJoined, false);
  await scheduler.run(cluster.otherThan(lost)!.request({ kind: 'state', nodeId: lost.name, state: 'leaving' }), 10_000);
  await untilMembers(3);
});

test('a restarted node lags until it hears its leaders', async (t) => {
  const { cluster, scheduler, until, form } = world(t);
  await form();
  const [host, ...others] = cluster.hosts;
  const lagging = () => host!.running?.node.service.readiness().laggingReplicas;
  cluster.kill(host!, 'exit');
  for (const { name } of others) cluster.network.cut(name, host!.name);
  void cluster.start(host!);
  await scheduler.runFor(2000);
  assert.equal(lagging(), 2);
  cluster.healAll();
  await until(() => lagging() === 0);
});
