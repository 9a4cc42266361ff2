import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { test } from 'node:test';
import { bytes, RawClient } from '../server/api/binary/harness.ts';
import { WatchedNode } from '../server/node/watched-node.ts';
import { proxy } from './proxy.ts';

const node = await WatchedNode.shared();
const deadlineMs = 120_000;

function times<T>(length: number, make: (i: number) => T): T[] {
  return Array.from({ length }, (_, i) => make(i));
}

test('one client holds more watches than a connection has requests, beside other calls and across a reconnect', async (t) => {
  const relay = await proxy(t, () => node.running.clientPort);
  const client = node.client(t, { endpoints: [`127.0.0.1:${relay.port}`], routing: false, deadlineMs });
  const { revision: since } = await client.put('user:1', {});
  const { signal } = new AbortController();
  const keys = times(1200, (i) => `inbox:${i}:a`);
  const watches = keys.map((key) => client.watch({ startKey: key, endKey: `${key}z`, since, signal }));
  for (const value of [1, 2]) {
    const events = Promise.all(watches.map(async (watch) => (await watch.next()).value));
    assert.equal(
      await client.lock('job', {}, async () => (await client.query({ prefix: 'user:' }).next()).done),
      false,
    );
    assert.ok(getEventListeners(signal, 'abort').length <= 1);
    await client.batch(keys.map((put) => ({ put, value })));
    assert.deepEqual(
      (await events).map((event) => event && [event.key, event.value]),
      keys.map((key) => [key, value]),
    );
    relay.cut();
  }
  assert.equal(getEventListeners(signal, 'abort').length, 0);
});

test('the readers of many open ranges can run queries, and none needs a retry', async (t) => {
  const client = node.client(t, { maxAttempts: 1, deadlineMs });
  const keys = times(4, (i) => `item:${i}`);
  await client.batch(keys.map((put) => ({ put, value: {} })));
  const ranges = times(150, () => client.range({ prefix: 'item:', pageItems: 1 }));
  for (const key of keys) {
    for (const { value } of await Promise.all(ranges.map((range) => range.next()))) assert.equal(value?.key, key);
    assert.equal((await client.query({ prefix: key }).next()).done, false);
  }
});

test('one client waits for many locks at once', async (t) => {
  const client = node.client(t, { deadlineMs });
  const holders = await Promise.all(times(240, (i) => client.lock(`lock${i % 80}`, {}, () => Promise.resolve(i))));
  assert.deepEqual(
    holders,
    times(240, (i) => i),
  );
});

test('a large change for many watches of a client that does not read is sent or refused, and not all buffered', async (t) => {
  const raw = await RawClient.open(t, node.running.clientPort);
  const watch = { ranges: [{ startKey: bytes('large'), endKey: bytes('large\0') }], credits: 1000 };
  const ids = times(200, (i) => i + 2);
  raw.send(...ids.map((id) => ({ id, watch })));
  for (const begun = new Set<number>(); begun.size < ids.length;) begun.add((await raw.next())!.id);
  raw.socket.pause();
  const client = node.client(t);
  const { revision } = await client.put('large', 'x'.repeat(1_000_000));
  await client.watch({ key: 'large', since: revision - 1 }).next();
  raw.socket.resume();
  const outcomes = new Map<number, unknown>();
  while (outcomes.size < ids.length) {
    const response = (await raw.next())!;
    const outcome = response.error?.code ?? response.watch?.events?.[0]?.revision;
    if (outcome !== undefined) outcomes.set(response.id, outcome);
  }
  assert.deepEqual(new Set(outcomes.values()), new Set([revision, 'overloaded']));
});
