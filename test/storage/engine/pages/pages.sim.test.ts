import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../../sim/prng.ts';
import { xxHash32 } from '../../../../src/base/hash.ts';
import { successorOfPrefix } from '../../../../src/base/key-ranges.ts';
import type { EngineOptions } from '../../../../src/storage/engine/engine-options.ts';
import type { Engine } from '../../../../src/storage/engine/engine.ts';
import type { ScanRange } from '../../../../src/storage/engine/range-cursors.ts';
import type { Cursor } from '../../../../src/storage/lsm/cursor.ts';
import { TOMBSTONE_RECORD, writeRecordHeader } from '../../../../src/storage/lsm/record.ts';
import { LATEST, spaceOf, USER_DATA } from '../../../../src/storage/lsm/row-key.ts';
import { directoryKeys, testKey } from '../../../encoding/codec/test-keys.ts';
import { checkCursor } from '../../lsm/cursor-check.ts';
import { entryAt, RUNS, type Call, type Entry } from '../../lsm/table-fixtures.ts';
import { bytesOf, HastyClock, newDisk, openHarness, putRecord, StandingClock, write } from '../engine-harness.ts';
import { InlinePageThreads } from './inline-page-threads.ts';

const GROUPS = [1, 2, 3, 4, 5];
const SPACES = GROUPS.map((replicaId) => spaceOf(replicaId, USER_DATA));
const ALL: ScanRange = { spaces: SPACES, startKey: bytesOf(''), endKey: null, at: LATEST };
const KEYS = 200;

async function open(options: Partial<EngineOptions> = {}, disk = newDisk()) {
  const threads = new InlinePageThreads(disk.blocking);
  const defaults = { blockCacheSizeBytes: 256, table: { blockSizeBytes: 64 }, historyWindowMs: 1e9 };
  const { engine } = await openHarness(disk, { ...defaults, pageThreads: threads, ...options });
  if (engine.replicas.groupStates().size === 0) await engine.replicas.createAll(GROUPS);
  return { engine, threads, disk };
}

function put(engine: Engine, key: Uint8Array, revision: number, record: Uint8Array): void {
  write(engine, GROUPS[(xxHash32(key, 0, key.length) >>> 0) % GROUPS.length]!, key, revision, record);
}

async function fill(engine: Engine, revision: number, value = 'value', keys = KEYS): Promise<void> {
  for (let i = 0; i < keys; i++) put(engine, bytesOf(`key:${1000 + i}:a`), revision, putRecord(value));
  await engine.flush();
}

async function openFilled(options: Partial<EngineOptions> = {}) {
  const world = await open(options);
  await fill(world.engine, 1);
  return world;
}

async function drain(cursor: Cursor, isForward = true): Promise<Entry[]> {
  const entries: Entry[] = [];
  try {
    while (!(isForward ? cursor.seekToFirst() : cursor.seekToLast())) await cursor.load();
    while (cursor.valid) {
      entries.push(entryAt(cursor)!);
      while (!(isForward ? cursor.next() : cursor.previous())) await cursor.load();
    }
    return entries;
  } finally {
    cursor.close();
  }
}

function paged(engine: Engine, range = ALL): Cursor {
  return engine.scan({ ...range, firstPage: { rows: KEYS, isForward: true } });
}

async function expectAllKeys(engine: Engine): Promise<void> {
  assert.equal((await drain(paged(engine))).length, KEYS);
}

function randomKey(prng: Prng): Uint8Array {
  return Uint8Array.from({ length: prng.between(1, 4) }, () => prng.pick([0, 0x3a, 0x61, 0xff]));
}

function randomRecord(prng: Prng, revision: number): Uint8Array {
  if (prng.chance(0.25)) return TOMBSTONE_RECORD;
  const record = new Uint8Array(prng.between(10, 60)).fill(revision);
  writeRecordHeader(record, 0, prng.chance(0.2) ? revision + prng.below(200) : 0, '');
  return record;
}

