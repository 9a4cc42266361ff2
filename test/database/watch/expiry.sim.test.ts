import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import { plantMutations } from '../../../src/base/mutations.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { StagedWatch } from '../../sim/cluster/staged-watch.ts';
import { batch, putOperation } from '../../../sim/writing.ts';

afterEach(() => plantMutations([]));

/** Two keys get the same ttl, and one of them is written again in time. */
async function watchExpiries(): Promise<readonly string[]> {
  const world = new StagedCluster(1, { nodes: 3, groups: 2 });
  await world.start();
  const { cluster, scheduler } = world;
  const watch = await world.run(StagedWatch.open(cluster.hosts[0]!));
  for (const key of ['a', 'b']) await world.run(world.put(cluster.hosts[0]!, key, 'short', 1));
  await world.run(world.put(cluster.hosts[0]!, 'b', 'long'));
  await scheduler.runFor(2_000);
  cluster.stopAll();
  return watch.story;
}

test('Rule watches-miss-nothing: a watch delivers what has expired, and only that', async () => {
  const written = ['a=short', 'b=short', 'b=long'];
  assert.deepEqual(await watchExpiries(), [...written, 'a!']);
  plantMutations(['watch-expiry-forgotten']);
  assert.deepEqual(await watchExpiries(), written);
  plantMutations(['watch-replaced-value-expires']);
  assert.deepEqual(await watchExpiries(), [...written, 'a!', 'b!']);
});

test('Rule watches-miss-nothing: a key that expires before the first round of its partition is delivered', async (t) => {
  const world = new StagedCluster(1, { nodes: 3, groups: 2 });
  await world.start();
  await world.untilLevelled();
  const host = world.cluster.hosts[0]!;
  const { timestamps } = host.running!.node;
  const [key] = world.keysOf(1, 1);
  await world.run(world.put(host, key!, 'short', 2));
  let leaderless = [1];
  const close = timestamps.closeTimestamp.bind(timestamps);
  t.mock.method(timestamps, 'closeTimestamp', (revision: number, partitions: readonly number[]) =>
    partitions.some((each) => leaderless.includes(each))
      ? Promise.reject(new CairnError('unavailable', ''))
      : close(revision, partitions),
  );
  const watch = await world.run(StagedWatch.open(host));
  await world.scheduler.runFor(1_000);
  // Partition 0 stays behind the expiry, while the first round of partition 1 passes it.
  for (const partitions of [[0, 1], [0], []]) {
    leaderless = partitions;
    await world.scheduler.runFor(2_000);
  }
  world.cluster.stopAll();
  assert.deepEqual(watch.story, [`${key}!`]);
});

test('Rule watches-in-order: thousands of keys that expire at the same revision are delivered once each, also where replicas are missing', async () => {
  const world = new StagedCluster(1, { nodes: 5, groups: 4 });
  await world.start();
  const { cluster, scheduler } = world;
  const [host] = cluster.hosts;
  const { service } = host!.running!.node;
  const expiry = { ttlSeconds: 0, expiresAtMs: host!.machine.clock.wallMs() + 4_000 };
  const keys = Array.from({ length: 2_500 }, (_, i) => `key:${i}`);
  for (let i = 0; i < keys.length; i += 100) {
    const some = keys.slice(i, i + 100).map((key) => ({ ...putOperation(service.partitionCount, key, '1'), expiry }));
    // The log is small, and full now and then.
    while ((await world.run(batch(service, some))).some(({ code }) => code !== 'ok')) await scheduler.runFor(20);
  }
  const watches = await world.run(Promise.all(cluster.hosts.map((each) => StagedWatch.open(each))));
  watches[1]!.isPaused = true;
  await scheduler.runFor(5_000);
  watches[1]!.isPaused = false;
  await scheduler.runFor(2_000);
  for (const { events, error } of watches) {
    assert.equal(error, null);
    assert.equal(events.length, keys.length);
    assert.equal(new Set(events.map(({ key }) => key)).size, keys.length);
    assert.equal(new Set(events.map(({ revision }) => revision)).size, 1);
  }
  cluster.stopAll();
});
