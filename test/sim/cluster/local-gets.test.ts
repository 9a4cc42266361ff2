import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import type { Swarm } from '../../../sim/cluster/swarm.ts';
import { putOf, write } from '../../../sim/writing.ts';
import { CairnError } from '../../../src/base/errors.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { ReadConfirmation } from '../../../src/database/reads/read-confirmation.ts';
import type { TryOptions } from '../../../src/database/reads/scan.ts';
import { holdsUnlike } from '../../base/holds-unlike.ts';

async function settled(t: TestContext, shape: Partial<Swarm>): Promise<StagedCluster> {
  const world = new StagedCluster(1, { nodes: 3, groups: 1, ...shape });
  t.after(() => world.cluster.stopAll());
  await world.start();
  await world.scheduler.runFor(2000);
  return world;
}

/** What `tryGet` says of a key, after a confirmation if the get needs one. */
async function tried(world: StagedCluster, { running }: Host, name: string, options?: TryOptions): Promise<string> {
  const { service } = running!.node;
  const key = Buffer.from(name);
  const first = service.tryGet(key, 0, key.length, options);
  if (typeof first === 'string') return first;
  assert.ok(first instanceof ReadConfirmation);
  const second = await world.run(first.ended().then(() => service.tryGet(key, 0, key.length, first.options)));
  assert.equal(typeof second, 'string');
  return `${second as string} when confirmed`;
}

for (const nodes of [3, 5]) {
  test(`with ${nodes} replicas, the common case serves values, ttls, absent keys and stale gets at every node`, async (t) => {
    const world = await settled(t, { nodes, replicationFactor: nodes });
    const leader = world.cluster.leaderOf(0)!;
    await world.run(Promise.all([world.put(leader, 'plain', 'a'), world.put(leader, 'timed', 'b', 3600)]));
    for (const host of world.cluster.hosts) {
      assert.equal(await tried(world, host, 'plain'), 'found when confirmed');
      assert.equal(await tried(world, host, 'timed'), 'found when confirmed');
      assert.equal(await tried(world, host, 'none'), 'absent when confirmed');
      await world.scheduler.runFor(50);
      assert.equal(await tried(world, host, 'plain', { consistency: 'stale' }), 'found');
      assert.ok(host.running!.node.service.stalenessMs >= 50);
      assert.equal(await tried(world, host, 'plain', { consistency: 'stale', minRevision: 1 }), 'found when confirmed');
    }
  });
}

test('Rule pairs-confirm-reads: an expired key returns to the common case once a quorum has bound its clocks', async (t) => {
  const world = await settled(t, {});
  const leader = world.cluster.leaderOf(0)!;
  const follower = world.cluster.hosts.find((host) => host !== leader)!;
  await world.run(world.put(leader, 'key', 'value', 1));
  await world.scheduler.runFor(1010);
  assert.equal(await tried(world, follower, 'key'), 'blocked when confirmed');
  assert.equal(await world.run(world.get(follower, 'key')), null);
  assert.equal(await tried(world, follower, 'key'), 'absent when confirmed');
});

for (const nodes of [1, 3]) {
  test(`on ${nodes} nodes, a locked key does not take the other keys of its partition out of the common case`, async (t) => {
    const world = await settled(t, { nodes, groups: 2 });
    const [first] = world.keysOf(0, 1) as [string];
    const [locked, free] = world.keysOf(1, 2) as [string, string];
    const host = world.cluster.leaderOf(1)!;
    await world.run(world.put(host, free, 'value'));
    const { service, records } = host.running!.node;
    // The intent stays, because its leader takes no resolve.
    const { writer } = host.running!.node;
    const take = writer.write.bind(writer);
    writer.write = (partition, work, done) =>
      partition === 1 && records.holderOf(1, Buffer.from(locked)) !== null ? null : take(partition, work, done);
    const success = [first, locked].map((key) => ({ ...putOf(2, key, '1'), condition: null }));
    void write(service, { kind: 'txn', compares: [], success, failure: [] });
    await world.until('the key is locked', () => records.holderOf(1, Buffer.from(locked)) !== null);
    await world.scheduler.runFor(20);
    assert.match(await tried(world, host, free), /^found/);
    assert.match(await tried(world, host, locked), /^blocked/);
  });
}

test('a get whose client has read nothing for longer than the timeout is not failed by its old confirmation', async (t) => {
  const world = await settled(t, {});
  const leader = world.cluster.leaderOf(0)!;
  await world.run(world.put(leader, 'key', 'value'));
  const confirmation = new ReadConfirmation(world.group(leader, 0), leader.machine.clock.monotonicMs() - 60_000);
  confirmation.fail(new CairnError('not_leader', 'there was an election'));
  const reading = leader.running!.node.service.get(hashKey(Buffer.from('key'), 1), confirmation.options);
  assert.equal(Buffer.from((await world.run(reading))!.value).toString(), '"value"');
});

test('Rule reads-join-later-rounds: a get does not join a confirmation that is on its way', (t) =>
  holdsUnlike('read-joins-earlier-round', async () => {
    const world = await settled(t, {});
    const leader = world.cluster.leaderOf(0)!;
    const slow = world.cluster.hosts.find((host) => host !== leader)!;
    await world.run(world.put(leader, 'key', 'old'));
    assert.equal(await world.run(world.get(slow, 'key')), 'old');
    // The leader's response to the first get is 100 ms late. Until then, the node receives no entries either.
    const { host } = slow.running!.node;
    const [receive, whenReached] = [host.receive.bind(host), host.whenReached.bind(host)];
    const delay = world.cluster.sleep(100);
    host.whenReached = (group, index) => delay.then(() => whenReached(group, index) ?? undefined);
    host.receive = (from, messages) =>
      void delay.then(() => world.cluster.sleep(1)).then(() => receive(from, messages));
    const early = world.get(slow, 'key');
    await world.scheduler.runFor(20);
    await world.run(world.put(leader, 'key', 'new'));
    const [, late] = await world.run(Promise.all([early, world.get(slow, 'key')]));
    assert.equal(late, 'new');
  }));
