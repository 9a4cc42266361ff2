import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inspect } from 'node:util';
import { jsonBytes } from '../../src/client/json-value.ts';
import { WatchedNode } from '../server/node/watched-node.ts';

const node = await WatchedNode.shared();

async function first<T>(items: AsyncIterable<T>): Promise<T> {
  for await (const item of items) return item;
  return assert.fail('there is no item');
}

test('JSON and logs of every kind of item omit keyBytes, which stays readable, also in copies', async (t) => {
  const cairn = node.client(t);
  const prefix = 'a:';
  await cairn.put('a:1', { n: null });
  const items = [
    await first(cairn.range({ prefix })),
    await first(cairn.rangeKeys({ prefix })),
    await first(cairn.list({ prefix })),
    await first(cairn.query({ prefix })),
    await first(cairn.query({ prefix, keysOnly: true })),
    await first(cairn.watch({ prefix, initial: true })),
    await cairn.transaction((tx) => first(tx.range({ prefix }))),
    ...(await cairn.rangePage({ prefix })).items,
    ...(await cairn.queryPage({ prefix })).items,
  ];
  for (const item of items) {
    const { keyBytes, ...rest } = { ...item };
    assert.deepEqual([rest.key, Buffer.from(keyBytes).toString()], ['a:1', 'a:1']);
    assert.equal(Buffer.from(jsonBytes(item, 'value')).toString(), JSON.stringify(rest));
    assert.equal(inspect(item), inspect(rest));
    assert.deepEqual(structuredClone(item), item);
  }
});

test('the JSON of an item has keyBase64 if the key is not UTF-8', async (t) => {
  const cairn = node.client(t);
  const { revision } = await cairn.put(Uint8Array.of(0x62, 0xff), 1);
  const text = JSON.stringify(await first(cairn.range({ prefix: 'b' })));
  assert.deepEqual(JSON.parse(text), { key: 'b\ufffd', keyBase64: 'Yv8=', value: 1, revision });
});