function randomRange(prng: Prng, newest: number): ScanRange {
  const spaces = prng.chance(0.4) ? [prng.pick(SPACES)] : SPACES.filter(() => prng.chance(0.85));
  const range = { spaces, at: prng.pick([newest, prng.between(1, newest)]) };
  const prefix = Uint8Array.of(...randomKey(prng).subarray(0, 2), 0x3a);
  if (prng.chance(0.25)) return { ...range, startKey: prefix, endKey: successorOfPrefix(prefix) };
  return { ...range, startKey: prng.pick([ALL.startKey, randomKey(prng)]), endKey: prng.pick([null, randomKey(prng)]) };
}

function randomCalls(prng: Prng): Call[] {
  return Array.from({ length: 8 }).flatMap((): Call[] => {
    if (prng.chance(0.4)) return [{ call: prng.pick(['seek', 'seekBefore']), key: randomKey(prng), revision: LATEST }];
    const call = prng.pick(['next', 'previous'] as const);
    return Array.from({ length: prng.below(12) }, () => ({ call }));
  });
}

test('Rule pages-equal-cursors: random scans of random trees return the same rows with and without pages', async () => {
  for (let seed = 1; seed <= RUNS / 10; seed++) {
    const prng = new Prng(seed);
    const table = { blockSizeBytes: prng.pick([32, 200, 1000]) };
    const { engine, threads } = await open({ table, targetTableSizeBytes: 1000, levelBaseSizeBytes: 4000 });
    for (let revision = 1; revision <= 600; revision++) {
      put(engine, randomKey(prng), revision, randomRecord(prng, revision));
      if (prng.chance(0.02)) await engine.flush();
      if (!prng.chance(0.06)) continue;
      const range = randomRange(prng, revision);
      // With `expiryAt`, a scan of one space merges its sources directly.
      const expected = await drain(engine.scan({ ...range, expiryAt: range.at }));
      const firstPage = {
        rows: prng.pick([1, 5, 100]),
        maxBytes: prng.pick([0, 200, 1e6, 1e6]),
        isForward: prng.chance(0.5),
      };
      const found = await drain(engine.scan({ ...range, firstPage }), firstPage.isForward);
      assert.deepEqual(firstPage.isForward ? found : found.reverse(), expected, `seed ${seed}, revision ${revision}`);
      await checkCursor(engine.scan({ ...range, firstPage }), expected, randomCalls(prng), () => prng.chance(0.1));
    }
    assert.ok(threads.pages > 10, `seed ${seed} read ${threads.pages} pages`);
    assert.equal(threads.declined, 0);
    await engine.close();
  }
});

test('Rule pages-equal-cursors: a damaged block fails the scan and is reported', async () => {
  const { engine, threads, disk } = await openFilled({ clock: new StandingClock() });
  disk.flipBit(
    disk.paths().find((path) => path.endsWith('.sst'))!,
    500,
    1,
  );
  await assert.rejects(drain(paged(engine)), { code: 'corruption' });
  await engine.settled();
  assert.deepEqual([threads.pages, threads.declined, engine.damage.tables.length], [0, 1, 1]);
  await engine.close();
});

test('Rule pages-equal-cursors: a table that is missing at startup does not uncover older versions', async () => {
  const first = await openFilled();
  await fill(first.engine, 2);
  await first.engine.close();
  await first.disk.remove(
    first.disk
      .paths()
      .toSorted()
      .findLast((path) => path.endsWith('.sst'))!,
  );
  const { engine, threads } = await open({ clock: new StandingClock() }, first.disk);
  await assert.rejects(drain(paged(engine)), { code: 'corruption' });
  assert.equal(threads.declined, 1);
  await engine.close();
});

