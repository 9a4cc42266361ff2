import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import type { SimDisk } from '../../../sim/ports/sim-disk.ts';
import { NO_DIRECTORY_KEYS } from '../../../src/encoding/codec/keyring.ts';
import { SyncBlockSource } from '../../../src/storage/engine/jobs/sync-block-source.ts';
import { isCompressedRecord } from '../../../src/storage/lsm/table/compressed-values.ts';
import { COMPRESSION_LZ4, COMPRESSION_VALUES } from '../../../src/storage/lsm/table/format.ts';
import { DataBlockEncoder } from '../../../src/storage/lsm/table/data-block-encoder.ts';
import { documentRecord, lines } from '../lsm/table/documents.ts';
import { bytesOf, newDisk, openHarness, readAt, write, type Harness } from './engine-harness.ts';

const OPTIONS = { memtableSizeBytes: 1 << 20, targetTableSizeBytes: 200_000, automaticCompaction: false };

/** The encodings of all data blocks on the disk. */
function encodingsOn(disk: SimDisk): number[] {
  const source = new SyncBlockSource(disk.blocking, NO_DIRECTORY_KEYS);
  const found = new Set<number>();
  for (const path of [...disk.paths()].filter((each) => each.endsWith('.sst'))) {
    const { fileNumber, meta } = source.open(path, Number(/(\d+)\.sst$/.exec(path)![1]));
    const encoding = new Uint8Array(1);
    for (const end of meta.index.arrays.offsets.subarray(1)) {
      source.readAt(fileNumber, encoding, end - 5);
      found.add(encoding[0]!);
    }
  }
  source.close();
  return [...found].sort((a, b) => a - b);
}

test('tables without compressed values are read beside newer tables, and get them in a merge', async () => {
  const disk = newDisk();
  let harness = await openHarness(disk, { ...OPTIONS, table: { compressValues: false } });
  let { engine } = harness;
  await engine.replicas.createAll([1]);
  const prng = new Prng(1);
  const expected = new Map<string, Uint8Array | null>();
  const writeTable = async (): Promise<void> => {
    for (let i = 0; i < 60; i++) {
      const key = `doc:${prng.below(150)}`;
      // The last kind has expired, so a merge must drop it without expanding it.
      const expiresAt = prng.pick([0, 1e9, 1]);
      const record = documentRecord(lines(prng, prng.pick([3000, 5000, 40_000])), expiresAt);
      write(engine, 1, bytesOf(key), ++harness.now, record);
      expected.set(key, expiresAt === 1 ? null : record);
    }
    await engine.flush();
  };
  const assertReads = async (encodings: number[]): Promise<void> => {
    await engine.settled();
    assert.deepEqual(encodingsOn(disk), encodings);
    for (const [key, record] of expected) {
      const found = await readAt(engine, 1, bytesOf(key), harness.now);
      assert.deepEqual(found && new Uint8Array(found.record), record);
    }
  };
  await writeTable();
  await engine.compact();
  await assertReads([COMPRESSION_LZ4]);
  await engine.close();
  const { now } = harness;
  harness = await openHarness(disk, OPTIONS);
  harness.now = now;
  ({ engine } = harness);
  await writeTable();
  await assertReads([COMPRESSION_LZ4, COMPRESSION_VALUES]);
  await writeTable();
  await engine.compact();
  await assertReads([COMPRESSION_VALUES]);
  await engine.close();
});

test('a merge compresses whole blocks again when similar versions of a document become neighbours', async () => {
  const { engine, disk } = await openHarness(newDisk(), { ...OPTIONS, historyWindowMs: 60_000 });
  await engine.replicas.createAll([1]);
  const prng = new Prng(2);
  const documents = Array.from({ length: 40 }, () => lines(prng, 3000));
  for (let revision = 1; revision <= 4; revision++) {
    for (const [i, each] of documents.entries())
      write(engine, 1, bytesOf(`doc:${i}`), revision, documentRecord([revision, each]));
    await engine.flush();
  }
  assert.deepEqual(encodingsOn(disk), [COMPRESSION_VALUES]);
  await engine.compact();
  await engine.settled();
  assert.deepEqual(encodingsOn(disk), [COMPRESSION_LZ4]);
  const found = await readAt(engine, 1, bytesOf('doc:7'), 2);
  assert.deepEqual(new Uint8Array(found!.record), documentRecord([2, documents[7]]));
  await engine.close();
});

/** Two tables of 100 documents each, whose keys alternate, so that a compaction must merge them. */
async function twoTablesOfDocuments(): Promise<Harness> {
  const harness = await openHarness(newDisk(), { ...OPTIONS, targetTableSizeBytes: 1 << 20 });
  const { engine } = harness;
  await engine.replicas.createAll([1]);
  const prng = new Prng(3);
  for (const table of [0, 1]) {
    for (let i = 0; i < 100; i++)
      write(engine, 1, bytesOf(`doc:${i}:${table}`), ++harness.now, documentRecord(lines(prng, 5000)));
    await engine.flush();
  }
  return harness;
}

test('a merge copies compressed values without expanding them', async (t) => {
  const { engine } = await twoTablesOfDocuments();
  const counts = { compressed: 0, expanded: 0 };
  const added = Reflect.get(DataBlockEncoder.prototype, 'added');
  t.mock.method(
    DataBlockEncoder.prototype,
    'added',
    function (this: DataBlockEncoder, ...args: Parameters<typeof added>) {
      counts[isCompressedRecord(args[0], args[1]) ? 'compressed' : 'expanded']++;
      added.apply(this, args);
    },
  );
  await engine.compact();
  assert.deepEqual(counts, { compressed: 200, expanded: 0 });
  await engine.close();
});

test('a merge reads many blocks with one system call', async (t) => {
  const { engine } = await twoTablesOfDocuments();
  const { mock } = t.mock.method(SyncBlockSource.prototype, 'readAt');
  await engine.compact();
  // Each of the 200 documents has a block of its own.
  assert.ok(mock.callCount() > 0 && mock.callCount() < 40, `${mock.callCount()} reads`);
  await engine.close();
});
