import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

const PARTITIONS = 8;
/** Much less than a request's time-out, but enough for some elections and silent nodes. */
const AT_ONCE_MS = 1000;

interface StaleAnswer {
  readonly value: unknown;
  readonly stalenessMs: number;
  readonly tookMs: number;
}

/** A cluster with one key in each partition. Nobody has read anything yet. */
async function written(nodes: number): Promise<{ world: StagedCluster; keys: string[] }> {
  const world = new StagedCluster(1, { nodes, groups: PARTITIONS });
  await world.start();
  const keys = Array.from({ length: PARTITIONS }, (_, partition) => world.keysOf(partition, 1)[0]!);
  const [first] = world.cluster.hosts;
  for (const key of keys) assert.equal(await world.run(world.put(first!, key, key)), 'ok');
  return { world, keys };
}

async function staleGet(world: StagedCluster, host: Host, key: string): Promise<StaleAnswer> {
  const startedMs = world.scheduler.nowMs;
  let stalenessMs = NaN;
  const options = { at: 0, consistency: 'stale', onStaleness: (ms: number) => void (stalenessMs = ms) } as const;
  const version = await world.run(host.running!.node.service.get(hashKey(Buffer.from(key), PARTITIONS), options));
  const value: unknown = version === null ? null : JSON.parse(Buffer.from(version.value).toString());
  return { value, stalenessMs, tookMs: world.scheduler.nowMs - startedMs };
}

for (const end of ['killed', 'paused'] as const) {
  test(`a majority is ${end}: stale reads through a node that is left are answered at once, also of other nodes' data`, async () => {
    const { world, keys } = await written(5);
    await world.scheduler.runFor(20_000);
    const [asked, other, ...lost] = world.cluster.hosts;
    const isHeld = (partition: number): boolean =>
      [asked!, other!].some((host) => world.group(host, partition).isPresent);
    const held = keys.filter((_, partition) => isHeld(partition));
    const elsewhere = keys.filter((_, partition) => isHeld(partition) && !world.group(asked!, partition).isPresent);
    assert.ok(elsewhere.length > 0, 'the seed leaves some data to the other node alone');
    for (const host of lost) {
      if (end === 'killed') world.cluster.kill(host, 'exit');
      else host.machine.events.pause();
    }
    const ages: number[] = [];
    for (const key of held) {
      const { value, stalenessMs, tookMs } = await staleGet(world, asked!, key);
      assert.equal(value, key);
      assert.ok(tookMs < AT_ONCE_MS, `${tookMs} ms`);
      ages.push(stalenessMs);
    }
    // Some partitions still have a quorum. The others were written 20 s ago, and a minute is for
    // clocks that differ.
    const oldest = Math.max(...ages);
    assert.ok(oldest >= 80_000 && oldest < 100_000, `at most ${ages.join(', ')} ms old`);
    world.cluster.stopAll();
  });
}

test('all nodes lose their power and one comes back: stale reads show what was written, and how old it may be', async () => {
  const { world, keys } = await written(3);
  // A quiet time, in which nothing is written that would tell what is committed.
  await world.scheduler.runFor(5000);
  for (const host of world.cluster.hosts) world.cluster.kill(host, 'power-loss');
  await world.scheduler.runFor(60_000);
  const [first] = world.cluster.hosts;
  await world.run(world.cluster.start(first!));
  for (const key of keys) {
    const { value, stalenessMs, tookMs } = await staleGet(world, first!, key);
    assert.equal(value, key);
    assert.ok(tookMs < AT_ONCE_MS, `${tookMs} ms`);
    assert.ok(stalenessMs >= 65_000 && stalenessMs < 150_000, `at most ${stalenessMs} ms old`);
  }
  world.cluster.stopAll();
});
