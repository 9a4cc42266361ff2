import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import type { Host } from '../../../../sim/cluster/host.ts';
import { plantMutations } from '../../../../src/base/mutations.ts';
import { CALLS, TimedCluster } from './timed-cluster.ts';

afterEach(() => plantMutations([]));

const FAR = { zones: 'abc', roundTripsMs: { ab: 150, ac: 150, bc: 150 } };
/** A leader that follows the writes has gone after half of this time. */
const STAY_MS = 2000;

async function farCluster(): Promise<TimedCluster> {
  const staged = new TimedCluster(FAR);
  await staged.start();
  const isMeasured = ({ running }: Host): boolean => running!.node.peers.roundTrips.longestMs > 0;
  await staged.until('all nodes know their round trips', () => staged.cluster.hosts.every(isMeasured));
  return staged;
}

test('at 150 ms no round of a scan fails while leaders in all zones take writes', async () => {
  const staged = await new TimedCluster(FAR).settle(null);
  const { timestamps } = staged.host('n1').running!.node;
  for (const zone of FAR.zones) staged.load(zone, CALLS.put, 200);
  await staged.timesMs('a', CALLS.scan, 4);
  assert.deepEqual([timestamps.rounds, timestamps.failedRounds], [4, 0]);
  plantMutations(['latency-fence-too-short']);
  await staged.timesMs('a', CALLS.scan, 1).catch(() => undefined);
  assert.ok(timestamps.failedRounds > 0, 'the planted bug is found');
  await staged.endLoad();
});

/** Whether a group needs a second election if its two followers ask for pre-votes at the same time. */
async function splitsVote(staged: TimedCluster): Promise<boolean> {
  const leader = staged.cluster.leaderOf(0)!;
  const followers = staged.cluster.hosts.filter((host) => host !== leader).map((host) => staged.group(host, 0));
  const { term } = followers[0]!.raft;
  staged.cutOff(leader);
  // Then the leader's last messages have arrived.
  await staged.scheduler.runFor(100);
  for (const { raft } of followers) while (raft.role === 'follower') raft.tick();
  await staged.until('a follower leads', () => followers.some(({ isServing }) => isServing));
  return followers[0]!.raft.term > term + 1;
}

test('rule rivals-give-way: at 150 ms one election is enough although both followers stand at once', async () => {
  assert.equal(await splitsVote(await farCluster()), false);
  plantMutations(['latency-rivals-both-stand']);
  assert.equal(await splitsVote(await farCluster()), true, 'the planted bug is found');
});

test('rule leaders-reach-their-zone: leaders go to a far leader zone and stay, while another zone writes', async () => {
  const staged = await new TimedCluster({ zones: 'abc', roundTripsMs: { ab: 150, ac: 150, bc: 10 } }).settle('b');
  const { zones } = staged;
  staged.load('b', CALLS.put, 10);
  await staged.run(zones.setLeaderZone('a'));
  await staged.run(zones.ledFrom('a', 1500));
  assert.equal(await staged.scheduler.runUntil(() => !zones.leadsAll('a'), STAY_MS), false);
  await staged.endLoad();
});
