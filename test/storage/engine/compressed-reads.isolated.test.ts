// A reader that discards most values of a block must not expand them.

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { reduceScan } from '../../../src/database/reads/pool/scan-job.ts';
import type { Reduction } from '../../../src/database/reads/pool/reductions.ts';
import { Lz4Decoder } from '../../../src/encoding/codec/lz4-decoder.ts';
import { LATEST, spaceOf, USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import { documentRecord, lines } from '../lsm/table/documents.ts';
import { bytesOf, newDisk, openHarness, readAt, write } from './engine-harness.ts';
import { InlineBlockReader } from './inline-block-reader.ts';

const KEYS = Array.from({ length: 30 }, (_, i) => bytesOf(`doc:${100 + i}`));
const REVISIONS = [5, 6];
const EXPIRY = 1000;

/** Each key has two versions of 2 KB, and every third key expires. No block enters the cache. */
async function documents(t: TestContext) {
  const disk = newDisk();
  const { engine } = await openHarness(disk, {
    blockReaderThread: new InlineBlockReader(disk.blocking),
    blockCacheSizeBytes: 200,
    memtableSizeBytes: 1 << 20,
    table: { blockSizeBytes: 8192, compressValues: true },
  });
  t.after(() => engine.close());
  const replicaId = await engine.replicas.create(1);
  const prng = new Prng(1);
  const records = REVISIONS.map((revision) =>
    KEYS.map((key, i) => {
      const record = documentRecord(lines(prng, 2000), i % 3 === 0 ? EXPIRY : 0);
      write(engine, replicaId, key, revision, record);
      return record;
    }),
  );
  await engine.flush();
  await engine.settled();
  return { engine, disk, replicaId, records, expansions: t.mock.method(Lz4Decoder.prototype, 'decompressAt').mock };
}

for (const [age, revision] of REVISIONS.entries()) {
  test(`a read at revision ${revision} expands only the value that it returns`, async (t) => {
    const { engine, replicaId, records, expansions } = await documents(t);
    // A second miss of a block would load that block for the cache.
    for (const i of [0, 10, 20]) {
      assert.deepEqual(await readAt(engine, replicaId, KEYS[i]!, revision), { record: records[age]![i], revision });
    }
    assert.equal(expansions.callCount(), 3);
  });
}

const REDUCTIONS: readonly (readonly [string, Reduction, expansions: number])[] = [
  ['a count expands no value', { kind: 'count' }, 0],
  ['an export of keys expands no value', { kind: 'lines', keysOnly: true, summaryBytes: 1 << 20 }, 0],
  ['an export of values expands the values', { kind: 'lines', keysOnly: false, summaryBytes: 1 << 20 }, 60],
];

for (const [title, reduction, expected] of REDUCTIONS) {
  test(`on a worker, ${title}, and leaves out expired keys`, async (t) => {
    const { engine, disk, replicaId, expansions } = await documents(t);
    const range = { spaces: [spaceOf(replicaId, USER_DATA)], startKey: KEYS[0]!, endKey: null, at: LATEST };
    const { scan, release } = engine.shareMorsel({ ...range, expiryAt: EXPIRY }, 1 << 20);
    const { summaries } = reduceScan(disk.blocking, { scan, reduction, output: new Uint8Array(1 << 20) });
    release();
    assert.deepEqual([summaries[0]!.count, expansions.callCount()], [20, expected]);
  });
}
