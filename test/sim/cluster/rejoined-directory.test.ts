import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { plantMutations } from '../../../src/base/mutations.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

const PARTITIONS = 8;

/**
 * A leader is paused and replaced. Another member loses its disk, is removed, and joins again with
 * an empty directory. Then the old leader wakes and reaches only that node. If nothing tells the
 * two apart, it counts the new directory as the old member. Resolves with what it reads then.
 */
async function readsOfTheOldLeader(): Promise<unknown[]> {
  const world = new StagedCluster(1, { nodes: 5, groups: PARTITIONS });
  await world.start();
  const { cluster, scheduler } = world;
  await scheduler.runFor(2000);
  // One node goes and two come, so that some partitions get members that were added.
  await world.run(world.leave(cluster.hosts[4]!));
  await world.run(cluster.start(cluster.add('n6')));
  await world.run(cluster.start(cluster.add('n7')));
  await scheduler.runFor(15_000);
  const { partition, leader, lost } = partitionWithAddedVoter(world);
  const [key] = world.keysOf(partition, 1);
  assert.equal(await world.run(world.put(leader, key!, 'old')), 'ok');

  leader.machine.events.pause();
  const next = (): Host | undefined =>
    cluster.hosts.find((host) => host !== leader && world.groupsOf(host)[partition]?.isServing === true);
  await world.until('another node leads', () => next() !== undefined);
  await scheduler.runFor(12_000);
  assert.equal(await world.run(world.put(next()!, key!, 'new')), 'ok');

  cluster.loseDisk(lost);
  await world.run(world.leave(lost));
  lost.isGone = false;
  void cluster.start(lost);
  await world.until('the node has joined again', () => lost.running !== null);

  world.cutOff(leader, [lost]);
  world.cutOff(lost, [leader]);
  leader.machine.events.resume(false);
  const reads: Promise<unknown>[] = [];
  for (let i = 0; i < 60; i++) {
    await scheduler.runFor(5);
    if (leader.running !== null) reads.push(world.get(leader, key!));
  }
  const seen = new Set(await world.run(Promise.all(reads)));
  cluster.stopAll();
  return [...seen];
}

function partitionWithAddedVoter(world: StagedCluster): { partition: number; leader: Host; lost: Host } {
  for (let partition = 0; partition < PARTITIONS; partition++) {
    const leader = world.cluster.leaderOf(partition)!;
    const { configuration } = world.group(leader, partition).raft;
    const added = configuration.members.find(
      ({ incarnation, nodeId, incoming }) => incarnation !== '' && nodeId !== leader.name && incoming === 'voter',
    );
    if (added !== undefined && configuration.voters.length === 3) {
      return { partition, leader, lost: world.host(added.nodeId) };
    }
  }
  assert.fail('no partition has got a new voter');
}

test('Rule one-member-one-directory: an old leader does not take a new data directory for the member that had its name', async () => {
  const found = await readsOfTheOldLeader();
  assert.ok(!found.includes('old'), `it reads ${JSON.stringify(found)}`);
});

test('Rule one-member-one-directory: the same schedule finds the planted bug', async () => {
  plantMutations(['membership-any-directory']);
  try {
    await assert.rejects(async () => assert.ok(!(await readsOfTheOldLeader()).includes('old')));
  } finally {
    plantMutations([]);
  }
});
