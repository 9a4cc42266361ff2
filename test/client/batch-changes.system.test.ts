import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  BatchError,
  ConflictError,
  type BatchOperation,
  type BatchResult,
  type CairnClient,
} from '../../src/client/index.ts';
import { hashKey } from '../../src/database/commands/key.ts';
import { until } from '../integration/data-directory.ts';
import { WatchedNode } from '../server/node/watched-node.ts';
import { proxy } from './proxy.ts';

const node = await WatchedNode.shared();
const INC = { $inc: { n: 1 } };
const keysOf = (prefix: string, length: number): string[] => Array.from({ length }, (_, i) => prefix + i);

function resultsOf(cairn: CairnClient, operations: readonly BatchOperation[]): Promise<readonly BatchResult[]> {
  return cairn.batch(operations).catch((error: unknown) => {
    if (error instanceof BatchError) return error.results;
    throw error;
  });
}

async function valuesOf(cairn: CairnClient, keys: readonly string[]): Promise<unknown[]> {
  return (await cairn.getMany(keys)).map((entry) => entry?.value ?? null);
}

async function requestCount(): Promise<number> {
  const metrics = await (await fetch(`http://127.0.0.1:${node.running.managementPort}/metrics`)).text();
  const lines = metrics.matchAll(/^cairn_tcp_requests_total\{.*"(?:batch|range|txn|get|put)".*\} (\d+)$/gm);
  return lines.reduce((sum, [, count]) => sum + Number(count), 0);
}

test('a failed condition, patch or schema fails only its operation', async (t) => {
  const cairn = node.client(t);
  const keys = keysOf('mixed:', 12);
  await cairn.setSchema('mixed:', { properties: { n: { maximum: 5 } } });
  const stored = await cairn.batch(keys.slice(0, 9).map((put) => ({ put, value: { n: 1, l: [1, 2] } })));
  const cases: [BatchOperation, code: string | undefined, value: unknown][] = [
    [{ put: keys[0]!, value: 0, ifRevision: stored[0]!.revision }, undefined, 0],
    [{ put: keys[1]!, value: 0, ifRevision: 0 }, 'precondition_failed', 'same'],
    [{ delete: keys[2]!, ifRevision: stored[2]!.revision }, undefined, null],
    [{ delete: keys[3]!, ifRevision: 1 }, 'precondition_failed', 'same'],
    [{ patch: keys[4]!, changes: { l: null }, ifRevision: stored[4]!.revision }, undefined, { n: 1 }],
    [
      { update: keys[5]!, changes: { $inc: { 'l.$[x]': 1 } }, arrayFilters: [{ x: 2 }] },
      undefined,
      { n: 1, l: [1, 3] },
    ],
    [{ update: keys[6]!, changes: { $inc: { l: 1 } } }, 'patch_failed', 'same'],
    [{ update: keys[7]!, changes: { $inc: { n: 5 } } }, 'schema_violation', 'same'],
    [{ update: keys[8]!, changes: { n: 1 } as never }, 'invalid_request', 'same'],
    [{ update: keys[9]!, changes: INC }, 'key_not_found', null],
    [{ update: keys[10]!, changes: INC, upsert: true, ttlSeconds: 60 }, undefined, { n: 1 }],
    [{ put: keys[11]!, value: 0, ifRevision: 0 }, undefined, 0],
  ];
  const results = await resultsOf(
    cairn,
    cases.map(([operation]) => operation),
  );
  assert.deepEqual(
    results.map(({ error }) => error?.code),
    cases.map(([, code]) => code),
  );
  assert.equal((results[1]!.error as ConflictError).currentRevision, stored[1]!.revision);
  assert.deepEqual(
    await valuesOf(cairn, keys),
    cases.map(([, , value]) => (value === 'same' ? { n: 1, l: [1, 2] } : value)),
  );
  assert.ok((await cairn.get(keys[10]!))!.expiresAt);
});

test('a repeated key, an undefined revision and a condition in txn are refused', async (t) => {
  const cairn = node.client(t);
  await assert.rejects(
    cairn.batch([
      { put: 'twice', value: {} },
      { update: 'twice', changes: INC },
    ]),
    /appears twice/,
  );
  await assert.rejects(cairn.batch([{ put: 'twice', value: 1, ifRevision: undefined as never }]), TypeError);
  await assert.rejects(cairn.txn({ success: [{ update: 'twice', changes: INC, ifRevision: 0 } as never] }), TypeError);
  assert.equal(await cairn.get('twice'), null);
});

test('a failed condition rejects all of an atomic batch', async (t) => {
  const cairn = node.client(t);
  const { revision } = await cairn.put('atomic:b', 1);
  const send = (ifRevision: number): Promise<unknown> =>
    cairn.batch(
      [
        { update: 'atomic:a', changes: INC, upsert: true },
        { put: 'atomic:c', value: 1, ifRevision: 0 },
        { delete: 'atomic:b', ifRevision },
      ],
      { atomic: true },
    );
  await assert.rejects(send(revision - 1), { name: 'ConflictError', message: /^operations\[2\]/ });
  assert.deepEqual(await valuesOf(cairn, ['atomic:a', 'atomic:b', 'atomic:c']), [null, 1, null]);
  await send(revision);
  assert.deepEqual(await valuesOf(cairn, ['atomic:a', 'atomic:b', 'atomic:c']), [{ n: 1 }, null, 1]);
});

