import { lz4OutputsOf } from '../../encoding/codec/lz4-outputs.ts';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LATEST, spaceOf, USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import { bytesOf, newDisk, openHarness, putRecord, readAt, write } from './engine-harness.ts';
import { InlineBlockReader } from './inline-block-reader.ts';
import { InlinePageThreads } from './pages/inline-page-threads.ts';

const KEY = bytesOf('sparse');
/** Its stored block is small enough for the block reader's thread. */
const RECORD = putRecord('0,'.repeat(500_000));

for (const [form, compressValues] of [
  ['a compressed value', true],
  ['a compressed block', false],
] as const) {
  test(`a read decompresses ${form} of 1 MB once, and returns that memory`, async () => {
    const disk = newDisk();
    const reader = new InlineBlockReader(disk.blocking);
    const options = { blockReaderThread: reader, memtableSizeBytes: 4 << 20, table: { compressValues } };
    const { engine } = await openHarness(disk, options);
    const replicaId = await engine.replicas.create(1);
    write(engine, replicaId, KEY, 5, RECORD);
    await engine.flush();
    await engine.settled();
    const cursor = engine.scan({ spaces: [spaceOf(replicaId, USER_DATA)], startKey: KEY, endKey: null, at: LATEST });
    const ofScan = await lz4OutputsOf(async () => {
      while (!cursor.seekToFirst()) await cursor.load();
    });
    assert.equal(ofScan.length, 1);
    assert.ok(cursor.value.buffer === ofScan[0]!.buffer, 'the value was copied');
    cursor.close();
    const ofGet = await lz4OutputsOf(async () => {
      assert.deepEqual((await readAt(engine, replicaId, KEY, LATEST))?.record, RECORD);
    });
    assert.equal(ofGet.length, 1);
    assert.ok(reader.answered > 0);
    await engine.close();
  });
}

test('a page thread does not decompress a value that exceeds the memory of a page', async () => {
  const disk = newDisk();
  const pageThreads = new InlinePageThreads(disk.blocking);
  const { engine } = await openHarness(disk, { pageThreads, blockCacheSizeBytes: 256, memtableSizeBytes: 32 << 20 });
  const replicaId = await engine.replicas.create(1);
  write(engine, replicaId, KEY, 5, putRecord('x'.repeat(9_000_000)));
  await engine.flush();
  await engine.settled();
  const range = { spaces: [spaceOf(replicaId, USER_DATA)], startKey: KEY, endKey: null, at: LATEST };
  const cursor = engine.scan({ ...range, firstPage: { rows: 200, isForward: true } });
  const outputs = await lz4OutputsOf(async () => {
    while (!cursor.seekToFirst()) await cursor.load();
  });
  assert.deepEqual([pageThreads.declined, outputs.length], [1, 1]);
  cursor.close();
  await engine.close();
});
