import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

test('other nodes serve the reads of a replica that gets heartbeats, but none of the entries that it lacks', async (t) => {
  const world = new StagedCluster(1, { nodes: 3, groups: 1 });
  await world.start();
  t.after(() => world.cluster.stopAll());
  const leader = world.cluster.leaderOf(0)!;
  const follower = world.cluster.hosts.find((host) => host !== leader)!;
  const group = world.group(follower, 0);
  const { raft } = group;
  const step = raft.step.bind(raft);
  const dropping = t.mock.method(raft, 'step', (message: Parameters<typeof step>[0]) => {
    if (message.type !== 'append') step(message);
  });
  assert.equal(await world.run(world.put(leader, 'key', 'new')), 'ok');
  await world.until('the replica counts as stalled', () => !group.isCurrent, 500);
  assert.ok(raft.lastIndex < world.group(leader, 0).appliedIndex);
  assert.equal(await world.run(world.get(follower, 'key')), 'new');
  dropping.mock.restore();
  await world.until('the replica serves its reads again', () => group.isCurrent);
});
