import assert from 'node:assert/strict';
import { test } from 'node:test';
import { plantMutations } from '../../../../src/base/mutations.ts';
import type { EngineOptions } from '../../../../src/storage/engine/engine-options.ts';
import { LATEST, spaceOf, USER_DATA } from '../../../../src/storage/lsm/row-key.ts';
import { directoryKeys, testKey } from '../../../encoding/codec/test-keys.ts';
import { bytesOf, newDisk, openHarness, putRecord, readAt, write } from '../engine-harness.ts';
import { InlineBlockReader } from '../inline-block-reader.ts';

const KEYS = 120;
const keyOf = (i: number): Uint8Array => bytesOf(`key${1000 + i}`);
/** Some records are too large for the cache's arena. */
const recordOf = (i: number): Uint8Array => putRecord(`${1000 + i}`.repeat(i % 50 === 7 ? 17_000 : 10 + (i % 7) * 20));

/** Runs scans and point reads at once in a cache of a few blocks. The harness poisons what they do not pin. */
async function readConcurrently(options: Partial<EngineOptions> = {}): Promise<void> {
  const disk = newDisk();
  const { engine } = await openHarness(disk, {
    blockReaderThread: new InlineBlockReader(disk.blocking),
    blockCacheSizeBytes: 8192,
    memtableSizeBytes: 1 << 20,
    table: { blockSizeBytes: 512 },
    ...options,
  });
  const replicas = await engine.replicas.createAll([1, 2, 3]);
  const all = Array.from({ length: KEYS }, (_, i) => i);
  for (const i of all) write(engine, replicas[i % 3]!, keyOf(i), 5, recordOf(i));
  await engine.flush();
  const scan = async (replicaCount: number, isForward: boolean): Promise<void> => {
    const spaces = replicas.slice(0, replicaCount).map((id) => spaceOf(id, USER_DATA));
    const cursor = engine.scan({ spaces, startKey: keyOf(0), endKey: null, at: LATEST });
    const expectRecord = (i: number): void => {
      const record = cursor.value.subarray(cursor.valueStart, cursor.valueStart + cursor.valueLength);
      assert.equal(Buffer.compare(record, recordOf(i)), 0, `record ${i} has changed`);
    };
    while (!(isForward ? cursor.seekToFirst() : cursor.seekToLast())) await cursor.load();
    for (const i of (isForward ? all : all.toReversed()).filter((each) => each % 3 < replicaCount)) {
      const other = (i * 37) % KEYS;
      const found = await readAt(engine, replicas[other % 3]!, keyOf(other), LATEST);
      expectRecord(i);
      while (!(isForward ? cursor.next() : cursor.previous())) {
        await cursor.load();
        expectRecord(i);
      }
      assert.deepEqual(found?.record, recordOf(other));
    }
    cursor.close();
  };
  await Promise.all([scan(1, true), scan(1, false), scan(3, true), scan(3, false)]);
  await Promise.all([scan(3, true), scan(3, false)]);
  await engine.compact();
  await engine.settled();
  await engine.close();
  assert.equal(engine.stats().blockCacheBlocks, 0, 'no block stays pinned');
}

test('Rule blocks-in-use-stay-intact: readers keep their records while others evict blocks, also with encryption', async () => {
  await readConcurrently();
  await readConcurrently({ keys: directoryKeys(testKey(1)) });
});

for (const [bug, expected] of [
  ['engine-pinned-block-evicted', /overwritten while it was pinned/],
  ['engine-passed-record-not-copied', /has changed/],
] as const) {
  test(`the checker finds the planted bug ${bug}`, async () => {
    plantMutations([bug]);
    await assert.rejects(readConcurrently(), expected).finally(() => plantMutations([]));
  });
}
