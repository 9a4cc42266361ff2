import assert from 'node:assert/strict';
import { test } from 'node:test';
import { holdsUnlike } from '../../base/holds-unlike.ts';
import { put, putOf } from '../../../sim/writing.ts';
import { MAX_UNCOMMITTED_BYTES } from '../../../sim/cluster/sim-cluster.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

const GROUPS = 8;
const VALUE = 'x'.repeat(2800);

test('what the leaders of a node have not committed is bounded for all partitions together', async () => {
  const world = new StagedCluster(1, { nodes: 3, groups: GROUPS }, 4 << 20);
  await world.start();
  const { cluster, scheduler } = world;
  await scheduler.runFor(3000);
  const leader = cluster.leaderOf(0)!;
  const led = world.groupsOf(leader).filter(({ isServing }) => isServing);
  assert.ok(led.length > 1, 'several partitions share the bound');
  const keys = led.map(({ partition }) => world.keysOf(partition, 1)[0]!);
  // The followers answer, but nothing reaches their disks.
  for (const host of cluster.hosts) if (host !== leader) host.logWriteMs = 400;
  const outcomes = new Map<string, number>();
  const writes: Promise<void>[] = [];
  const put = async (key: string): Promise<void> => {
    const outcome = await world.put(leader, key, VALUE);
    outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + 1);
  };
  for (let i = 0; i < 2 * (MAX_UNCOMMITTED_BYTES / VALUE.length); i++) writes.push(put(keys[i % keys.length]!));
  let uncommittedBytes = 0;
  for (const { raft } of led) {
    for (let index = raft.commitIndex + 1; index <= raft.lastIndex; index++) {
      uncommittedBytes += raft.entry(index).data.length;
    }
  }
  assert.ok(uncommittedBytes > MAX_UNCOMMITTED_BYTES / 2);
  assert.ok(uncommittedBytes <= MAX_UNCOMMITTED_BYTES, `${uncommittedBytes} bytes are not committed`);
  for (const host of cluster.hosts) host.logWriteMs = 1;
  await world.run(Promise.all(writes));
  assert.deepEqual([...outcomes.keys()].sort(), ['ok', 'overloaded']);
  // What is committed makes room again, as soon as memtables are flushed.
  await scheduler.runFor(1000);
  for (const key of keys) assert.equal(await world.run(world.put(leader, key, VALUE)), 'ok');
  cluster.stopAll();
});

/**
 * A leader without its quorum appends writes of a key. Another one replaces them. Then the first one
 * leads again and gets a write that wants the key to be absent. Resolves with the answer.
 */
async function writeAfterReplacedOnes(): Promise<string> {
  const world = new StagedCluster(1, { nodes: 3, groups: 1 });
  await world.start();
  const { cluster } = world;
  const first = cluster.leaderOf(0)!;
  const { raft } = world.group(first, 0);
  const { term } = raft;
  world.cutOff(first);
  // More than the others append until the first one leads again. The writer itself repeats no discarded write.
  for (let i = 0; i < 10; i++) void first.running!.node.writer.execute(0, putOf(1, 'key', '"in vain"'));
  const others = cluster.hosts.filter((host) => host !== first);
  await world.until('another node leads', () => others.some((host) => world.group(host, 0).isServing));
  cluster.network.healAll();
  await world.until('the first one leads again', () => {
    for (const host of others) world.group(host, 0).raft.transferLeadership(raft.id);
    return raft.term > term && world.group(first, 0).isServing;
  });
  const { code } = await world.run(put(first.running!.node.service, 'key', '1', { condition: { absent: true } }));
  cluster.stopAll();
  return code;
}

test('Rule evaluate-and-append-at-once: a leader that leads again does not find its replaced writes', () =>
  holdsUnlike('replica-overlay-kept', async () => assert.equal(await writeAfterReplacedOnes(), 'ok')));
