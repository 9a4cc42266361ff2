import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { write } from '../../../sim/writing.ts';
import { CairnError } from '../../../src/base/errors.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { answered, PARTITIONS, txnOf, TxnWorld } from './txn-world.ts';

/** Each order is a transaction with one put and three counters in different partitions. */
async function openShop(t: TestContext) {
  const world = new TxnWorld(1);
  await world.start();
  t.after(() => world.cluster.stopAll());
  await world.scheduler.runFor(2_000);
  const { scheduler, nodes } = world;
  const counters = world.keysApart(3);
  const increments = counters.map(
    (key) => ({ kind: 'increment', key: hashKey(Buffer.from(key), PARTITIONS), path: '', by: 1 }) as const,
  );
  let serial = 0;
  async function order(delayMs: number) {
    await scheduler.sleep(delayMs);
    const put = txnOf({ put: { [`order:${serial++}`]: 1 } });
    const sentMs = scheduler.nowMs;
    const outcome = await write(world.serviceOf(nodes[serial % 3]!), {
      ...put,
      success: [...put.success, ...increments],
    });
    return { error: outcome instanceof CairnError ? outcome : null, ms: scheduler.nowMs - sentMs };
  }
  async function load(count: number, gapMs: number) {
    const startMs = scheduler.nowMs;
    const results = await world.run(Promise.all(Array.from({ length: count }, (_, i) => order(i * gapMs))));
    const refused = results.filter(({ error }) => error !== null);
    const commits = count - refused.length;
    return { refused, commits, msPerCommit: (scheduler.nowMs - startMs) / commits };
  }
  const attempts = (): number =>
    nodes.reduce((sum, { running }) => sum + running!.node.transactions.coordinator.attempts, 0);
  return { world, counters, load, attempts };
}

test('Rule transactions-wait-in-order: five times too many orders keep the rate of commits, and the rest is refused early', async (t) => {
  const { world, counters, load, attempts } = await openShop(t);
  const first = await load(40, 1);
  const carried = await load(60, 0);
  assert.deepEqual([first.refused, carried.refused], [[], []]);

  const attemptsBefore = attempts();
  const { refused, commits, msPerCommit } = await load(2000, carried.msPerCommit / 5);
  assert.ok(carried.msPerCommit / msPerCommit >= 0.8, `${msPerCommit} ms instead of ${carried.msPerCommit} ms`);
  assert.ok(attempts() - attemptsBefore < 1.1 * commits, `${attempts() - attemptsBefore} attempts, ${commits} commits`);
  assert.ok(refused.length > 0);
  for (const { error } of refused) assert.ok(counters.includes(error!.extra?.['busyKey'] as string), error!.message);
  assert.ok(refused.filter(({ ms }) => ms < 100).length > 0.95 * refused.length);
  assert.deepEqual(await world.run(world.read(world.nodes[0]!, counters)), Array(3).fill(100 + commits));
});

test('transactions that need an unavailable partition do not delay other transactions with the same hot keys', async (t) => {
  const world = new TxnWorld(1, 5);
  await world.start();
  t.after(() => world.cluster.stopAll());
  const { scheduler, nodes } = world;
  await scheduler.runFor(5_000);
  const entry = nodes[0]!;
  const keys = world.keysApart(PARTITIONS);
  for (const host of nodes.slice(3)) world.cluster.kill(host, 'exit');
  await scheduler.runFor(5_000);
  const isServed = (key: string): boolean =>
    nodes.slice(0, 3).some((host) => world.groupsOf(host)[hashKey(Buffer.from(key), PARTITIONS).partition]!.isServing);
  const hot = Object.fromEntries(keys.filter(isServed).map((key) => [key, 1]));
  const stuck = world.txn(entry, { put: { ...hot, [keys.find((key) => !isServed(key))!]: 1 } });
  await scheduler.runFor(100);

  const sentMs = scheduler.nowMs;
  answered(await world.run(world.txn(entry, { put: hot })));
  assert.ok(scheduler.nowMs - sentMs < 200, `${scheduler.nowMs - sentMs} virtual ms`);
  assert.match(((await world.run(stuck)) as CairnError).message, /partition \d has no leader/);
});
