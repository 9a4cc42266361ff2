import assert from 'node:assert/strict';
import { test } from 'node:test';
import { WatchedNode } from '../../server/node/watched-node.ts';

const node = await WatchedNode.shared();

test('a read shows the ttl that the transaction has set', async (t) => {
  const client = node.client(t);
  await client.batch(['patched', 'counted'].map((put) => ({ put, value: { n: 1 } })));
  await client.put('kept', {}, { ttlSeconds: 600 });
  const ttl = { ttlSeconds: 600 };
  const expiring = await client.transaction(async (tx) => {
    const beforeMs = Date.now();
    tx.put('put', {}, ttl);
    tx.patch('put', { n: 1 });
    tx.patch('patched', { n: 2 }, ttl);
    tx.patch('kept', { n: 2 }, { ttlSeconds: 0 });
    tx.increment('counted', { path: 'n', ...ttl });
    tx.increment('new', ttl);
    const expiresAtMs = (await tx.get('put'))!.expiresAt!.getTime();
    assert.ok(expiresAtMs >= beforeMs + 599_000 && expiresAtMs <= Date.now() + 601_000);
    const keys = [];
    for await (const { key, expiresAt } of tx.range()) if (expiresAt) keys.push(key);
    return keys;
  });
  assert.deepEqual(expiring, ['new', 'patched', 'put']);
  for await (const { key, expiresAt } of client.range()) assert.equal(expiresAt !== undefined, expiring.includes(key));
});
