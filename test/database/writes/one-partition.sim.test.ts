// What 64 partitions accept, one partition accepts. These nodes have the limits of a real node.

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { batch, deletionOf, keyed, named, putOf, putOperation, write, written } from '../../../sim/writing.ts';
import type { PlainWrite, Compare, TxnOperation } from '../../../src/database/commands/command.ts';
import { maxPartReadBytes } from '../../../src/database/commands/effort.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { SimNode } from '../../server/node/sim-node.ts';

const MIB = 1 << 20;
const TAGS = JSON.stringify({ tags: Array.from({ length: 100 }, (_, i) => i) });

async function started(t: TestContext, partitions = 1): Promise<SimNode> {
  const sizes = { memtableSizeBytes: 32 * MIB, logSegmentSizeBytes: 20 * MIB, maxValueBytes: MIB };
  const options = { ...sizes, partitions, maxEntryBytes: 17 * MIB, tuning: { ringBytes: 36 * MIB } };
  const sim = await SimNode.start(SimMachine.first(new Prng(1)), options);
  t.after(() => sim.run(sim.node.close()));
  return sim;
}

function times<T>(length: number, itemOf: (i: number) => T): T[] {
  return Array.from({ length }, (_, i) => itemOf(i));
}

async function txnCode(sim: SimNode, success: readonly TxnOperation[], compares: Compare[] = []): Promise<string> {
  return written(await sim.run(write(sim.node.service, { kind: 'txn', compares, success, failure: [] }))).code;
}

async function batchCodes(sim: SimNode, operations: readonly PlainWrite[]): Promise<string[]> {
  return [...new Set((await sim.run(batch(sim.node.service, operations))).map(({ code }) => code))];
}

test('a batch and a transaction may change more than 20,000 index rows', async (t) => {
  const sim = await started(t);
  const { indexes } = sim.node;
  await sim.run(indexes.create('tags', { prefix: 'k', fields: ['tags[]'] }));
  while ((await sim.run(indexes.get('tags'))).readyPartitions === 0) await sim.machine.scheduler.runFor(20);
  assert.deepEqual(
    await batchCodes(
      sim,
      times(250, (i) => putOperation(1, `k${i}`, TAGS)),
    ),
    ['ok'],
  );
  assert.equal(indexes.stats.rowsWritten, 25_000);
  assert.equal(
    await txnCode(
      sim,
      times(250, (i) => deletionOf(1, `k${i}`)),
    ),
    'ok',
  );
  assert.equal(indexes.stats.rowsWritten, 50_000);
});

test('a batch whose indexes need too much work is split, unless its keys have one hash tag', async (t) => {
  const sim = await started(t);
  const { indexes } = sim.node;
  for (const name of 'abcdefgh') {
    await sim.run(indexes.create(name, { prefix: 'k', fields: ['bits[]', name] }));
    while ((await sim.run(indexes.get(name))).readyPartitions === 0) await sim.machine.scheduler.runFor(20);
  }
  const value = JSON.stringify({ bits: times(100_000, (i) => i & 1) });
  const puts = (prefix: string): PlainWrite[] => times(8, (i) => putOperation(1, `${prefix}${i}`, value));
  assert.deepEqual(await batchCodes(sim, puts('k{tag}')), ['too_large']);
  assert.equal(await txnCode(sim, puts('k')), 'too_large');
  assert.equal(indexes.stats.rowsWritten, 0);
  const results = await sim.run(batch(sim.node.service, puts('k')));
  assert.ok(results.every(({ code }) => code === 'ok'));
  assert.equal(indexes.stats.rowsWritten, 8 * 8 * 2);
});

test('a transaction whose index rows exceed an entry is rejected, and changes nothing', async (t) => {
  const sim = await started(t);
  const { indexes } = sim.node;
  await sim.run(indexes.create('tags', { prefix: 'k', fields: ['tags[]'] }));
  while ((await sim.run(indexes.get('tags'))).readyPartitions === 0) await sim.machine.scheduler.runFor(20);
  const puts = times(200, (i) => putOperation(1, `k${i}`.padEnd(1000), TAGS));
  assert.equal(await txnCode(sim, puts), 'too_large');
  const areAbsent = puts.map(({ key }): Compare => ({ target: 'exists', key, exists: false }));
  assert.equal(await txnCode(sim, puts.slice(0, 1), areAbsent), 'ok');
  assert.equal(indexes.stats.rowsWritten, 100);
});

test('a batch whose expiry rows exceed an entry is written', async (t) => {
  const sim = await started(t);
  const expiring = times(2200, (i) => putOf(1, `${i}`.padEnd(4096), '1', { ttlSeconds: 60 }) as PlainWrite);
  assert.deepEqual(await batchCodes(sim, expiring), ['ok']);
});

test('the retry of a batch with 10,000 different results gets them all', async (t) => {
  const sim = await started(t);
  const { service } = sim.node;
  const session = named(service, { client: Buffer.alloc(16), slot: 0, sequence: 1, repeated: true });
  for (const target of [session, keyed(service, 'once')]) {
    await sim.run(sim.put('k0', '1'));
    const deletions = times(10_000, (i) => deletionOf(1, `k${i}`));
    const first = await sim.run(batch(target, deletions));
    assert.equal(first.filter(({ deleted }) => deleted).length, 1);
    assert.deepEqual(await sim.run(batch(target, deletions)), first);
  }
});

test('a transaction may read 16 MiB, patch 16 MiB and compare 48 MiB of values', async (t) => {
  const sim = await started(t);
  const key = hashKey(Buffer.from('a'), 1);
  await sim.run(sim.put('a', `{"n":1,"text":"${'x'.repeat(MIB - 17)}"}`));
  const gets = (count: number): TxnOperation[] => times(count, () => ({ kind: 'get', key }));
  const patch = Buffer.from('{"n":2}');
  const patches = (count: number): TxnOperation[] =>
    times(count, () => ({ kind: 'patch', format: 'merge', key, patch, expiry: null, condition: null }));
  const compares = (count: number): Compare[] =>
    times(count, () => ({ target: 'value', key, path: '/n', operator: '>', value: Buffer.from('0') }));
  assert.equal(await txnCode(sim, [...gets(16), ...patches(16)], compares(48)), 'ok');
  assert.equal(await txnCode(sim, gets(17)), 'too_large');
  assert.equal(await txnCode(sim, patches(17)), 'too_large');
  assert.equal(await txnCode(sim, [], compares(49)), 'too_large');
});

test('with two partitions, a participant may read all 16 MiB of a transaction', async (t) => {
  const sim = await started(t, 2);
  const keys = times(20, (i) => hashKey(Buffer.from(`k${i}`), 2));
  const [primary, key] = [0, 1].map((partition) => keys.find((each) => each.partition === partition)!);
  await sim.run(write(sim.node.service, putOf(2, key!.bytes, `"${'x'.repeat(MIB - 2)}"`)));
  const gets = times<TxnOperation>(16, () => ({ kind: 'get', key: key! }));
  assert.equal(await txnCode(sim, [putOperation(2, primary!.bytes, '1'), ...gets]), 'ok');
  const limits = [2, 32, 64, 256].map((count) => maxPartReadBytes(count, true) / MIB);
  assert.deepEqual(limits, [8, 8, 4, 4]);
});
