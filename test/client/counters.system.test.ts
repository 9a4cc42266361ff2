import assert from 'node:assert/strict';
import { once } from 'node:events';
import net from 'node:net';
import { test } from 'node:test';
import { afterwards } from '../integration/data-directory.ts';
import { WatchedNode } from '../server/node/watched-node.ts';

const node = await WatchedNode.shared();

test('increment returns each number once, and creates missing parents', async (t) => {
  const cairn = node.client(t);
  const numbers = await Promise.all(
    [1, 2, 3, 4].map(() => cairn.increment('page', { path: 'stats.views', ttlSeconds: 3600 })),
  );
  assert.deepEqual(new Set(numbers), new Set([1, 2, 3, 4]));
  assert.equal(await cairn.increment('page', { path: '/stats/a.b', by: -2 }), -2);
  assert.deepEqual((await cairn.get('page'))!.value, { stats: { views: 4, 'a.b': -2 } });
  await assert.rejects(cairn.increment('page'), { name: 'PatchError', message: /^the key "page": / });
});

test('an increment in a txn creates missing parents only on request', async (t) => {
  const cairn = node.client(t);
  const path = '/stats/views';
  const overHttp = async (more: object): Promise<number> => {
    const response = await fetch(`http://127.0.0.1:${node.running.httpPort}/api/v1/kv/txn`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ success: [{ op: 'increment', key: 'parents:http', path, ...more }] }),
    });
    return response.status;
  };
  await assert.rejects(cairn.txn({ success: [{ increment: 'parents:txn', path }] }), { code: 'patch_failed' });
  assert.deepEqual([await overHttp({}), await overHttp({ createParents: false })], [422, 422]);
  assert.equal((await cairn.count({ prefix: 'parents:' })).count, 0);
  assert.equal(await overHttp({ createParents: true }), 200);
  await cairn.txn({ success: [{ increment: 'parents:txn', path, createParents: true, ttlSeconds: 3600 }] });
  await cairn.transaction(async (tx) => {
    tx.increment('parents:transaction', { path });
    await tx.get('parents:transaction');
  });
  assert.equal((await cairn.count({ prefix: 'parents:', filter: { 'stats.views': 1 } })).count, 3);
});

test('the ttl of an increment applies only to a new key, in every way to send it', async (t) => {
  const cairn = node.client(t);
  const ways: Record<string, (key: string, ttlSeconds: number) => Promise<unknown>> = {
    increment: (key, ttlSeconds) => cairn.increment(key, { ttlSeconds }),
    txn: (key, ttlSeconds) =>
      cairn.txn({
        success: [
          { put: 'other', value: 1 },
          { increment: key, ttlSeconds },
        ],
      }),
    transaction: (key, ttlSeconds) => cairn.transaction((tx) => tx.increment(key, { ttlSeconds })),
    http: (key, ttl) =>
      fetch(`http://127.0.0.1:${node.running.httpPort}/api/v1/kv/txn`, {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify({ success: [{ op: 'increment', key, ttl }] }),
      }),
  };
  for (const [key, add] of Object.entries(ways)) {
    await add(key, 3600);
    const { expiresAt } = (await cairn.get(key))!;
    await add(key, 90_000);
    const second = (await cairn.get(key))!;
    assert.ok(expiresAt, key);
    assert.deepEqual([second.value, second.expiresAt], [2, expiresAt], key);
    await cairn.txn({ success: [{ touch: key, ttlSeconds: 0 }] });
    await add(key, 3600);
    assert.equal((await cairn.get(key))!.expiresAt, undefined, key);
  }
});

test('an increment whose response is lost runs once', async (t) => {
  let losses = 0;
  const relay = net.createServer((socket) => {
    const upstream = net.connect(node.running.clientPort, '127.0.0.1');
    socket
      .on('error', () => undefined)
      .on('close', () => upstream.destroy())
      .pipe(upstream);
    upstream
      .on('error', () => undefined)
      .on('data', (chunk) => {
        if (losses === 0) socket.write(chunk);
        else {
          losses--;
          socket.destroy();
        }
      });
  });
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  afterwards(t, () => relay.close());
  const endpoints = [`127.0.0.1:${(relay.address() as net.AddressInfo).port}`];
  const cairn = node.client(t, { endpoints, routing: false });
  await cairn.ping();
  losses = 1;
  assert.deepEqual([await cairn.increment('lost', { ttlSeconds: 3600 }), losses], [1, 0]);
  losses = 1;
  await cairn.transaction((tx) => tx.increment('lost', { ttlSeconds: 3600 }));
  assert.deepEqual([losses, (await cairn.get('lost'))!.value], [0, 2]);
});

