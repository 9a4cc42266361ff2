import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.js';
import { recordContentType, recordExpiresAt, writeRecordHeader } from '../../../src/storage/lsm/record.js';
import { RETRIES, USER_DATA } from '../../../src/storage/lsm/row-key.js';
import type { Txn } from '../../../src/database/commands/command.js';
import { hashKey } from '../../../src/database/commands/key.js';
import { neededRecord } from '../../../src/database/writes/fetched.js';
import { SimNode } from '../../server/node/sim-node.js';
import { SimMachine } from '../../../sim/sim-machine.js';
import { answered } from '../transactions/txn-world.js';
import { deletionOf, write } from '../../../sim/writing.js';

const keyOf = (name: string) => hashKey(Buffer.from(name), 1);
const deletion = (name: string) => ({ kind: 'delete', key: keyOf(name), condition: null }) as const;

test('deletes keep only the header of a large value, and rows of the system stay whole', () => {
  const found = { record: new Uint8Array(100_000), revision: 7 };
  const headerBytes = writeRecordHeader(found.record, 0, 12_345, 'image/png');
  const txn: Txn = {
    kind: 'txn',
    compares: [],
    success: [deletion('a'), { kind: 'get', key: keyOf('b') }],
    failure: [],
  };
  for (const work of [deletion('a'), { kind: 'batch', operations: [deletion('a')] } as const, txn]) {
    const { record, revision } = neededRecord(work, keyOf('a'), USER_DATA, found)!;
    assert.equal(record.buffer.byteLength, headerBytes);
    assert.deepEqual([revision, recordExpiresAt(record, 0), recordContentType(record, 0)], [7, 12_345, 'image/png']);
    assert.equal(neededRecord(work, keyOf('a'), RETRIES, found), found);
  }
});

test('a transaction reads, compares and changes large values that are only on disk', async () => {
  const node = await SimNode.start(SimMachine.first(new Prng(1)), { blockCacheSizeBytes: 16 * 1024 });
  const value = JSON.stringify({ count: 1, text: 'x'.repeat(5000) });
  for (let i = 0; i < 300; i++) await node.run(node.put(`k${i}`, value));
  const txn: Txn = {
    kind: 'txn',
    compares: [{ target: 'value', key: keyOf('k0'), path: '/count', operator: '=', value: Buffer.from('1') }],
    success: [
      deletion('k0'),
      { kind: 'get', key: keyOf('k1') },
      deletion('k1'),
      { kind: 'increment', key: keyOf('k2'), path: '/count', by: 1 },
      deletion('k3'),
    ],
    failure: [],
  };
  const { succeeded, results } = answered(await node.run(write(node.node.service, txn)));
  assert.equal(succeeded, true);
  assert.equal(Buffer.from(answered(results![1]!).found!.value).toString(), value);
  assert.equal(answered(results![4]!).deleted, true);
  assert.equal(await node.run(node.get('k2')), value.replace('1', '2'));
  const deleted = await node.run(node.batch(['k3', 'k4'].map((name) => deletionOf(1, name))));
  assert.deepEqual(
    deleted.map((each) => each.deleted),
    [false, true],
  );
});
