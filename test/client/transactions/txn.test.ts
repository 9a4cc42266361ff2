import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { CairnClient, InvalidRequestError, type TxnCompare } from '../../../src/client/index.ts';
import { startServer } from '../../server/api/binary/harness.ts';

async function clientOf(t: TestContext): Promise<CairnClient> {
  const { server } = await startServer(t);
  const client = new CairnClient({ endpoints: [`127.0.0.1:${server.port}`] });
  t.after(() => client.close());
  return client;
}

test('txn carries out each kind of operation and gives its result', async (t) => {
  const client = await clientOf(t);
  const { revision: before } = await client.put('old', { n: 1 }, { expiresAt: new Date('2090-01-01') });
  const { succeeded, revision, results } = await client.txn({
    compare: [{ key: 'new', exists: false }],
    success: [
      { get: 'old' },
      { put: 'new', value: [1] },
      { patch: 'old', changes: { m: 2 }, ttlSeconds: 0 },
      { patch: 'old', changes: [{ op: 'remove', path: '/n' }] },
      { increment: 'count' },
      { increment: 'old', path: '/m', by: -5 },
      { delete: 'new' },
      { get: 'new' },
    ],
  });
  assert.equal(succeeded, true);
  assert.deepEqual(results, [
    { value: { n: 1 }, revision: before, expiresAt: new Date('2090-01-01') },
    { revision },
    { revision },
    { revision },
    { value: 1, revision },
    { value: -3, revision },
    { revision, deleted: true },
    null,
  ]);
  assert.deepEqual(await client.get('old'), { value: { m: -3 }, revision });
});

test('txn compares revisions, existence, values and parts of values', async (t) => {
  const client = await clientOf(t);
  const { revision } = await client.put('a', { n: 5 });
  const cases: [holds: TxnCompare, fails: TxnCompare][] = [
    [
      { key: 'a', revision },
      { key: 'a', revision: 0 },
    ],
    [
      { key: 'a', revision, op: '>=' },
      { key: 'a', revision, op: '<' },
    ],
    [
      { key: 'b', exists: false },
      { key: 'b', exists: true },
    ],
    [
      { key: 'a', value: { n: 5 } },
      { key: 'a', value: { n: 5 }, op: '!=' },
    ],
    [
      { key: 'a', path: '/n', op: '<=', value: 5 },
      { key: 'a', path: '/n', op: '>', value: 5 },
    ],
    [
      { key: 'a', path: '/n', value: Buffer.from('5.0') },
      { key: 'a', path: '/n', value: Buffer.from('5.1') },
    ],
  ];
  for (const [holds, fails] of cases) {
    const answers = await Promise.all([client.txn({ compare: [holds] }), client.txn({ compare: [fails] })]);
    assert.deepEqual(
      answers.map(({ succeeded }) => succeeded),
      [true, false],
      JSON.stringify([holds, fails]),
    );
  }
});

test('txnRaw gives values as they are stored', async (t) => {
  const client = await clientOf(t);
  const text = '12345678901234567890';
  await client.putRaw('a', Buffer.from(text), { contentType: 'application/json' });
  const { results } = await client.txnRaw({ success: [{ get: 'a' }] });
  assert.equal(Buffer.from(results[0]!.bytes!).toString(), text);
});

test('a revision that is not there is refused, not left out', async (t) => {
  const client = await clientOf(t);
  const compare = [{ key: 'a', revision: undefined as unknown as number }];
  const message = /^compare\[0\]\.revision: expected .* 0 when there was no such key, found undefined/;
  await assert.rejects(client.txn({ compare, success: [{ delete: 'a' }] }), { name: 'TypeError', message });
});

test('an atomic batch writes everything with one revision, or nothing', async (t) => {
  const client = await clientOf(t);
  const results = await client.batch([{ put: 'a', value: 1 }, { put: 'b', value: 2 }, { delete: 'c' }], {
    atomic: true,
  });
  const { revision } = (await client.get('a'))!;
  assert.deepEqual(
    results,
    [false, false, false].map((deleted) => ({ revision, deleted })),
  );
  const failing = client.batch([{ delete: 'a' }, { put: '', value: 1 }], { atomic: true });
  await assert.rejects(failing, (error: Error) => {
    assert.ok(error instanceof InvalidRequestError);
    return error.message.startsWith('operations[1]: expected a key');
  });
  assert.equal((await client.get('a'))?.revision, revision);
  assert.deepEqual(await client.batch([], { atomic: true }), []);
});