test('a transaction that only patches and increments a key has no conflict on it', async (t) => {
  const [cairn, other] = [node.client(t), node.client(t)];
  await cairn.transaction(
    async (tx) => {
      tx.increment('total', { path: 'n' });
      tx.patch('total', { by: 'tx' });
      await other.increment('total', { path: 'n', by: 10 });
    },
    { maxAttempts: 1 },
  );
  assert.deepEqual((await cairn.get('total'))!.value, { n: 11, by: 'tx' });
});

test('a transaction reads its own patches and increments, and commits what it has read', async (t) => {
  const [cairn, other] = [node.client(t), node.client(t)];
  const keys = ['stored', 'put', 'deleted', 'replaced'];
  await cairn.batch(keys.map((put) => ({ put, value: { n: 1, list: [] } })));
  let runs = 0;
  const seen = await cairn.transaction(async (tx) => {
    tx.put('put', { n: 5, list: [0] });
    tx.delete('deleted');
    for (const key of keys) tx.increment(key, { path: 'n' });
    for (const key of ['stored', 'put']) tx.patch(key, [{ op: 'add', path: '/list/-', value: 1 }]);
    tx.put('replaced', 0);
    const entries = await tx.getMany(keys);
    if (++runs === 1) await other.increment('stored', { path: 'n' });
    return entries.map((entry) => entry!.value);
  });
  assert.deepEqual([runs, seen], [2, [{ n: 3, list: [1] }, { n: 6, list: [0, 1] }, { n: 1 }, 0]]);
  assert.deepEqual(
    (await cairn.getMany(keys)).map((entry) => entry!.value),
    seen,
  );
});

test('an update that cannot be applied fails the transaction in the same way, with or without a read', async (t) => {
  const cairn = node.client(t);
  await cairn.batch([
    { put: 'text', value: 'a' },
    { put: 'bytes', value: Uint8Array.of(1) },
  ]);
  for (const [key, code] of [
    ['text', 'patch_failed'],
    ['bytes', 'patch_failed'],
    ['absent', 'key_not_found'],
  ] as const) {
    for (const reads of [false, true]) {
      const failing = cairn.transaction(async (tx) => {
        tx.put('never', 1);
        tx.patch(key, [{ op: 'remove', path: '/a' }]);
        if (reads) await tx.get(key);
      });
      await assert.rejects(failing, { code, outcome: 'refused' });
    }
  }
  assert.equal(await cairn.get('never'), null);
});

test('a path with half of a surrogate pair is refused, so that it names no other member', async (t) => {
  const cairn = node.client(t);
  const path = '/party\ud83d';
  await assert.rejects(async () => cairn.increment('half', { path }), /well-formed Unicode/);
  await assert.rejects(async () => cairn.txn({ compare: [{ key: 'half', path, value: 1 }] }), /well-formed Unicode/);
  const response = await fetch(`http://127.0.0.1:${node.running.httpPort}/api/v1/kv/txn`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ success: [{ op: 'increment', key: 'half', path, createParents: true }] }),
  });
  assert.match(await response.text(), /half of a surrogate pair/);
  assert.equal(await cairn.get('half'), null);
});

test('an increment in a txn takes the paths that increment takes', async (t) => {
  const cairn = node.client(t);
  const first = { stats: { views: 0, 'a.b': 0, 'a,b': 0, 'c[]': 0 }, scores: [0] };
  for (const path of ['stats.views', '/stats/a.b', '/stats/a,b', '/stats/c[]', 'scores.0', '$.stats["a.b"]']) {
    await cairn.batch(['paths:call', 'paths:txn'].map((put) => ({ put, value: first })));
    await cairn.increment('paths:call', { path });
    await cairn.txn({ success: [{ increment: 'paths:txn', path }] });
    const [call, txn] = await cairn.getMany(['paths:call', 'paths:txn']);
    assert.deepEqual(txn!.value, call!.value);
    assert.notDeepEqual(txn!.value, first);
  }
  const refusal = { code: 'invalid_request', message: /^success\[0\]\.path: / };
  await assert.rejects(cairn.txn({ success: [{ increment: 'paths:txn', path: 'stats..views' }] }), refusal);
});