test('updates beyond one entry or one work budget take effect once each, from disk and with an index', async (t) => {
  const cairn = node.client(t, { deadlineMs: 120_000 });
  await cairn.createIndex('large', { prefix: 'large:', fields: ['n'] });
  await cairn.waitForIndex('large');
  const keys = keysOf('large:', 200)
    .filter((key) => hashKey(Buffer.from(key), 4).partition === 0)
    .slice(0, 22);
  for (const key of keys) await cairn.put(key, { n: 0, l: Array(16_000).fill(0), text: 'x'.repeat(900_000) });
  await node.compact();
  await cairn.batch(keys.map((update) => ({ update, changes: INC })));
  const costly = { $inc: { n: 1, 'l.$[]': 1 } };
  await cairn.batch(keys.map((update) => ({ update, changes: costly })));
  const found = await Array.fromAsync(
    cairn.query({ prefix: 'large:', filter: { n: 2 }, index: 'large', keysOnly: true }),
  );
  assert.equal(found.length, keys.length);
});

test('updates with one hash tag that exceed the work budget change nothing', async (t) => {
  const cairn = node.client(t);
  const keys = keysOf('{tag}', 30);
  await cairn.batch(keys.map((put) => ({ put, value: Array(20_000).fill(0) })));
  const results = await resultsOf(
    cairn,
    keys.map((update) => ({ update, changes: { $inc: { '$[]': 1 } } })),
  );
  for (const { error } of results) assert.match(error!.message, /steps of work.*same hash tag/);
  assert.equal((await cairn.count({ prefix: '{tag}', filter: { '': 1 } })).count, 0);
});

test('the writes of one client to a key keep their order through batches', async (t) => {
  const cairn = node.client(t);
  const numbers = Array.from({ length: 300 }, (_, i) => i);
  await Promise.all(
    numbers.map((i) => {
      const changes = { $push: { l: i } };
      if (i % 3 === 0) return cairn.update('ordered', changes, { upsert: true, returnValue: i % 2 === 0 });
      return cairn.batch([
        { update: 'ordered', changes },
        { put: `ordered:${i}`, value: i, ifRevision: 0 },
      ]);
    }),
  );
  assert.deepEqual(await valuesOf(cairn, ['ordered']), [{ l: numbers }]);
});

test('rewriting 501 values by a function takes 12 requests, and overwrites no concurrent write', async (t) => {
  const cairn = node.client(t);
  await cairn.batch(keysOf('member:', 501).map((put) => ({ put, value: 1 })));
  const rewrite = async (meanwhile?: () => Promise<unknown>): Promise<string[]> => {
    const conflicts: string[] = [];
    for (let after: string | null | undefined; after !== null;) {
      const page = await cairn.rangePage<number>({ prefix: 'member:', limit: 100, after: after ?? null });
      if (after === undefined) await meanwhile?.();
      const writes = page.items.map(({ key, value, revision }) => ({
        put: key,
        value: 2 * value,
        ifRevision: revision,
      }));
      const results = await resultsOf(cairn, writes);
      conflicts.push(...writes.filter((_, i) => results[i]!.error instanceof ConflictError).map(({ put }) => put));
      after = page.cursor;
    }
    return conflicts;
  };
  const before = await requestCount();
  assert.deepEqual(await rewrite(), []);
  assert.equal((await requestCount()) - before, 12);
  assert.deepEqual(await rewrite(() => cairn.put('member:0', 7)), ['member:0']);
  assert.deepEqual(await valuesOf(cairn, keysOf('member:', 501)), [7, ...Array(500).fill(4)]);
});

test('a retry after a lost answer has the results of the first attempt, and changes nothing again', async (t) => {
  const other = node.client(t);
  const link = await proxy(t, () => node.running.clientPort);
  const cairn = node.client(t, { endpoints: [`127.0.0.1:${link.port}`], routing: false });
  const keys = keysOf('lost:', 12);
  const stored = await cairn.batch(keys.map((put) => ({ put, value: { n: 0 } })));
  link.dropAnswers();
  const single = cairn.update(keys[0]!, INC, { returnValue: true });
  const batch = cairn.batch(
    keys
      .map((update, i) => ({ update, changes: INC, ...(i % 2 === 1 && { ifRevision: stored[i]!.revision }) }))
      .slice(1),
  );
  await until(
    'the first attempts',
    async () => (await other.count({ prefix: 'lost:', filter: { n: 1 } })).count === keys.length,
  );
  await other.batch(keys.map((update) => ({ update, changes: INC })));
  link.cut();
  assert.deepEqual((await single).value, { n: 1 });
  await batch;
  assert.deepEqual(
    await valuesOf(other, keys),
    keys.map(() => ({ n: 2 })),
  );
});

test('update and patch return the value that they have stored, small or large, despite later writes', async (t) => {
  const cairn = node.client(t);
  for (const text of ['', 'x'.repeat(100_000)]) {
    const patched = await cairn.patch('returned', { n: 0, text }, { returnValue: true, ttlSeconds: 60 });
    assert.deepEqual(patched, await cairn.get('returned'));
    const before = await requestCount();
    const calls = keysOf('', 20).map(() => cairn.update<{ n: number }>('returned', INC, { returnValue: true }));
    assert.deepEqual(
      (await Promise.all(calls)).map(({ value }) => value.n),
      calls.map((_, i) => i + 1),
    );
    assert.equal((await requestCount()) - before, text === '' ? 0 : 20, 'gets');
  }
  assert.deepEqual(Object.keys(await cairn.update('returned', INC)), ['revision']);
});
