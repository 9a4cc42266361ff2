import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SORT_ORDER } from '../../../../src/encoding/codec/etcd-messages.ts';
import { afterwards, temporaryDirectory } from '../../../integration/data-directory.ts';
import { startInProcess } from '../../../integration/node-in-process.ts';
import { connect, enableKeyspace } from './etcd-node.ts';
import { base64, callJson } from './gateway-client.ts';

const keyOf = (i: number) => Buffer.from(`/${String(i).padStart(3, '0')}`);
const ALL = { key: Buffer.from('/'), rangeEnd: Buffer.from('0') };
const KEYS = 70;

test('large requests to the etcd port', async (t) => {
  const node = await startInProcess(temporaryDirectory(t), ['--partitions', '1', '--etcd-port', '0']);
  afterwards(t, () => node.stop());
  await enableKeyspace(`http://127.0.0.1:${node.managementPort}`);
  const client = await connect(t, `http://127.0.0.1:${node.etcdPort}`);
  const value = Buffer.alloc(1 << 20, 'x');
  for (let i = 0; i < KEYS; i++) await client.call('Put', { key: keyOf(i), value });

  await t.test('a page of large values ends early, and the next page has the rest', async () => {
    const first = await client.call('Range', { ...ALL, limit: 10_000 });
    assert.deepEqual([first.kvs.length, first.more, first.count], [64, true, KEYS]);
    const rest = await client.call('Range', { ...ALL, key: keyOf(64), limit: 10_000 });
    assert.deepEqual([rest.kvs.length, rest.more], [KEYS - 64, false]);
  });

  await t.test('the JSON gateway sends a large range to its end', async () => {
    const range = { key: base64('/'), range_end: base64('0'), limit: 20 };
    assert.match(
      await callJson(`http://127.0.0.1:${node.etcdPort}/v3/kv/range`, range),
      /^200 .*"more":true,"count":"70"\}$/,
    );
  });

  await t.test('a Range inside a Txn is charged only for the values that it returns', async () => {
    const last = { key: keyOf(KEYS - 1), value: Buffer.from('new'), prevKv: true };
    const { header, prevKv } = await client.call('Put', last);
    const reads = [
      { limit: 2 },
      { limit: 2, sortOrder: SORT_ORDER.descend },
      { limit: 1, sortOrder: SORT_ORDER.descend, revision: prevKv!.modRevision },
      { minModRevision: header.revision },
    ];
    const success = reads.map((each) => ({ requestRange: { ...ALL, ...each } }));
    const ranges = (await client.call('Txn', { success })).responses.map(({ responseRange }) => responseRange!);
    const sizes = ranges.map(({ kvs }) => kvs.map((each) => each.value.length));
    assert.deepEqual(sizes, [[value.length, value.length], [3, value.length], [value.length], [3]]);
    assert.ok(ranges.every(({ count }) => count === KEYS));
  });

  await t.test('a count stays exact if the created or deleted keys exceed the journal', async () => {
    const span = { key: Buffer.from('a'), rangeEnd: Buffer.from('b') };
    const count = async (revision = 0) => (await client.call('Range', { ...span, countOnly: true, revision })).count;
    for (let first = 0; first < 600; first += 100) {
      assert.equal(await count(), first);
      const keys = Array.from({ length: 100 }, (_, i) => Buffer.from(`a${first + i}`.padEnd(4000)));
      await client.call('Txn', { success: keys.map((key) => ({ requestPut: { key } })) });
    }
    const { header } = await client.call('DeleteRange', span);
    assert.deepEqual([await count(), await count(header.revision - 1)], [0, 600]);
  });

  await t.test('a Txn that is nested too deeply, or hides a second request in an operation, is rejected', async () => {
    const nested = (depth: number): object => (depth === 1 ? {} : { success: [{ requestTxn: nested(depth - 1) }] });
    assert.ok((await client.call('Txn', nested(32))).succeeded);
    await assert.rejects(client.call('Txn', nested(33)), /too many operations/);
    await assert.rejects(client.call('Txn', { success: [{ requestRange: ALL, requestTxn: {} }] }), /one request/);
  });

  await t.test('a deletion that would return too much deletes nothing, and releases its permit', async () => {
    for (let i = 0; i < 5; i++) await assert.rejects(client.call('DeleteRange', { ...ALL, prevKv: true }), /smaller/);
    assert.equal((await client.call('DeleteRange', ALL)).deleted, KEYS);
  });
});
