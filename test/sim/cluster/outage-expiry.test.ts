import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { withRetry } from '../../../src/database/writes/idempotency/idempotency-keys.ts';
import { putOf, write } from '../../../sim/writing.ts';
import type { Host } from '../../../sim/cluster/host.ts';
import { plantMutations } from '../../../src/base/mutations.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

const DAY_MS = 86_400_000;
const HOUR_SECONDS = 3600;
/** Then a node does not wait any longer for the clocks of others. */
const SETTLING_MS = 12_000;

afterEach(() => plantMutations([]));

/** All machines are off for a day. Their clocks go on. */
function switchOff({ cluster }: StagedCluster): void {
  for (const host of cluster.hosts) cluster.kill(host, 'power-loss');
  for (const host of cluster.hosts) host.machine.clock.jumpWall(DAY_MS);
  cluster.clocks.look();
}

/** Stores a key with a ttl of an hour as soon as the node takes it. */
async function storeForAnHour(world: StagedCluster, host: Host, key: string): Promise<void> {
  for (let tries = 0; (await world.run(world.put(host, key, 'new', HOUR_SECONDS))) !== 'ok'; tries++) {
    assert.ok(tries < 50, 'the partition takes writes');
    await world.scheduler.runFor(100);
  }
}

/** What becomes of the key if only one of two nodes comes back, which has the only replicas. */
async function afterOneOfTwo(): Promise<unknown> {
  const world = new StagedCluster(1, { nodes: 1, groups: 1 });
  await world.start();
  const { cluster, scheduler } = world;
  const voter = cluster.hosts[0]!;
  const other = cluster.add('n2');
  await world.run(cluster.start(other));
  await world.until('the other has a replica', () => world.groupsOf(other).every(({ isPresent }) => isPresent));
  assert.equal(world.group(voter, 0).raft.configuration.voters.length, 1);
  switchOff(world);
  await world.run(cluster.start(voter));
  await storeForAnHour(world, voter, 'key');
  await scheduler.runFor(SETTLING_MS);
  const found = await world.run(world.get(voter, 'key'));
  cluster.stopAll();
  return found;
}

/** The same if two of the three voters of its partition come back first, which are two of five nodes. */
async function afterTwoOfFive(): Promise<unknown> {
  const world = new StagedCluster(3, { nodes: 5, groups: 4 });
  await world.start();
  const { cluster, scheduler } = world;
  const voters = cluster.hosts.filter((host) => {
    const { raft } = world.group(host, 0);
    return raft.configuration.voters.includes(raft.id);
  });
  const [key] = world.keysOf(0, 1);
  switchOff(world);
  for (const host of voters.slice(0, 2)) await world.run(cluster.start(host));
  await world.until('the partition has a leader', () => cluster.leaderOf(0) !== undefined);
  await storeForAnHour(world, cluster.leaderOf(0)!, key!);
  await scheduler.runFor(SETTLING_MS);
  const found = await world.run(world.get(cluster.leaderOf(0)!, key!));
  cluster.stopAll();
  return found;
}

for (const [which, run] of [
  ['one of two nodes', afterOneOfTwo],
  ['two of five nodes', afterTwoOfFive],
] as const) {
  test(`what is stored for an hour stays, though all were off for a day and only ${which} are back`, async () => {
    assert.equal(await run(), 'new');
    plantMutations(['cluster-clock-lag-ignored']);
    assert.equal(await run(), null);
  });
}

test('a retried write takes effect once, although the clock of its first leader stood still during an outage', async () => {
  const world = new StagedCluster(1, { nodes: 3, groups: 1 });
  await world.start();
  const { cluster, scheduler } = world;
  const [slow, second, third] = cluster.hosts as [Host, Host, Host];
  switchOff(world);
  for (const { machine } of [second, third]) machine.clock.jumpWall(DAY_MS);
  slow.machine.clock.jumpWall(-DAY_MS);
  cluster.clocks.look();
  // Until the third node is back, revisions follow the slower of the two clocks.
  for (const host of [slow, second]) await world.run(cluster.start(host));
  await storeForAnHour(world, second, 'other');
  const send = () => world.run(write(second.running!.node.service, withRetry(putOf(1, 'key', '1'), 'k1')));
  const first = await send();
  assert.ok(!(first instanceof Error));
  await world.run(cluster.start(third));
  await scheduler.runFor(SETTLING_MS);
  cluster.kill(slow, 'power-loss');
  await storeForAnHour(world, second, 'other');
  assert.deepEqual(await send(), first);
  cluster.stopAll();
});
