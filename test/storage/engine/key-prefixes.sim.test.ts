import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { immediateSuccessor, prefixRange, type KeyRange } from '../../../src/base/key-ranges.ts';
import type { Revision } from '../../../src/base/times.ts';
import type { Engine } from '../../../src/storage/engine/engine.ts';
import { SyncBlockSource } from '../../../src/storage/engine/jobs/sync-block-source.ts';
import type { ScanRange } from '../../../src/storage/engine/range-cursors.ts';
import { attachSharedScan } from '../../../src/storage/engine/shared-scan.ts';
import type { Cursor } from '../../../src/storage/lsm/cursor.ts';
import { TOMBSTONE_RECORD, writeRecordHeader } from '../../../src/storage/lsm/record.ts';
import { spaceOf, USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import { bytesOf, newDisk, openHarness, putRecord, write, type Harness } from './engine-harness.ts';
import { flushOldTable, receiveSnapshot } from './table-origins.ts';

const SEEDS = Number(process.env['CAIRN_TEST_SEEDS'] ?? 3);
const OPTIONS = { historyWindowMs: 1000, automaticCompaction: false, memtableSizeBytes: 1 << 20 };
/** `0` and `;` follow the separators, so they are the last bytes of a prefix's end key. */
const KEY_PARTS = ['a:', 'b:', 'a/', ':', '/', '0', ';', '.', 'é'];

/** A version is visible in [from, until). */
interface Version {
  readonly key: Buffer;
  readonly from: Revision;
  until: Revision;
}

function spacesOf(replicas: readonly number[]): number[] {
  return replicas.map((replicaId) => spaceOf(replicaId, USER_DATA));
}

/** Each row as `key@revision`, in ascending order. Closes the cursor. */
async function rowsOf(cursor: Cursor, isForward = true): Promise<string[]> {
  const rows: string[] = [];
  while (!(isForward ? cursor.seekToFirst() : cursor.seekToLast())) await cursor.load();
  while (cursor.valid) {
    const key = Buffer.from(cursor.key.subarray(cursor.keyStart, cursor.keyStart + cursor.keyLength));
    rows.push(`${key.toString()}@${cursor.revision}`);
    while (!(isForward ? cursor.next() : cursor.previous())) await cursor.load();
  }
  cursor.close();
  return isForward ? rows : rows.reverse();
}

/** Reads the range as a worker does for a count. */
async function rowsOfMorsel({ engine, disk }: Harness, range: ScanRange): Promise<string[]> {
  const morsel = engine.shareMorsel(range, 1 << 30);
  const source = new SyncBlockSource(disk.blocking, morsel.scan.keys, new Uint8Array(4096));
  const rows = await rowsOf(attachSharedScan(source, structuredClone(morsel.scan))(range.spaces));
  source.close();
  morsel.release();
  return rows;
}

/** A whole prefix of the key, a later page in either direction, or a range that exceeds the prefix. */
function anyRange(prng: Prng, key: string): KeyRange {
  const { startKey, endKey } = prefixRange(key.slice(0, prng.between(1, key.length)));
  return {
    startKey: prng.pick([startKey, startKey, immediateSuccessor(bytesOf(key)), startKey.subarray(0, -1)]),
    endKey: prng.pick([endKey, endKey, immediateSuccessor(bytesOf(key)), Buffer.concat([endKey!, bytesOf('b')])]),
  };
}

function expiringRecord(expiresAt: Revision): Uint8Array {
  const record = new Uint8Array(16);
  writeRecordHeader(record, 0, expiresAt, '');
  return record;
}

async function runModel(context: TestContext, seed: number): Promise<void> {
  const prng = new Prng(seed);
  const harness = await openHarness(newDisk(seed), { ...OPTIONS, targetTableSizeBytes: 2048 });
  const { engine } = harness;
  const replicas = await engine.replicas.createAll([0, 1, 2, 3]);
  const anyKey = (): string => Array.from({ length: prng.between(1, 16) }, () => prng.pick(KEY_PARTS)).join('');
  const keys = [...new Set(Array.from({ length: 200 }, anyKey))];
  const versions: Version[] = [];
  const newest = new Map<number, Version>();
  const change = (number: number): void => {
    const from = ++harness.now;
    const [record, until] = prng.pick<[Uint8Array, Revision]>([
      [putRecord('1'), Infinity],
      [expiringRecord(from + 50), from + 50],
      [TOMBSTONE_RECORD, from],
    ]);
    const version = { key: Buffer.from(keys[number]!), from, until };
    write(engine, replicas[number % replicas.length]!, version.key, from, record);
    const old = newest.get(number);
    if (old !== undefined) old.until = Math.min(old.until, from);
    newest.set(number, version);
    versions.push(version);
  };
  for (let step = 0; step < 15; step++) {
    for (let count = prng.below(120); count >= 0; count--) change(prng.below(keys.length));
    const event = prng.pick(['none', 'flush', 'flush', 'flush', 'old table', 'compaction', 'snapshot']);
    if (event === 'flush') await engine.flush();
    if (event === 'old table') await flushOldTable(context, engine);
    if (event === 'compaction') await engine.compact();
    if (event === 'snapshot') replicas[0] = await receiveSnapshot(engine, 0, replicas[0]!, harness.now);
    for (let count = 0; count < 20; count++) {
      const { startKey, endKey } = anyRange(prng, prng.pick(keys));
      const at = prng.pick([harness.now, prng.below(harness.now)]);
      const expected = versions
        .filter(({ key, from, until }) => from <= at && at < until && key.compare(startKey) >= 0)
        .filter(({ key }) => key.compare(endKey!) < 0)
        .sort((a, b) => a.key.compare(b.key))
        .map(({ key, from }) => `${key.toString()}@${from}`);
      const range = { spaces: spacesOf(replicas), startKey, endKey, at };
      const reading = prng.chance(0.3) ? rowsOfMorsel(harness, range) : rowsOf(engine.scan(range), prng.chance(0.5));
      assert.deepEqual(await reading, expected, `seed ${seed}, step ${step}`);
    }
  }
  assert.deepEqual(harness.errors, []);
  await engine.close();
}

/** Each of three tables has one item of 100 orders. The orders are spread over 20 partitions. */
async function writeOrders(engine: Engine): Promise<number[]> {
  const replicas = await engine.replicas.createAll(Array.from({ length: 20 }, (_, i) => i));
  for (let order = 0; order < 300; order++) {
    write(engine, replicas[order % replicas.length]!, bytesOf(`order:${order}/item`), 1, putRecord('1'));
    if (order % 100 === 99) await engine.flush();
  }
  return spacesOf(replicas);
}

test('Rule prefix-filters-hide-nothing: ranges of user keys agree with a model, also with tombstones and old tables', async (context) => {
  for (let seed = 0; seed < SEEDS; seed++) await runModel(context, seed);
});

test('a range within a prefix seeks only in the table and the partition that have the prefix', async () => {
  const { engine } = await openHarness(newDisk(), OPTIONS);
  const spaces = await writeOrders(engine);
  await rowsOf(engine.scan({ spaces, ...prefixRange('order'), at: 0 }));
  for (const [range, isForward] of [
    [prefixRange('order:7/'), true],
    [prefixRange('order:108/it'), false],
    [{ startKey: bytesOf('order:209/a'), endKey: bytesOf('order:209/z') }, true],
  ] as const) {
    const before = engine.stats().blockCacheHits;
    assert.equal((await rowsOf(engine.scan({ spaces, ...range, at: 1 }), isForward)).length, 1);
    // Without the filters, the scan would seek 60 times. A few false positives remain.
    assert.ok(engine.stats().blockCacheHits - before <= 5);
  }
  await engine.close();
});

test('a worker gets only the tables that have the prefix of its morsel', async () => {
  const { engine } = await openHarness(newDisk(), OPTIONS);
  const spaces = await writeOrders(engine);
  const morsel = engine.shareMorsel({ spaces, ...prefixRange('order:7/'), at: 1 }, 1 << 20);
  assert.equal(morsel.scan.tables.flat().length, 1);
  morsel.release();
  await engine.close();
});

for (const [shape, keyOf, depth, maxBytesPerKey] of [
  ['no separator', (n: number) => `k${n}`, 8, 1.3],
  ['a long shared path', (n: number) => `/a/b/c/d/e/f/g/h/i/j/${n}`, 8, 1.3],
  ['a prefix of their own', (n: number) => `order:${n}:item`, 8, 2.55],
  ['many separators after a shared path', (n: number) => `/a/${n}${'/x'.repeat(20)}`, 5, 5.35],
  ['many separators', (n: number) => `${n}${':'.repeat(100)}`, 3, 5.35],
] as const) {
  test(`keys with ${shape} take at most ${maxBytesPerKey} bytes of the filter, and every prefix finds its key`, async () => {
    const { engine } = await openHarness(newDisk(), OPTIONS);
    const replicas = await engine.replicas.createAll([0]);
    const spaces = spacesOf(replicas);
    const keys = Array.from({ length: 1000 }, (_, n) => keyOf(1000 + n));
    for (const key of keys) write(engine, replicas[0]!, bytesOf(key), 1, putRecord('1'));
    await engine.flush();
    const shared = engine.shareMorsel({ spaces, ...prefixRange(''), at: 1 }, 1 << 20);
    const { filter, properties } = shared.scan.tables.flat()[0]!;
    shared.release();
    assert.equal(properties.keyPrefixDepth, depth);
    assert.ok(filter.length <= maxBytesPerKey * keys.length, `${filter.length} bytes`);
    for (const key of keys.filter((_, n) => n % 37 === 0)) {
      const shortest = key.indexOf('1') + 4;
      for (let length = shortest; length <= Math.min(key.length, shortest + 12); length++) {
        const range = { spaces, ...prefixRange(key.slice(0, length)), at: 1 };
        assert.deepEqual(await rowsOf(engine.scan(range)), [`${key}@1`]);
      }
    }
    await engine.close();
  });
}
