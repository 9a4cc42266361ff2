import assert from 'node:assert/strict';
import { test } from 'node:test';
import { plantMutations } from '../../../src/base/mutations.ts';
import { Prng } from '../../../sim/prng.ts';
import type { Group } from '../../../src/replication/groups/group.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { Reached } from '../../../sim/cluster/reached.ts';
import { SimCluster } from '../../../sim/cluster/sim-cluster.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { drawSwarm } from '../../../sim/cluster/swarm.ts';

/**
 * A follower leaves its group while the leader still counts on it. Resolves with the follower's
 * group, some appends later.
 */
async function leftReplica(): Promise<Group> {
  const prng = new Prng(1);
  const scheduler = new Scheduler(prng);
  const calm = {
    nodes: 3 as const,
    replicationFactor: 3,
    groups: 1,
    hasMessageFaults: false,
    faults: new Set<never>(),
  };
  const cluster = new SimCluster({
    scheduler,
    prng: prng.fork(),
    swarm: { ...drawSwarm(prng), ...calm },
    reached: new Reached(),
  });
  await scheduler.run(cluster.startAll(), 10_000);
  assert.ok(await scheduler.runUntil(() => cluster.isWhole, 20_000));
  // By then the partition has its preferred leader. During a transfer its members can't change.
  await scheduler.runFor(3000);
  // The cluster would take the follower in again by itself.
  for (const { running } of cluster.hosts) running!.node.membership.close();
  const leader = cluster.leaderOf(0)!;
  const follower = cluster.hosts.find((each) => each !== leader)!;
  const leading = leader.running!.node.host;
  const { host, identity } = follower.running!.node;
  const group = host.groups[0]!;
  // A founder never comes back under its old id, so this needs a member that was added.
  assert.notEqual(typeof leading.changeMembers(leading.groups[0]!, { remove: [group.raft.id] }), 'string');
  await scheduler.runFor(1000);
  assert.ok(host.changes.leave(group));
  assert.notEqual(
    typeof leading.changeMembers(leading.groups[0]!, {
      addLearners: [{ nodeId: follower.name, incarnation: identity.incarnation }],
    }),
    'string',
  );
  assert.ok(await scheduler.runUntil(() => group.isPresent, 3000));
  assert.ok(host.changes.leave(group));
  await scheduler.runFor(3000);
  cluster.stopAll();
  return group;
}

test('Rule new-directory-new-member: a node does not become the member again that it was before', async () => {
  assert.equal((await leftReplica()).isPresent, false);
  plantMutations(['membership-old-id-taken']);
  try {
    assert.equal((await leftReplica()).isPresent, true, 'this test finds the planted bug');
  } finally {
    plantMutations([]);
  }
});

test('a voter that is removed learns that the change is committed', async (t) => {
  const world = new StagedCluster(1, { nodes: 3, groups: 1 });
  t.after(() => world.cluster.stopAll());
  await world.start();
  await world.scheduler.runFor(3000);
  for (const { running } of world.cluster.hosts) running!.node.membership.close();
  const leader = world.cluster.leaderOf(0)!;
  const follower = world.cluster.hosts.find((each) => each !== leader)!;
  const { raft } = world.group(follower, 0);
  const change = leader.running!.node.host.changeMembers(world.group(leader, 0), { remove: [raft.id] });
  if (typeof change === 'string') assert.fail(change);
  await world.until('it has applied the change', () => raft.appliedIndex >= change.entry.index, 500);
});

test('a node that cannot read its cluster map learns that its replica is gone, which a repair may wait for', async (t) => {
  const staged = new StagedCluster(1, { nodes: 3, groups: 1 });
  const { cluster, scheduler } = staged;
  await staged.start();
  await scheduler.runFor(3000);
  const leader = cluster.leaderOf(0)!;
  const away = cluster.hosts.find((each) => each !== leader)!;
  const { id } = staged.group(away, 0).raft;
  cluster.kill(away, 'exit');
  const { host } = leader.running!.node;
  assert.notEqual(typeof host.changeMembers(host.groups[0]!, { remove: [id] }), 'string');
  // The cluster would take the node in again by itself.
  for (const { running } of cluster.hosts) if (running) t.mock.method(running.node.host, 'changeMembers', () => 'busy');
  await scheduler.runFor(1000);
  await staged.run(cluster.start(away));
  t.mock.getter(away.running!.node.membership, 'map', () => null);
  assert.ok(staged.group(away, 0).isPresent);
  await staged.until('the replica is dropped', () => !staged.group(away, 0).isPresent, 5000);
  cluster.stopAll();
});
