import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { COPIED } from '../../../src/replication/groups/entry-kinds.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

/** 1.1 MB in segments of 64 KiB. */
const WRITES = 400;
const FEW_SEGMENTS = 8;

async function fill(world: StagedCluster, partition: number): Promise<void> {
  const [key] = world.keysOf(partition, 1);
  for (let i = 0; i < WRITES; i++) {
    const leader = world.cluster.leaderOf(partition)!;
    assert.equal(await world.run(world.put(leader, key!, 'x'.repeat(2800))), 'ok');
  }
}

function segmentsOf(host: Host): number {
  return host.running!.node.log.segmentCount;
}

test('Rule recycled-bytes-stay-dead: entries that another leader replaced keep no segment', async () => {
  const world = new StagedCluster(1, { nodes: 3, groups: 2 });
  await world.start();
  const { cluster, scheduler } = world;
  await scheduler.runFor(1000);
  const quiet = cluster.leaderOf(0)!;
  const [key] = world.keysOf(0, 1);
  world.cutOff(quiet);
  for (let i = 0; i < 60; i++) void world.put(quiet, key!, 'in vain');
  await scheduler.runFor(3000);
  cluster.healAll();
  await world.until('every partition has a leader', () => cluster.isWhole);
  await fill(world, 1);
  for (const host of cluster.hosts) assert.ok(segmentsOf(host) <= FEW_SEGMENTS, `${host.name}: ${segmentsOf(host)}`);
  cluster.stopAll();
});

test('Rule recycled-bytes-stay-dead: a partition without a quorum keeps no segment, and finds its last entries after a restart', async () => {
  const world = new StagedCluster(1, { nodes: 5, groups: 8 });
  await world.start();
  const { cluster, scheduler } = world;
  await scheduler.runFor(2000);
  const leader = cluster.leaderOf(0)!;
  const dead = world
    .group(leader, 0)
    .raft.configuration.members.filter(({ nodeId }) => nodeId !== leader.name)
    .map(({ nodeId }) => world.host(nodeId));
  const [key] = world.keysOf(0, 1);
  for (const host of dead) cluster.kill(host, 'exit');
  // More than the log's ring holds, while it still leads.
  for (let i = 0; i < 30; i++) {
    void world.put(leader, key!, 'x'.repeat(2800));
    if (i % 5 === 4) await scheduler.runFor(15);
  }
  await scheduler.runFor(8000);
  const { lastIndex, commitIndex } = world.group(leader, 0).raft;
  assert.ok(lastIndex - commitIndex > 25);
  const led = world.groupsOf(leader).findIndex((group, i) => group.isPresent && cluster.leaderOf(i) !== undefined);
  await fill(world, led);
  assert.ok(segmentsOf(leader) <= FEW_SEGMENTS, `${segmentsOf(leader)} segments`);
  // At the end, and in the middle of writing the entries again.
  for (const copied of [0, 1, 20]) {
    if (copied > 0) await untilCopied(world, leader, led, copied);
    cluster.kill(leader, 'power-loss');
    await world.run(cluster.start(leader));
    const { raft } = world.group(leader, 0);
    assert.equal(raft.lastIndex, lastIndex);
    assert.equal(raft.repairing, false);
  }
  cluster.stopAll();
});

/** Fills the log with writes to `partition` until so many entries of others were written again. */
async function untilCopied(world: StagedCluster, host: Host, partition: number, count: number): Promise<void> {
  const { log } = host.running!.node;
  const reserveEntry = log.reserveEntry.bind(log);
  let copied = 0;
  log.reserveEntry = (group, replicaId, term, index, revision, kind, ...rest) => {
    if ((kind & COPIED) !== 0) copied++;
    return reserveEntry(group, replicaId, term, index, revision, kind, ...rest);
  };
  await world.until('the partition is led again', () => world.cluster.leaderOf(partition) !== undefined);
  const [key] = world.keysOf(partition, 1);
  for (let i = 0; copied < count; i++) {
    assert.ok(i < 4 * WRITES, 'the log is full of writes, and nothing was written again');
    await world.run(world.put(world.cluster.leaderOf(partition)!, key!, 'x'.repeat(2800)));
  }
}

test('Rule recycled-bytes-stay-dead: a replica that has left keeps its log until the manifest knows that it has, and no longer', async () => {
  const world = new StagedCluster(1, { nodes: 3, groups: 8 });
  await world.start();
  const { cluster } = world;
  const founders = [...cluster.hosts];
  for (let partition = 0; partition < 8; partition++) {
    const [key] = world.keysOf(partition, 1);
    assert.equal(await world.run(world.put(cluster.leaderOf(partition)!, key!, 'first')), 'ok');
  }
  const lastIndexes = world.groupsOf(founders[0]!).map(({ raft }) => raft.lastIndex);
  void cluster.start(cluster.add('n4'));
  const left = (): { host: Host; partition: number } | undefined =>
    founders
      .map((host) => ({ host, partition: world.groupsOf(host).findIndex(({ isPresent }) => !isPresent) }))
      .find(({ partition }) => partition >= 0);
  await world.until('a replica has moved to the new node', () => left() !== undefined);
  const { host, partition } = left()!;
  await fill(
    world,
    world.groupsOf(host).findIndex(({ isPresent }) => isPresent),
  );
  assert.ok(segmentsOf(host) <= FEW_SEGMENTS, `${segmentsOf(host)} segments`);
  cluster.kill(host, 'power-loss');
  await world.run(cluster.start(host));
  const { isPresent, raft } = world.group(host, partition);
  assert.ok(!isPresent || raft.lastIndex >= lastIndexes[partition]!, `its log ends at ${raft.lastIndex}`);
  cluster.stopAll();
});
