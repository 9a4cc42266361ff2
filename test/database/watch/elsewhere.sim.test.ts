import assert from 'node:assert/strict';
import { test } from 'node:test';
import { REVISIONS_PER_MS } from '../../../src/base/times.ts';
import type { Host } from '../../../sim/cluster/host.ts';
import { ROOMY, StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { StagedWatch } from '../../sim/cluster/staged-watch.ts';

/** Five nodes with three replicas of each partition, and a node without one of partition 0. */
async function fiveNodes(historyWindowMs: number): Promise<{ readonly world: StagedCluster; readonly without: Host }> {
  const world = new StagedCluster(1, { nodes: 5, groups: 4, limits: { ...ROOMY, historyWindowMs } });
  await world.start();
  await world.scheduler.runFor(2_000);
  return { world, without: world.cluster.hosts.find((host) => !world.group(host, 0).isPresent)! };
}

/** Writes to partition 0, and merges the tables of all nodes after each write. */
async function writeAndCompact(world: StagedCluster, values: readonly string[]): Promise<void> {
  const [key] = world.keysOf(0, 1);
  for (const value of values) {
    assert.equal(await world.run(world.put(world.cluster.leaderOf(0)!, key!, value)), 'ok');
    await world.scheduler.runFor(20);
    await world.run(Promise.all(world.cluster.hosts.map(({ running }) => running!.node.engine.compact())));
  }
}

const VALUES = Array.from({ length: 20 }, (_, i) => `${i}`);

test('a node without a replica delivers all changes, also when the others keep no history', async () => {
  const { world, without } = await fiveNodes(0);
  const watch = await world.run(StagedWatch.open(without));
  await world.scheduler.runFor(500);
  await writeAndCompact(world, VALUES);
  await world.scheduler.runFor(1_000);
  assert.equal(watch.error, null);
  assert.deepEqual(
    watch.events.map(({ value }) => value),
    VALUES,
  );
  world.cluster.stopAll();
});

test('Rule watches-miss-nothing: a node that was cut off ends its watches when the history is gone, and serves new ones', async () => {
  const { world, without } = await fiveNodes(200);
  const { cluster, scheduler } = world;
  const before = await world.run(StagedWatch.open(without));
  await scheduler.runFor(500);
  world.cutOff(without);
  // The others keep recent changes for a minute, and forget them when they start anew.
  for (const host of cluster.hosts.filter((each) => each !== without)) {
    cluster.kill(host, 'exit');
    await world.run(cluster.start(host));
    await scheduler.runFor(1_000);
  }
  await world.until('every partition has a leader', () => cluster.isWhole);
  await writeAndCompact(world, ['a', 'b']);
  await scheduler.runFor(500);
  await writeAndCompact(world, ['c']);
  cluster.healAll();
  await scheduler.runFor(5_000);
  assert.equal(before.error, 'history_gone');
  const after = await world.run(StagedWatch.open(without));
  await scheduler.runFor(500);
  assert.equal(await world.run(world.put(cluster.leaderOf(0)!, world.keysOf(0, 1)[0]!, 'd')), 'ok');
  await scheduler.runFor(1_000);
  assert.deepEqual(
    after.events.map(({ value }) => value),
    ['d'],
  );
  cluster.stopAll();
});

test('a node without a replica delivers an expiry in time, although its clock is behind that of the leader', async () => {
  const world = new StagedCluster(1, { nodes: 5, groups: 1 });
  await world.start();
  const { cluster, scheduler } = world;
  await scheduler.runFor(2_000);
  const watch = await world.run(StagedWatch.open(cluster.hosts.find((host) => !world.group(host, 0).isPresent)!));
  const leader = cluster.leaderOf(0)!;
  // Several crashes in a row give a revision clock such a lead.
  const leadMs = 12_000;
  const { revisionClock } = leader.running!.node;
  cluster.clocks.crashed(leadMs);
  revisionClock.raise(revisionClock.now() + leadMs * REVISIONS_PER_MS);
  assert.equal(await world.run(world.put(leader, 'session', 'open', 1)), 'ok');
  await scheduler.runFor(2_000);
  assert.deepEqual(watch.story, ['session=open', 'session!']);
  cluster.stopAll();
});
