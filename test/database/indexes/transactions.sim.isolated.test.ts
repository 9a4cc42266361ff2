import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { CairnError } from '../../../src/base/errors.ts';
import { prefixRange } from '../../../src/base/key-ranges.ts';
import type { Txn } from '../../../src/database/commands/command.ts';
import { rangeCompareOf } from '../../../src/database/commands/range-compare.ts';
import { BuildStep } from '../../../src/database/indexes/index-steps.ts';
import { putOf, write, type PutOptions } from '../../../sim/writing.ts';
import { keysOf, query } from '../queries/query-world.ts';
import { hold, holdResolves, IndexWorld, keyOf, PARTITIONS, reset } from './index-world.ts';

afterEach(reset);

/** Partition 1 decides this transaction, and partition 0 gets an intent for the keys. */
function locking(world: IndexWorld, keys: readonly string[], value: unknown, options?: PutOptions): Txn {
  const puts = [world.keysOf(1, 1)[0]!, ...keys].map((key) => putOf(PARTITIONS, key, JSON.stringify(value), options));
  return { kind: 'txn', compares: [], success: puts.map((put) => ({ ...put, condition: null })), failure: [] };
}

/** Commits the transaction, and keeps its intent open until `resolve` is called. */
async function committed(world: IndexWorld, txn: Txn): Promise<{ revision: number; resolve: () => void }> {
  const resolve = holdResolves();
  const revision = await world.written(txn);
  assert.equal(world.node.transactions.records.of(0).intents.size, 1);
  return { revision, resolve };
}

test('Rule rows-with-their-value: a resolve writes index rows at the revision of the commit', async () => {
  const world = await IndexWorld.started(1);
  const keys = await world.fill(2);
  await world.build('n', 'n');
  const revision = await world.written(locking(world, world.keysOf(0, 3), { n: 7 }));
  await world.store(world.keysOf(0, 4)[3]!, { n: 8 });
  await world.settle();
  assert.equal((await world.rows(revision - 1)).length, keys.length);
  for (const at of [revision - 1, revision, undefined]) await world.check(at);
  world.cluster.stopAll();
});

test('a point query waits for the rows of a committed intent', async () => {
  const world = await IndexWorld.started(12);
  const keys = await world.fill(1);
  await world.build('n', 'n');
  await world.run(world.node.engine.flush());
  const { resolve } = await committed(world, locking(world, keys, { n: 7 }));
  const finding = query(world.node.service, { prefix: 'k', filter: { n: 7 } });
  await world.scheduler.runFor(50);
  resolve();
  assert.deepEqual(keysOf(await world.run(finding)), [...keys, ...world.keysOf(1, 1)].sort());
  world.cluster.stopAll();
});

test('a value that expires between the commit and the resolve loses its rows at the commit', async () => {
  const world = await IndexWorld.started(2);
  await world.build('n', 'n');
  const keys = world.keysOf(0, 1);
  await world.store(keys[0]!, { n: 1 }, { ttlSeconds: 1 });
  const { revision, resolve } = await committed(world, locking(world, keys, { n: 2 }));
  await world.scheduler.runFor(1500);
  resolve();
  await world.settle();
  await world.check(revision);
  world.cluster.stopAll();
});

test('an intent is resolved after a restart, with its old values on disk', async () => {
  const world = await IndexWorld.started(3);
  const keys = await world.fill(3);
  await world.build('n', 'n');
  const { revision, resolve } = await committed(world, locking(world, keys, { n: 9 }));
  await world.moveToDisk();
  resolve();
  await world.settle();
  await world.check(revision);
  world.cluster.stopAll();
});

test('a build waits for an intent from before its index, also in a partition without keys', async () => {
  const world = await IndexWorld.started(4);
  const { resolve } = await committed(world, locking(world, world.keysOf(0, 1), { n: 1 }));
  await world.create('n', 'n');
  await world.scheduler.runFor(500);
  const readyBefore = await world.readyCount('n');
  resolve();
  await world.settle();
  await world.check();
  assert.deepEqual([readyBefore, await world.readyCount('n')], [1, 2]);
  assert.equal(world.node.indexes.stats.waitsForOlderIntents, 1);
  world.cluster.stopAll();
});

test('a later leader waits for such an intent too', async () => {
  const world = await IndexWorld.started(5, 3);
  const resolve = holdResolves();
  await world.written(locking(world, world.keysOf(0, 1), { n: 1 }));
  await world.create('n', 'n');
  await world.scheduler.runFor(300);
  world.cluster.kill(world.cluster.leaderOf(0)!, 'power-loss');
  await world.scheduler.runFor(2000);
  assert.equal(await world.readyCount('n'), 1);
  resolve();
  await world.ready('n');
  await world.settle();
  await world.check();
  world.cluster.stopAll();
});

