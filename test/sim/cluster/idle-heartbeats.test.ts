import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

test('an idle group sends a third of the heartbeats and keeps its leader, unless a member is silent', async (t) => {
  const world = new StagedCluster(1, { nodes: 3, groups: 1 });
  t.after(() => world.cluster.stopAll());
  await world.start();
  await world.scheduler.runFor(3000);
  const [follower, other] = world.cluster.hosts.filter((host) => host !== world.cluster.leaderOf(0)) as [Host, Host];
  const { raft } = world.group(follower, 0);
  const { term } = raft;
  const step = t.mock.method(raft, 'step');
  const heartbeatsIn = async (ticks: number): Promise<number> => {
    step.mock.resetCalls();
    await world.scheduler.runFor(ticks * follower.running!.node.host.tickMs);
    return step.mock.calls.filter((call) => call.arguments[0].type === 'heartbeat').length;
  };
  const idle = await heartbeatsIn(60);
  assert.ok(idle >= 9 && idle <= 11, `${idle} heartbeats`);
  world.cutOff(other);
  assert.ok((await heartbeatsIn(60)) >= 26);
  assert.equal(raft.term, term);
});
