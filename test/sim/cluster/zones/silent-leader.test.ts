import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { cutPairs } from '../../../../sim/cluster/faults/inflict.ts';
import { keyIn } from '../../../../sim/cluster/zones/key-in.ts';
import { TimedCluster } from './timed-cluster.ts';

/** By then the other nodes suspect a silent leader, and no election has begun. */
const SUSPECTED_MS = 900;
const ROUND_TRIP_MS = 20;

/** Zone a leads. Each partition has no replica on one of the two nodes of zone b. */
async function cluster(t: TestContext): Promise<TimedCluster> {
  const roundTripsMs = { ab: ROUND_TRIP_MS, ac: ROUND_TRIP_MS, bc: ROUND_TRIP_MS };
  const world = new TimedCluster({ zones: 'abbc', roundTripsMs });
  t.after(() => world.cluster.stopAll());
  await world.settle('a');
  const replicas = (): number =>
    world.cluster.hosts.flatMap((host) => world.groupsOf(host)).filter(({ isPresent }) => isPresent).length;
  await world.until('the replicas that have moved are removed', () => replicas() === 3 * world.cluster.groups);
  // By then every node has polled the leaders.
  await world.scheduler.runFor(1500);
  return world;
}

test('Rule silent-leader-is-avoided: writes wait for the next leader, and reach it soon after its election', async (t) => {
  const world = await cluster(t);
  const { zones, scheduler } = world;
  const { groups } = world.cluster;
  const survivors = zones.hostsOutside('a');
  zones.lose('a', 'zone-cut');
  await scheduler.runFor(SUSPECTED_MS);
  const check = async (partition: number): Promise<void> => {
    assert.ok(survivors.some((host) => !world.group(host, partition).isPresent));
    const codes: string[] = [];
    for (const host of survivors) void world.put(host, keyIn(partition, groups), 'v').then((code) => codes.push(code));
    while (!survivors.some((host) => world.group(host, partition).isServing)) await scheduler.sleep(10);
    // Two retries of the router, a poll, the forwarding and the commit.
    await scheduler.sleep(2 * 100 + 4 * ROUND_TRIP_MS);
    assert.deepEqual(codes, ['ok', 'ok', 'ok']);
  };
  await world.run(Promise.all(Array.from({ length: groups }, (_, partition) => check(partition))));
});

test('Rule silent-leader-is-avoided: a write that waits goes to the same leader when that responds again', async (t) => {
  const world = await cluster(t);
  const leader = world.host('n1');
  const { term } = world.group(leader, 0).raft;
  const outsider = world.zones.hostsIn('b').find((host) => !world.group(host, 0).isPresent)!;
  const reconnect = cutPairs(world.cluster, [leader.name], [outsider.name]);
  await world.scheduler.runFor(SUSPECTED_MS);
  const written = world.put(outsider, keyIn(0, world.cluster.groups), 'v');
  await world.run(Promise.resolve(reconnect()));
  assert.equal(await world.run(written), 'ok');
  assert.equal(world.group(leader, 0).raft.term, term);
});
