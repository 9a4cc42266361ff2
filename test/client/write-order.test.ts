import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../src/base/errors.ts';
import type { BinaryClient } from '../../src/client/client.ts';
import { errorToWire } from '../../src/encoding/codec/client-protocol.ts';
import { ScriptedCluster } from './scripted-cluster.ts';

const WRITES: Record<string, (client: BinaryClient, key: string) => Promise<unknown>> = {
  put: (client, key) => client.put(key, 1),
  patch: (client, key) => client.patch(key, { a: 1 }),
  delete: (client, key) => client.delete(key),
  increment: (client, key) => client.increment(key),
  append: (client, key) => client.append('log:', 1, { counter: key }),
  batch: (client, key) => client.batch([{ put: `${key}:other`, value: 1 }, { delete: key }]),
  'atomic batch': (client, key) => client.batch([{ put: `${key}:other`, value: 1 }, { delete: key }], { atomic: true }),
};

/** The client has found the leader n2, while its first node n1 has not answered a write of the key `a`. */
async function withWriteAtN1(write = WRITES['put']!) {
  const cluster = new ScriptedCluster();
  const { client, scheduler, requests } = cluster;
  cluster.leaders = [2];
  await scheduler.run(client.connect());
  cluster.holding.add('n1');
  write(client, 'a').catch(() => undefined);
  await scheduler.runFor(10);
  const { id } = requests.at(-1)!;
  cluster.holding.clear();
  while (cluster.lastNode !== 'n2') await scheduler.run(client.put('unrelated', 1));
  requests.length = 0;
  return { cluster, endFirst: () => cluster.send('n1', { id, error: { code: 'invalid_request', message: 'no' } }) };
}

test('each kind of write waits for each kind of write to its key on another connection', async () => {
  for (const [earlierName, earlier] of Object.entries(WRITES)) {
    for (const [laterName, later] of Object.entries(WRITES)) {
      const { cluster, endFirst } = await withWriteAtN1(earlier);
      const writing = later(cluster.client, 'a');
      await cluster.scheduler.run(later(cluster.client, 'b'));
      assert.equal(cluster.requests.length, 1, `${laterName} after ${earlierName}`);
      endFirst();
      await cluster.scheduler.run(writing);
      assert.equal(cluster.lastNode, 'n2');
    }
  }
});

test('the writes that have waited go out together, in their order', async () => {
  const { cluster, endFirst } = await withWriteAtN1();
  const values = Array.from({ length: 1000 }, (_, i) => String(i));
  for (const value of values) cluster.client.put('a', Number(value)).catch(() => undefined);
  cluster.holding.add('n2');
  endFirst();
  await cluster.scheduler.runFor(20);
  assert.deepEqual(
    cluster.requests.map(({ put }) => Buffer.from(put!.value!).toString()),
    values,
  );
});

test('a write that ends while it waits is not sent, and the next write still waits for the first', async () => {
  const { cluster, endFirst } = await withWriteAtN1();
  const { client, scheduler, requests } = cluster;
  const [second, third] = [client.put('a', 2, { deadlineMs: 50 }), client.put('a', 3)];
  await assert.rejects(scheduler.run(second), { outcome: 'not_executed', message: /earlier write to the same key/ });
  await scheduler.runFor(20);
  assert.equal(requests.length, 0);
  endFirst();
  await scheduler.run(third);
  assert.equal(requests.length, 1);
});

test('a write waits for an earlier write at the former leader, although both leaders were in use before', async () => {
  const cluster = new ScriptedCluster();
  const { client, scheduler, requests } = cluster;
  cluster.leaders = [2, 3];
  await cluster.warmUp();
  await scheduler.run(client.put('a', 0));
  const former = cluster.lastNode;
  // The client fetches the map with its first call after 2 seconds.
  await scheduler.runFor(2100);
  cluster.leaders = [3, 2];
  cluster.holding.add(former);
  client.put('a', 1).catch(() => undefined);
  await scheduler.runFor(20);
  const { id } = requests.splice(0).at(-1)!;
  const later = client.put('a', 2);
  await scheduler.runFor(20);
  assert.equal(requests.length, 0);
  cluster.send(former, { id, put: { revision: 1 } });
  await scheduler.run(later);
  assert.notEqual(cluster.lastNode, former);
});

for (const code of ['rate_limited', 'overloaded'] as const) {
  test(`the pause of a write after ${code} holds no later write to its key back`, async () => {
    for (const [name, write] of Object.entries(WRITES)) {
      const cluster = new ScriptedCluster();
      const { client, scheduler, requests } = cluster;
      await cluster.warmUp();
      const error = errorToWire(new CairnError(code, 'busy', { extra: { retryAfter: 1, expectedWaitMs: 2000 } }));
      cluster.respond = () => (requests.length === 1 ? { error } : undefined);
      const rejected = write(client, 'a');
      await scheduler.runFor(20);
      await scheduler.run(client.put('a', 2, { deadlineMs: 100 }));
      await scheduler.run(rejected);
      assert.equal(requests.length, 3, name);
    }
  });
}

test('transactions that write one key through different leaders do not wait for each other', async () => {
  const cluster = new ScriptedCluster();
  const { client, scheduler, requests } = cluster;
  cluster.leaders = [1, 2, 3, 1];
  await cluster.warmUp();
  const countSent = async (): Promise<number> => {
    for (const node of ['n1', 'n2', 'n3']) cluster.holding.add(node);
    for (const key of 'abcdefgh')
      client.txn({ compare: [{ key, exists: true }], success: [{ increment: 'total' }] }).catch(() => undefined);
    await scheduler.runFor(20);
    cluster.holding.clear();
    return requests.splice(0).length;
  };
  assert.equal(await countSent(), 8);
  // A retry makes the client build its chains.
  cluster.respond = () => (requests.length === 1 ? { error: { code: 'overloaded', message: 'busy' } } : undefined);
  await scheduler.run(client.put('unrelated', 1));
  requests.length = 0;
  assert.equal(await countSent(), 8);
});
