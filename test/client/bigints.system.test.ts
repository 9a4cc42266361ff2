import assert from 'node:assert/strict';
import { test } from 'node:test';
import { WatchedNode } from '../server/node/watched-node.ts';

const node = await WatchedNode.shared();
const ID = 1234567890123456789n;

test('every call that parses values returns a large integer as a bigint', async (t) => {
  const cairn = node.client(t);
  const [prefix, key, value] = ['read:', 'read:1', { id: ID, price: 0.1 }];
  const { revision } = await cairn.putRaw(key, Buffer.from(`{"id":${ID},"price":0.1}`), {
    contentType: 'application/json',
  });
  const first = async <T>(items: AsyncIterable<T>): Promise<T> => {
    for await (const item of items) return item;
    assert.fail('expected an item');
  };
  const found = [
    await cairn.get(key),
    ...(await cairn.getMany([key])),
    await first(cairn.range({ prefix })),
    ...(await cairn.rangePage({ prefix })).items,
    await first(cairn.query({ prefix, filter: { id: ID } })),
    ...(await cairn.queryPage({ prefix })).items,
    await first(cairn.watch({ key, since: revision - 1 })),
    await first(cairn.versions(key)),
    ...(await cairn.txn({ success: [{ get: key }] })).results,
    await cairn.transaction((tx) => tx.get(key)),
    await cairn.transaction((tx) => first(tx.range({ prefix }))),
  ];
  assert.deepEqual(
    found.map((each) => (each as { value: unknown }).value),
    Array.from({ length: 11 }, () => value),
  );
  const { groups } = await cairn.aggregate({
    prefix,
    groupBy: ['id'],
    compute: { max: { $max: 'id' }, sum: { $sum: 'id' } },
  });
  assert.deepEqual(groups, [{ by: [ID], count: 1, values: { max: ID, sum: ID } }]);
});

test('every call that writes values stores the digits of a bigint', async (t) => {
  const cairn = node.client(t);
  const value = { id: ID };
  await cairn.put('write:put', value);
  await cairn.batch([
    { put: 'write:batch', value },
    { put: 'write:many', value: { id: 0 } },
  ]);
  await cairn.patch('write:patch', value);
  await cairn.patchMany({ prefix: 'write:', filter: { id: 0 }, patch: [{ op: 'replace', path: '/id', value: ID }] });
  await cairn.txn({ compare: [{ key: 'write:put', path: '/id', value: ID }], success: [{ put: 'write:txn', value }] });
  await cairn.transaction(async (tx) => {
    tx.patch('write:buffered', value);
    tx.put('write:transaction', (await tx.get('write:buffered'))!.value);
  });
  const texts = [];
  for await (const { bytes } of cairn.rangeRaw({ prefix: 'write:' })) texts.push(Buffer.from(bytes).toString());
  assert.deepEqual(
    texts,
    Array.from({ length: 7 }, () => `{"id":${ID}}`),
  );
});