test('a scan reads its pinned tables after a compaction, and the thread closes them afterwards', async () => {
  const { engine, threads, disk } = await openFilled();
  const early = paged(engine);
  await fill(engine, 2);
  await engine.compact();
  await expectAllKeys(engine);
  assert.equal((await drain(early)).length, KEYS);
  await engine.settled();
  await expectAllKeys(engine);
  assert.equal(threads.pages, 3);
  assert.deepEqual(
    threads.openPaths.toSorted(),
    disk
      .paths()
      .filter((path) => path.endsWith('.sst'))
      .toSorted(),
  );
  await engine.close();
  assert.deepEqual(threads.openPaths, []);
});

test('Rule pages-equal-cursors: a thread reads only what the row cache lacks, and all that a scan of the past needs', async () => {
  const { engine, threads } = await open({ blockCacheSizeBytes: 256 << 10, memtableSizeBytes: 4 << 20, table: {} });
  for (const revision of [1, 2]) await fill(engine, revision, 'x'.repeat(500), 1000);
  const cached = { ...ALL, endKey: bytesOf('key:1020') };
  // A scan without a page size uses no thread, and fills the row cache.
  await drain(engine.scan(cached));
  for (const [range, rows, revision, pages] of [
    [cached, 20, 2, 0],
    [{ ...cached, endKey: bytesOf('key:1050') }, 50, 2, 1],
    [{ ...cached, at: 1 }, 20, 1, 2],
  ] as const) {
    const revisions = (await drain(paged(engine, range))).map((entry) => entry.revision);
    assert.deepEqual([revisions, threads.pages], [Array.from({ length: rows }, () => revision), pages]);
  }
  await engine.close();
});

test('a scan that is closed while a thread reads its page opens no table', async () => {
  const { engine, threads } = await openFilled();
  threads.readMs = 1;
  const cursor = paged(engine);
  assert.equal(cursor.seekToFirst(), false);
  const loading = cursor.load();
  cursor.close();
  await loading;
  assert.deepEqual([cursor.valid, threads.declined, engine.stats().blockCacheMisses], [false, 1, 0]);
  await engine.close();
});

test('a page merges tables under the old and the new encryption key', async () => {
  const first = await openFilled({ keys: directoryKeys(testKey(1)) });
  await first.engine.close();
  const { engine, threads } = await open({ keys: directoryKeys(testKey(2), testKey(1)) }, first.disk);
  await fill(engine, 2, 'newer', KEYS / 2);
  assert.deepEqual(await drain(paged(engine)), await drain(engine.scan(ALL)));
  assert.deepEqual([threads.pages, threads.declined], [1, 0]);
  await engine.close();
});

test('large values end a page early, and cursors read values that exceed the memory of a page', async () => {
  for (const [keys, bytes, pages, declined] of [
    [7, 300_000, 2, 0],
    [1, 9_000_000, 0, 1],
  ] as const) {
    const { engine, threads } = await open({ memtableSizeBytes: 32 << 20, automaticCompaction: false });
    await fill(engine, 1, 'x'.repeat(bytes), keys);
    assert.deepEqual(await drain(paged(engine)), await drain(engine.scan(ALL)));
    assert.deepEqual([threads.pages, threads.declined], [pages, declined]);
    await engine.close();
  }
});

test('a page of a prefix skips the partitions that lack the prefix', async () => {
  const { engine, threads, disk } = await openFilled();
  const readsBefore = disk.operationCount('read');
  const found = await drain(paged(engine, { ...ALL, startKey: bytesOf('key:1100:'), endKey: bytesOf('key:1100;') }));
  assert.deepEqual([found.length, threads.pages], [1, 1]);
  assert.ok(disk.operationCount('read') - readsBefore <= 2);
  await engine.close();
});

test('a store that fits into the cache starts no thread', async () => {
  const { engine, threads } = await openFilled({ blockCacheSizeBytes: 1 << 20 });
  await expectAllKeys(engine);
  assert.equal(threads.started, 0);
  await engine.close();
});