test('an older intent is resolved although its rows in a later index would not fit the entry', async () => {
  const world = await IndexWorld.started(6);
  await world.build('n', 'n');
  const value = { n: 1, tags: Array.from({ length: 100 }, (_, i) => i) };
  const { resolve } = await committed(world, locking(world, world.keysOf(0, 10), value));
  await world.create('tags', 'tags[]');
  resolve();
  await world.settle();
  assert.equal((await world.rows()).length, 11 * 101);
  await world.check();
  world.cluster.stopAll();
});

test('a transaction is refused if the index rows of its resolve would not fit the entry', async () => {
  const world = await IndexWorld.started(7);
  const keys = await world.fill(10, () => ({ tags: Array.from({ length: 100 }, (_, i) => i) }));
  await world.build('tags', 'tags[]');
  const outcome = await world.write(locking(world, keys, 'only the deletions are many'));
  assert.equal(outcome instanceof CairnError && outcome.code, 'too_large');
  await world.settle();
  await world.check();
  world.cluster.stopAll();
});

test('a build does not wait for a range lock', async () => {
  const world = await IndexWorld.started(13);
  await world.fill(5);
  const build = hold(BuildStep);
  const since = await world.written(putOf(PARTITIONS, 'other', '1'));
  await world.create('n', 'n');
  const compares = [rangeCompareOf(prefixRange('k'), since, PARTITIONS)];
  // With a write inside the range, partition 0 would decide the transaction, and so would get no lock.
  const outside = ['a', 'b', 'c', 'd'].find((key) => keyOf(key).partition === 1)!;
  const success = [{ ...putOf(PARTITIONS, outside, '1'), condition: null }];
  const { resolve } = await committed(world, { kind: 'txn', compares, success, failure: [] });
  build();
  await world.scheduler.runFor(500);
  const readyBefore = await world.readyCount('n');
  resolve();
  await world.settle();
  await world.check();
  assert.equal(readyBefore, PARTITIONS);
  world.cluster.stopAll();
});

test('a build stops before a locked key, whose commit lies below the next step', async () => {
  const world = await IndexWorld.started(8);
  const keys = (await world.fill(5)).sort();
  const build = hold(BuildStep);
  await world.create('n', 'n');
  const { resolve } = await committed(world, locking(world, [keys[2]!], { n: 9 }));
  build();
  await world.scheduler.runFor(3000);
  const readyBefore = await world.readyCount('n');
  const rowsBefore = (await world.rows()).map((line) => line.split(' ')[0]);
  resolve();
  await world.settle();
  await world.check();
  assert.equal(readyBefore, 1);
  assert.deepEqual(
    keys.filter((key) => rowsBefore.includes(key)),
    keys.slice(0, 2),
  );
  world.cluster.stopAll();
});

test('a build ends while transactions keep some of its keys locked all the time', async () => {
  const world = await IndexWorld.started(9);
  const keys = await world.fill(12);
  let isBuilding = true;
  const clients = [0, 1, 2, 3].map(async (client) => {
    const own = [world.keysOf(1, 4)[client]!, ...keys.slice(3 * client, 3 * client + 3)];
    for (let n = 0; isBuilding; n++) {
      const success = own.map((key) => ({ ...putOf(PARTITIONS, key, `{"n":${n}}`), condition: null }));
      await write(world.node.service, { kind: 'txn', compares: [], success, failure: [] });
    }
  });
  await world.build('n', 'n');
  isBuilding = false;
  await world.run(Promise.all(clients));
  await world.settle();
  await world.check();
  world.cluster.stopAll();
});

test('a resolve after a removal leaves no rows, and a reader is told that the index is not whole', async () => {
  const world = await IndexWorld.started(10);
  const keys = await world.fill(2);
  const id = await world.build('n', 'n');
  const { revision, resolve } = await committed(world, locking(world, keys, { n: 9 }));
  await world.run(world.node.indexes.remove('n'));
  await world.scheduler.runFor(300);
  assert.deepEqual(await world.rows(), [], 'a removal waits for no lock');
  resolve();
  await world.settle();
  assert.deepEqual(await world.rows(), []);
  assert.equal(await world.node.indexes.isWhole([world.node.host.groups[0]!], id, revision), false);
  world.cluster.stopAll();
});

test('the instant at which an index became ready has the rows of an intent that was open then', async () => {
  const world = await IndexWorld.started(11);
  await world.fill(2);
  const build = hold(BuildStep);
  const id = await world.create('n', 'n');
  const { revision, resolve } = await committed(world, locking(world, world.keysOf(0, 3).slice(2), { n: 9 }));
  build();
  await world.ready('n');
  const at = world.node.host.now();
  assert.ok(revision < at && (await world.node.indexes.isWhole([world.node.host.groups[0]!], id, at)));
  await world.scheduler.runFor(100);
  resolve();
  await world.settle();
  assert.equal((await world.rows(at)).length, 4);
  await world.check(at);
  world.cluster.stopAll();
});
