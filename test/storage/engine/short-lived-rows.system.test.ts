import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { xxHash32 } from '../../../src/base/hash.ts';
import { plantMutations } from '../../../src/base/mutations.ts';
import { Prng } from '../../../sim/prng.ts';
import type { Revision } from '../../../src/base/times.ts';
import type { Engine } from '../../../src/storage/engine/engine.ts';
import { isTombstone, TOMBSTONE_RECORD } from '../../../src/storage/lsm/record.ts';
import { LATEST, spaceOf, TRANSACTIONS } from '../../../src/storage/lsm/row-key.ts';
import { bytesOf, newDisk, openHarness, putRecord, write } from './engine-harness.ts';
import { addChunks, readChunks, stateOf } from './snapshot/transfer-harness.ts';

const SEEDS = 20;
const STEPS = 400;

/** The revision and the record of each live row, by its key. */
type Rows = Map<string, string>;

afterEach(() => plantMutations([]));

function store(engine: Engine, replicaId: number, name: string, revision: Revision, record: Uint8Array): void {
  const key = bytesOf(name);
  const hash = xxHash32(key, 0, key.length);
  engine.prepare(key.length + record.length, 1);
  engine.insert(spaceOf(replicaId, TRANSACTIONS), key, 0, key.length, hash, revision, record, 0, record.length);
}

function shown(revision: Revision, record: Uint8Array): string {
  return `${revision} ${Buffer.from(record).toString('latin1')}`;
}

async function read(engine: Engine, replicaId: number, name: string): Promise<string | undefined> {
  const key = bytesOf(name);
  const found = await engine.read(spaceOf(replicaId, TRANSACTIONS), key, xxHash32(key, 0, key.length), LATEST);
  return found === null || isTombstone(found.record, 0) ? undefined : shown(found.revision, found.record);
}

async function scan(engine: Engine, replicaId: number): Promise<Rows> {
  const spaces = [spaceOf(replicaId, TRANSACTIONS)];
  const cursor = engine.scan({ spaces, startKey: new Uint8Array(0), endKey: null, at: LATEST });
  const rows: Rows = new Map();
  while (!cursor.seekToFirst()) await cursor.load();
  while (cursor.valid) {
    const { key, keyStart, keyLength, value, valueStart, valueLength, revision } = cursor;
    const name = Buffer.from(key.subarray(keyStart, keyStart + keyLength)).toString();
    rows.set(name, shown(revision, value.subarray(valueStart, valueStart + valueLength)));
    while (!cursor.next()) await cursor.load();
  }
  cursor.close();
  return rows;
}

async function rowsOfSnapshot(engine: Engine, replicaId: number, revision: Revision): Promise<Rows> {
  const floor = engine.history.floor;
  const snapshot = engine.replicas.openSnapshot({ replicaId, floor, revision });
  const chunks = await readChunks(snapshot);
  snapshot.close();
  const { engine: receiver } = await openHarness();
  await receiver.replicas.create(1);
  const importer = await receiver.replicas.beginImport();
  await addChunks(importer, chunks);
  await importer.finish(stateOf(1, importer, revision), { floor });
  const rows = await scan(receiver, importer.replicaId);
  await receiver.close();
  return rows;
}

/** Puts and deletes rows at random, also repeatedly, and compares every way of reading them with a map. */
async function compareWithMap(seed: number): Promise<void> {
  const prng = new Prng(seed);
  const disk = newDisk(seed);
  let rows: Rows = new Map();
  let flushed: Rows = new Map();
  const open = async (): Promise<Engine> => {
    const captureAppliedState = () => {
      flushed = new Map(rows);
      return { groups: [], clockBound: 0 };
    };
    return (await openHarness(disk, { captureAppliedState })).engine;
  };
  let engine = await open();
  const replicaId = await engine.replicas.create(1);
  for (let revision = 1; revision <= STEPS; revision++) {
    const name = `lock/${(revision >> 2) + prng.below(4)}`;
    const record = prng.chance(0.5) ? TOMBSTONE_RECORD : putRecord('x'.repeat(prng.pick([1, 100, 1500, 3000])));
    store(engine, replicaId, name, revision, record);
    if (record === TOMBSTONE_RECORD) rows.delete(name);
    else rows.set(name, shown(revision, record));
    assert.equal(await read(engine, replicaId, name), rows.get(name));
    if (prng.chance(0.3)) write(engine, replicaId, bytesOf('user'), revision, putRecord('y'.repeat(4000)));
    if (prng.chance(0.02)) assert.deepEqual(await scan(engine, replicaId), rows);
    if (prng.chance(0.02)) assert.deepEqual(await rowsOfSnapshot(engine, replicaId, revision), rows);
    if (prng.chance(0.02)) await (prng.chance(0.5) ? engine.flush() : engine.compact());
    if (!prng.chance(0.02)) continue;
    // The log would bring back the rest.
    await engine.settled();
    await engine.close();
    engine = await open();
    rows = new Map(flushed);
    assert.deepEqual(await scan(engine, replicaId), rows);
  }
  await engine.close();
}

async function compareAll(): Promise<void> {
  for (let seed = 1; seed <= SEEDS; seed++) await compareWithMap(seed);
}

test('Rule data-and-index-together: reads, scans, snapshots and flushes show rows that wait in front of the memtable', async () => {
  await compareAll();
  for (const bug of ['engine-flush-without-short-lived', 'engine-snapshot-without-short-lived'] as const) {
    plantMutations([bug]);
    await assert.rejects(compareAll(), { code: 'ERR_ASSERTION' }, bug);
  }
});

test('a lock that ends before the next flush leaves nothing in the memtable', async () => {
  const { engine } = await openHarness();
  const replicaId = await engine.replicas.create(1);
  for (let i = 1; i <= 10_000; i++) {
    store(engine, replicaId, `lock/${i}`, 2 * i, putRecord('keys'));
    store(engine, replicaId, `lock/${i}`, 2 * i + 1, TOMBSTONE_RECORD);
  }
  const { memtableBytes, frozenMemtables } = engine.stats();
  assert.deepEqual({ memtableBytes, frozenMemtables }, { memtableBytes: 0, frozenMemtables: 0 });
  await engine.close();
});

test('any number of locks can be open', async () => {
  const { engine } = await openHarness(newDisk(), { memtableSizeBytes: 16 << 20 });
  const replicaId = await engine.replicas.create(1);
  for (let i = 1; i <= 5000; i++) store(engine, replicaId, `lock/${i}`, i, putRecord('keys'));
  assert.equal((await scan(engine, replicaId)).size, 5000);
  await engine.close();
});
