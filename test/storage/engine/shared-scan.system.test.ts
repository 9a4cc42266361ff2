import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SyncBlockSource } from '../../../src/storage/engine/jobs/sync-block-source.ts';
import { attachSharedScan } from '../../../src/storage/engine/shared-scan.ts';
import { spaceOf, USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import { bytesOf, openHarness, putRecord, write, type Harness } from './engine-harness.ts';

const KEYS = 3000;
const REPLICAS = 3;

/** Keys of several replicas in many tables, and newer versions above them. */
async function manyTables(): Promise<{ readonly harness: Harness; readonly spaces: readonly number[] }> {
  const harness = await openHarness(undefined, { targetTableSizeBytes: 2 * 1024 });
  const { engine } = harness;
  const replicas: number[] = [];
  for (let i = 0; i < REPLICAS; i++) replicas.push(await engine.replicas.create(i));
  for (let i = 0; i < KEYS; i++) {
    write(engine, replicas[i % REPLICAS]!, bytesOf(nameOf(i)), 10, putRecord(`old ${i} ${'x'.repeat(100)}`));
    if (i % 500 === 499) await engine.flush();
  }
  await engine.compact();
  for (let i = 0; i < KEYS; i += 10) write(engine, replicas[i % REPLICAS]!, bytesOf(nameOf(i)), 20, putRecord('new'));
  await engine.flush();
  return { harness, spaces: replicas.map((id) => spaceOf(id, USER_DATA)) };
}

function nameOf(number: number): string {
  return `key:${String(number).padStart(5, '0')}`;
}

test('another thread scans a range in morsels, each with few tables', async () => {
  const { harness, spaces } = await manyTables();
  const { engine, disk } = harness;
  const all = engine.shareMorsel({ spaces, startKey: new Uint8Array(0), endKey: null, at: 15 }, Infinity);
  const tables = all.scan.tables.flat().length;
  all.release();
  assert.ok(tables > 15, `expected many tables, found ${tables}`);

  const found: string[] = [];
  let parts = 0;
  let next: Uint8Array | null = new Uint8Array(0);
  while (next !== null) {
    const { scan, release } = engine.shareMorsel({ spaces, startKey: next, endKey: null, at: 15 }, 2000);
    assert.ok(scan.tables.flat().length < tables);
    const source = new SyncBlockSource(disk.blocking, scan.keys);
    const cursor = attachSharedScan(source, structuredClone(scan))(spaces);
    for (cursor.seekToFirst(); cursor.valid; cursor.next()) {
      assert.equal(cursor.revision, 10);
      found.push(Buffer.from(cursor.key.subarray(cursor.keyStart, cursor.keyStart + cursor.keyLength)).toString());
    }
    source.close();
    release();
    next = scan.range.endKey;
    parts++;
  }
  assert.ok(parts > 3, `${parts} parts`);
  assert.deepEqual(
    found,
    Array.from({ length: KEYS }, (_, i) => nameOf(i)),
  );
  await engine.close();
});

test('a scan of another thread may end after the engine was closed', async () => {
  const { harness, spaces } = await manyTables();
  const { engine } = harness;
  const { release } = engine.shareMorsel({ spaces, startKey: new Uint8Array(0), endKey: null, at: 15 }, Infinity);
  await engine.compact();
  await engine.close();
  release();
  assert.deepEqual(harness.errors, []);
});

test('a morsel lists a limited number of rows of a memtable, and the next morsel has the rest', async () => {
  const { engine } = await openHarness(undefined, { memtableSizeBytes: 4 << 20 });
  const replicas = await engine.replicas.createAll([1, 2]);
  const spaces = replicas.map((id) => spaceOf(id, USER_DATA));
  for (let i = 0; i < 20_000; i++) write(engine, replicas[i % 2]!, bytesOf(nameOf(i)), 10, putRecord(''));
  const listed: number[] = [];
  let next: Uint8Array | null = new Uint8Array(0);
  while (next !== null) {
    const { scan, release } = engine.shareMorsel({ spaces, startKey: next, endKey: null, at: 10 }, 8 << 20);
    listed.push(scan.memtables[0]!.handles.length / 2);
    release();
    next = scan.range.endKey;
  }
  assert.deepEqual(listed, [16_384, 3616]);
  await engine.close();
});