test('a range of a large store enters the cache when it is read repeatedly', async () => {
  const { engine, threads, disk } = await open({ blockCacheSizeBytes: 256 << 10, memtableSizeBytes: 4 << 20 });
  await fill(engine, 1, 'x'.repeat(500), 1000);
  const range = { ...ALL, endKey: bytesOf('key:1010') };
  for (let i = 0; i < 9; i++) await drain(paged(engine, range));
  const reads = disk.operationCount('read');
  for (let i = 0; i < 200; i++) await drain(paged(engine, range));
  assert.deepEqual([threads.pages, disk.operationCount('read')], [8, reads]);
  await engine.close();
});

test('ranges of one space are read as pages, and enter the cache only if they fit into it together', async () => {
  const { engine, threads } = await open({ blockCacheSizeBytes: 256 << 10, memtableSizeBytes: 4 << 20, table: {} });
  for (let i = 1000; i < 5000; i++) write(engine, 1, bytesOf(`key:${i}`), 1, putRecord('x'.repeat(500)));
  await engine.flush();
  const pagesOf = async (firstKeys: readonly number[]): Promise<number> => {
    const before = threads.pages;
    for (let round = 0; round < 12; round++) {
      for (const first of firstKeys) {
        const bounds = { startKey: bytesOf(`key:${first}`), endKey: bytesOf(`key:${first + 200}`) };
        assert.equal((await drain(paged(engine, { ...ALL, ...bounds, spaces: [SPACES[0]!] }))).length, 200);
      }
    }
    return threads.pages - before;
  };
  assert.equal(await pagesOf([1000]), 8);
  assert.equal(await pagesOf(Array.from({ length: 15 }, (_, i) => 2000 + 200 * i)), 12 * 15);
  await engine.close();
});

test('few scans ask for a page while reads are slow, and all scans do so again afterwards', async () => {
  const { engine, threads } = await openFilled();
  const range = { ...ALL, endKey: bytesOf('key:1040') };
  threads.readMs = 1;
  for (let i = 0; i < 31; i++) assert.equal((await drain(paged(engine, range))).length, 40);
  assert.deepEqual([threads.pages, threads.declined], [0, 5]);
  threads.readMs = 0;
  for (let i = 0; i < 3; i++) await expectAllKeys(engine);
  assert.equal(threads.pages, 3);
  await engine.close();
});

test('scans continue while the threads hang, and late replies reach no other scan', async () => {
  const { engine, threads } = await openFilled();
  let resume = (): void => {};
  threads.hold = new Promise((resolve) => (resume = resolve));
  for (let i = 0; i < 3; i++) await expectAllKeys(engine);
  assert.deepEqual([threads.started, threads.pages], [2, 0]);
  resume();
  await new Promise(setImmediate);
  assert.equal((await drain(paged(engine, { ...ALL, endKey: bytesOf('key:1010') }))).length, 10);
  assert.equal(threads.pages, 3);
  await engine.close();
});

test('a scan survives the death of its thread, and another thread starts later', async () => {
  const clock = new HastyClock();
  const { engine, threads } = await openFilled({ clock });
  threads.hold = Promise.reject(new Error('out of memory'));
  for (let i = 0; i < 3; i++) await expectAllKeys(engine);
  assert.equal(threads.started, 1);
  threads.hold = Promise.resolve();
  clock.nowMs += 10_000;
  await expectAllKeys(engine);
  assert.deepEqual([threads.started, threads.pages], [2, 1]);
  await engine.close();
});

test('scans beyond the limit of the queues use cursors', async () => {
  const { engine, threads } = await openFilled();
  const range = { ...ALL, endKey: bytesOf('key:1001') };
  const results = await Promise.all(Array.from({ length: 520 }, () => drain(paged(engine, range))));
  assert.ok(results.every((entries) => entries.length === 1));
  assert.deepEqual([threads.started, threads.pages], [2, 512]);
  await engine.close();
});
