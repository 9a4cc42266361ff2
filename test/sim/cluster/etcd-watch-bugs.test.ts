// What went wrong with watches in etcd, with the numbers of its issues, staged here.
import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { REVISIONS_PER_MS } from '../../../src/base/times.ts';
import type { WatchedEvent } from '../../../sim/checkers/watched.ts';
import type { Host } from '../../../sim/cluster/host.ts';
import { plantMutations, type Mutation } from '../../../src/base/mutations.ts';
import { answered, TxnWorld } from '../../database/transactions/txn-world.ts';
import { batch, put, putOperation, remove } from '../../../sim/writing.ts';
import { ROOMY, StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { StagedWatch } from './staged-watch.ts';

const LONG_HISTORY = { ...ROOMY, historyWindowMs: 600_000 };

afterEach(() => plantMutations([]));

/** The same story as it should be, and with the mistake. */
async function compare<T>(bug: Mutation, stage: () => Promise<T>): Promise<{ readonly right: T; readonly wrong: T }> {
  const right = await stage();
  plantMutations([bug]);
  return { right, wrong: await stage() };
}

/** What a client was told that read nothing while many keys changed. */
async function readLate(): Promise<readonly WatchedEvent[]> {
  const world = new StagedCluster(1, { nodes: 3, groups: 2, limits: LONG_HISTORY });
  await world.start();
  const { cluster, scheduler } = world;
  const [host] = cluster.hosts;
  const watch = await world.run(StagedWatch.open(host!));
  await scheduler.runFor(1_000);
  watch.isPaused = true;
  const { service } = host!.running!.node;
  for (let i = 0; i < 15; i++) {
    const operations = Array.from({ length: 100 }, (_, j) => putOperation(service.partitionCount, `${i}:${j}`, '1'));
    await world.run(batch(service, operations));
    await scheduler.runFor(50);
  }
  await scheduler.runFor(1_000);
  watch.isPaused = false;
  await scheduler.runFor(5_000);
  cluster.stopAll();
  return watch.events;
}

test('etcd 15220: a progress mark was ahead of events that were still to come', async () => {
  const { right, wrong } = await compare('watch-progress-ahead', readLate);
  const isLate = ({ revision, toldBefore }: WatchedEvent): boolean => revision <= toldBefore;
  assert.equal(right.filter(isLate).length, 0);
  assert.ok(wrong.some(isLate));
});

test('etcd 17529: a stream whose client was slow lost events', async () => {
  const { right, wrong } = await compare('watch-slow-reader-skips', readLate);
  assert.equal(right.length, 1_500);
  assert.ok(wrong.length < 1_500);
});

/**
 * What two clients of a node were told that was cut off and then got a snapshot. The first was there
 * before, the second comes from another node, where it was told up to 5.
 */
async function watchThroughSnapshot(): Promise<(readonly string[])[]> {
  const limits = { ...LONG_HISTORY, snapshotAfterEntries: 5 };
  const world = new StagedCluster(1, { nodes: 3, groups: 1, limits });
  await world.start();
  const { cluster, scheduler } = world;
  await scheduler.runFor(2_000);
  const leader = cluster.leaderOf(0)!;
  const late = cluster.hosts.find((host) => host !== leader)!;
  const first = await world.run(StagedWatch.open(late));
  const revisions: number[] = [];
  const write = async (value: string): Promise<void> => {
    const { code, revision } = await world.run(put(leader.running!.node.service, 'key', JSON.stringify(value)));
    assert.equal(code, 'ok');
    revisions.push(revision);
  };
  await write('0');
  await scheduler.runFor(100);
  world.cutOff(late);
  for (let i = 1; i <= 9; i++) await write(`${i}`);
  const second = await world.run(StagedWatch.open(late, { since: revisions[5]! }));
  await scheduler.runFor(3_000);
  // So much that only a snapshot helps.
  const filler = 'x'.repeat(2_800);
  for (let i = 0; i < 200; i++) assert.equal(await world.run(world.put(leader, `filler${i % 20}`, filler)), 'ok');
  await world.run(leader.running!.node.engine.compact());
  cluster.healAll();
  await world.until('the node has a snapshot', () => late.running!.node.host.snapshots.received > 0, 10_000);
  await scheduler.runFor(3_000);
  await write('10');
  await scheduler.runFor(1_000);
  cluster.stopAll();
  return [first, second].map(({ events }) => events.flatMap(({ key, value }) => (key === 'key' ? [value!] : [])));
}

test('etcd 15271: a watch went back in time when its node got a snapshot after a network partition', async () => {
  const { right, wrong } = await compare('watch-snapshot-unnoticed', watchThroughSnapshot);
  assert.deepEqual(right, [
    ['0', '1', '2', '3', '4', '5', '6', '7', '8', '9', '10'],
    ['6', '7', '8', '9', '10'],
  ]);
  assert.notDeepEqual(wrong, right);
});

/** What clients were told, one after the other, while transactions change the same keys. */
async function followTransactions(): Promise<readonly string[]> {
  const world = new TxnWorld(1);
  await world.start();
  const [host] = world.nodes;
  const keys = world.keysApart(3);
  const told: string[] = [];
  let since = 0;
  for (let i = 0; i < 10; i++) {
    const watch = await world.run(StagedWatch.open(host!, { since }));
    answered(
      await world.run(world.txn(host!, { get: keys, put: Object.fromEntries(keys.map((key) => [key, `${i}`])) })),
    );
    // Some changes come from tables, others from memory.
    if (i % 3 === 0) await world.run(host!.running!.node.engine.flush());
    await world.settle();
    await world.scheduler.runFor(500);
    told.push(...watch.events.map(({ value }) => value!));
    since = watch.events.at(-1)!.revision;
    watch.close();
  }
  world.cluster.stopAll();
  return told;
}

test('etcd 17247: events came twice because of the cache of a transaction', async () => {
  const { right, wrong } = await compare('watch-since-included', followTransactions);
  assert.deepEqual(
    right,
    Array.from({ length: 30 }, (_, i) => `${Math.floor(i / 3)}`),
  );
  assert.ok(wrong.length > 30);
});

/**
 * A key is deleted, and the history begins `before` that by so much. Returns what a watch tells that
 * begins just before the delete, or the error that ends it.
 */
async function watchCompactedDelete(before: number): Promise<readonly string[]> {
  const world = new StagedCluster(1, { nodes: 1, groups: 1, limits: { ...ROOMY, historyWindowMs: 0 } });
  await world.start();
  const host = world.cluster.hosts[0]!;
  const { engine, service } = host.running!.node;
  await world.run(world.put(host, 'key', 'value'));
  await world.run(engine.flush());
  const { revision } = await world.run(remove(service, 'key'));
  const pin = engine.history.pin(revision - before);
  await world.run(world.put(host, 'other', 'value'));
  await world.run(engine.flush());
  await world.run(engine.compact());
  assert.equal(engine.history.floor, revision - before);
  const watch = await world.run(StagedWatch.open(host, { since: revision - 1 }));
  await world.scheduler.runFor(2_000);
  pin.release();
  world.cluster.stopAll();
  return watch.error === null ? watch.story : [watch.error];
}

test('etcd 18089: a watch missed a delete that was compacted, instead of an error', async () => {
  const { right, wrong } = await compare('watch-lost-history-ignored', () => watchCompactedDelete(0));
  assert.deepEqual(right, ['history_gone']);
  assert.deepEqual(wrong, ['other=value']);
});

test('etcd 19179: a watch from the revision of the compaction missed the delete that came next', async () => {
  assert.deepEqual(await watchCompactedDelete(1), ['key', 'other=value']);
});

test('etcd 20221: a watch from a future revision got older events', async () => {
  const world = new StagedCluster(1, { nodes: 3, groups: 8 });
  await world.start();
  const { cluster, scheduler } = world;
  await scheduler.runFor(2_000);
  const fast = cluster.leaderOf(0)!;
  const slow = cluster.hosts.find((host) => host !== fast)!;
  const { node } = slow.running!;
  const own = node.host.groups.findIndex(({ isServing }) => isServing);
  const all = await world.run(StagedWatch.open(slow));
  fast.machine.clock.jumpWall(400);
  cluster.clocks.look();
  await scheduler.runFor(300);
  const write = async (host: Host, partition: number): Promise<number> => {
    return (await put(host.running!.node.service, world.keysOf(partition, 1)[0]!, '"new"')).revision;
  };
  // The client has this revision from a node whose clock is ahead.
  const since = await world.run(write(fast, 0));
  assert.ok(since > node.host.now());
  const older = write(slow, own);
  const watch = await world.run(StagedWatch.open(slow, { since }));
  assert.ok((await world.run(older)) < since);
  await scheduler.runFor(1_000);
  assert.ok((await world.run(write(slow, own))) > since);
  await scheduler.runFor(1_000);
  assert.equal(all.events.length, 3);
  assert.deepEqual(
    watch.events.map(({ revision }) => revision),
    all.events.slice(2).map(({ revision }) => revision),
  );
  const tomorrow = since + 86_400_000 * REVISIONS_PER_MS;
  await assert.rejects(world.run(StagedWatch.open(slow, { since: tomorrow })), { code: 'invalid_request' });
  cluster.stopAll();
});
