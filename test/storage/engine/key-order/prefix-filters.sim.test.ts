import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Prng } from '../../../../sim/prng.ts';
import { xxHash32 } from '../../../../src/base/hash.ts';
import { successorOfPrefix } from '../../../../src/base/key-ranges.ts';
import type { Revision } from '../../../../src/base/times.ts';
import { Index, indexRowPayload, IndexRows } from '../../../../src/database/commands/index-rows.ts';
import { operandKey } from '../../../../src/encoding/json/filter/order-key.ts';
import type { Engine } from '../../../../src/storage/engine/engine.ts';
import { TOMBSTONE_RECORD, writeRecordHeader } from '../../../../src/storage/lsm/record.ts';
import { INDEXES, spaceOf } from '../../../../src/storage/lsm/row-key.ts';
import { bytesOf, newDisk, openHarness } from '../engine-harness.ts';
import { flushOldTable, receiveSnapshot } from '../table-origins.ts';

const SEEDS = Number(process.env['CAIRN_TEST_SEEDS'] ?? 3);
const GROUPS = Array.from({ length: 20 }, (_, i) => i);
const INDEX = new Index({ id: 7, name: 'ab', prefix: '', fields: ['a', 'b'] });
const SCALARS = [null, true, 0, 1, -1.5, 1e200, '', 'a', 'a\0', 'ab', 'x'.repeat(300)];

type Scalar = (typeof SCALARS)[number];

function prefixOf(fields: readonly Scalar[]): Uint8Array {
  const keys = fields.map((field) => operandKey(typeof field === 'number' ? { number: String(field) } : field, true));
  return Buffer.concat([INDEX.regularStart, ...keys]);
}

function rowOf(key: string, value: unknown): Buffer {
  const json = bytesOf(JSON.stringify(value));
  const rows = new IndexRows().fill(INDEX, bytesOf(key), json, 0, json.length);
  return Buffer.from(rows.bytes.subarray(0, rows.end(0)));
}

function recordOf(key: string, expiresAt = 0): Uint8Array {
  const header = new Uint8Array(9);
  const length = writeRecordHeader(header, 0, expiresAt, '');
  return Buffer.concat([header.subarray(0, length), indexRowPayload(bytesOf(key))]);
}

function insert(engine: Engine, replicaId: number, row: Uint8Array, revision: Revision, record: Uint8Array): void {
  engine.prepare(row.length + record.length, 1);
  const hash = xxHash32(row, 0, row.length);
  engine.insert(spaceOf(replicaId, INDEXES), row, 0, row.length, hash, revision, record, 0, record.length);
}

/** The rows with the prefix, in hex. */
async function read(engine: Engine, replicas: number[], prefix: Uint8Array, at: Revision): Promise<string[]> {
  const spaces = replicas.map((replicaId) => spaceOf(replicaId, INDEXES));
  const cursor = engine.scan({ spaces, startKey: prefix, endKey: successorOfPrefix(prefix), at, indexPrefix: prefix });
  const rows: string[] = [];
  while (!cursor.seekToFirst()) await cursor.load();
  while (cursor.valid) {
    rows.push(Buffer.from(cursor.key).toString('hex', cursor.keyStart, cursor.keyStart + cursor.keyLength));
    while (!cursor.next()) await cursor.load();
  }
  cursor.close();
  return rows;
}

async function runModel(context: TestContext, seed: number): Promise<void> {
  const prng = new Prng(seed);
  const options = { historyWindowMs: 1000, automaticCompaction: false, memtableSizeBytes: 1 << 20 };
  const harness = await openHarness(newDisk(seed), options);
  const { engine } = harness;
  const replicas = await engine.replicas.createAll(GROUPS);
  /** Each row is visible in [from, until). */
  const written: { key: string; row: Buffer; from: Revision; until: Revision }[] = [];
  const change = (number: number): void => {
    const key = `${number % 50 === 0 ? 'k'.repeat(1030) : 'k'}${number}`;
    const replicaId = replicas[number % replicas.length]!;
    const old = written.findLast((each) => each.key === key);
    if (old !== undefined) {
      insert(engine, replicaId, old.row, ++harness.now, TOMBSTONE_RECORD);
      old.until = Math.min(old.until, harness.now);
    }
    const row = rowOf(key, { a: prng.pick(SCALARS), b: prng.chance(0.03) ? [] : prng.pick(SCALARS) });
    const expiresAt = prng.chance(0.2) ? harness.now + 100 : 0;
    insert(engine, replicaId, row, ++harness.now, recordOf(key, expiresAt));
    written.push({ key, row, from: harness.now, until: expiresAt === 0 ? Infinity : expiresAt });
  };
  for (let step = 0; step < 25; step++) {
    for (let count = prng.below(30); count >= 0; count--) change(prng.below(100));
    const event = prng.pick(['none', 'flush', 'flush', 'old table', 'compaction', 'snapshot']);
    const group = prng.pick(GROUPS);
    if (event === 'flush') await engine.flush();
    if (event === 'old table') await flushOldTable(context, engine);
    if (event === 'compaction') await engine.compact();
    if (event === 'snapshot') replicas[group] = await receiveSnapshot(engine, group, replicas[group]!, harness.now);
    for (let count = 0; count < 12; count++) {
      const fields = Array.from({ length: prng.pick([0, 1, 2, 2]) }, () => prng.pick(SCALARS));
      const prefix = fields.length === 0 ? INDEX.irregularStart : prefixOf(fields);
      const at = prng.pick([harness.now, prng.below(harness.now)]);
      const expected = written
        .filter(({ row, from, until }) => from <= at && at < until && row.indexOf(prefix) === 0)
        .map(({ row }) => row.toString('hex'));
      assert.deepEqual(await read(engine, replicas, prefix, at), expected.sort(), `seed ${seed}, step ${step}`);
    }
  }
  assert.deepEqual(harness.errors, []);
  await engine.close();
}

test('Rule prefix-filters-hide-nothing: scans agree with a model, also in the past, in old tables and after snapshots', async (context) => {
  for (let seed = 0; seed < SEEDS; seed++) await runModel(context, seed);
});

test('a scan reads blocks only in the partitions that have its prefix', async () => {
  const { engine } = await openHarness(newDisk(), { memtableSizeBytes: 1 << 20 });
  const replicas = await engine.replicas.createAll(GROUPS);
  for (let n = 0; n < 200; n++) {
    const row = rowOf(`k${n}`, { a: n === 7 ? 'rare' : 'common', b: n });
    insert(engine, replicas[n % replicas.length]!, row, 1, recordOf(`k${n}`));
  }
  await engine.flush();
  await read(engine, replicas, prefixOf(['common']), 1);
  for (const [prefix, rows] of [
    [prefixOf(['rare']), 1],
    [prefixOf(['common', 8]), 1],
    [prefixOf(['absent']), 0],
    [INDEX.irregularStart, 0],
  ] as const) {
    const before = engine.stats().blockCacheHits;
    assert.equal((await read(engine, replicas, prefix, 1)).length, rows);
    assert.ok(engine.stats().blockCacheHits - before <= 2 * rows);
  }
  await engine.close();
});
