import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { plantMutations } from '../../../src/base/mutations.ts';
import { Prng } from '../../../sim/prng.ts';
import type { Revision } from '../../../src/base/times.ts';
import type { Engine } from '../../../src/storage/engine/engine.ts';
import { TombstoneRuns } from '../../../src/storage/engine/tombstone-runs/tombstone-runs.ts';
import type { Cursor } from '../../../src/storage/lsm/cursor.ts';
import { isAbsentAt, TOMBSTONE_RECORD, writeRecordHeader } from '../../../src/storage/lsm/record.ts';
import { LATEST, spaceOf, USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import { bytesOf, newDisk, openHarness, putRecord, write, type Harness } from './engine-harness.ts';
import { addChunks, readChunks, stateOf } from './snapshot/transfer-harness.ts';

const SEEDS = Number(process.env['CAIRN_TEST_SEEDS'] ?? 4);
const KEYS = 90;
const GROUPS = 3;

afterEach(() => plantMutations([]));

const nameOf = (index: number): string => String(index).padStart(6, '0');

function expiring(expiresAt: Revision): Uint8Array {
  const record = new Uint8Array(12);
  writeRecordHeader(record, 0, expiresAt, '');
  return record;
}

function keyAt({ key, keyStart, keyLength }: Cursor): string {
  return Buffer.from(key.subarray(keyStart, keyStart + keyLength)).toString();
}

/** A scan that goes one call further with each `step`, so that anything can happen in between. */
interface Reader {
  readonly at: Revision;
  /** True when it has ended. */
  step(): Promise<boolean>;
}

/** An engine with most keys deleted, beside the list of all versions of each key. */
class World {
  readonly #prng: Prng;
  readonly #harness: Harness;
  readonly #replicas: number[];
  readonly #versions: { revision: Revision; record: Uint8Array }[][] = Array.from({ length: KEYS }, () => []);
  readonly #readers = new Set<Reader>();

  constructor(prng: Prng, harness: Harness, replicas: number[]) {
    this.#prng = prng;
    this.#harness = harness;
    this.#replicas = replicas;
  }

  async step(): Promise<void> {
    const prng = this.#prng;
    const { engine } = this.#harness;
    const dice = prng.unit();
    if (dice < 0.2) this.#write();
    else if (dice < 0.21) await engine.flush();
    else if (dice < 0.212) await engine.compact();
    else if (dice < 0.215) await this.#installSnapshot();
    else if (this.#readers.size === 0 || (dice < 0.27 && this.#readers.size < 4)) this.#readers.add(this.#read());
    else {
      const reader = prng.pick([...this.#readers]);
      if (await reader.step()) this.#readers.delete(reader);
    }
  }

  async finish(): Promise<void> {
    for (const reader of this.#readers) while (!(await reader.step()));
  }

  /** Some writes are below instants that were read, as on a follower or at the end of a lock. */
  #write(): void {
    const prng = this.#prng;
    const harness = this.#harness;
    harness.now += 1 + prng.below(3);
    const index = prng.below(KEYS);
    const versions = this.#versions[index]!;
    const instants = [...this.#readers].map(({ at }) => at);
    const least = 1 + Math.max(versions.at(-1)?.revision ?? 0, harness.engine.history.floor, ...instants);
    const revision = prng.chance(0.3) ? least : harness.now;
    const value = prng.chance(0.7) ? expiring(revision + prng.below(60)) : putRecord('value');
    const record = prng.chance(0.55) ? TOMBSTONE_RECORD : value;
    versions.push({ revision, record });
    write(harness.engine, this.#replicas[index % GROUPS]!, bytesOf(nameOf(index)), revision, record);
  }

  /** The new replica has keys that the old one never had. Open scans go on in the old one. */
  async #installSnapshot(): Promise<void> {
    const { engine } = this.#harness;
    const group = this.#prng.below(GROUPS);
    const source = await openHarness();
    const replicaId = await source.engine.replicas.create(1);
    const revision = ++this.#harness.now;
    for (let index = group; index < KEYS; index += GROUPS) {
      const versions = this.#versions[index]!;
      if (this.#prng.chance(0.1)) versions.push({ revision, record: putRecord('new') });
      for (const version of versions) {
        write(source.engine, replicaId, bytesOf(nameOf(index)), version.revision, version.record);
      }
    }
    const floor = this.#prng.chance(0.5) ? revision : engine.history.floor;
    const chunks = await readChunks(source.engine.replicas.openSnapshot({ replicaId, floor, revision }));
    const importer = await engine.replicas.beginImport();
    await addChunks(importer, chunks);
    await importer.finish(stateOf(group + 1, importer, revision), { floor });
    this.#replicas[group] = importer.replicaId;
    await source.engine.close();
  }

  #read(): Reader {
    const prng = this.#prng;
    const { engine, now } = this.#harness;
    const at = Math.max(engine.history.floor, now - prng.pick([0, 0, 0, 5, 100]));
    const isForward = prng.chance(0.5);
    const groups = prng.pick([[0, 1, 2], [0, 1, 2], [0, 2], [1]]);
    const [start, end] = prng.chance(0.6) ? [0, KEYS] : [prng.below(KEYS / 2), KEYS - prng.below(KEYS / 2)];
    const expected = this.#versions.flatMap((versions, index) => {
      const seen = versions.findLast(({ revision }) => revision <= at);
      const isWanted = index >= start && index < end && groups.includes(index % GROUPS);
      return isWanted && seen !== undefined && !isAbsentAt(seen.record, 0, at) ? [{ index, ...seen }] : [];
    });
    if (!isForward) expected.reverse();
    const pin = engine.history.pin(at);
    const spaces = groups.map((group) => spaceOf(this.#replicas[group]!, USER_DATA));
    const cursor = engine.scan({ spaces, startKey: bytesOf(nameOf(start)), endKey: bytesOf(nameOf(end)), at });
    let move = (): boolean => (isForward ? cursor.seekToFirst() : cursor.seekToLast());
    const close = (): true => {
      cursor.close();
      pin.release();
      return true;
    };
    let rested: string | null = null;
    /** A query asks where it rests, and often stops there. */
    const stopsAtRest = (): boolean => {
      const key = cursor.yieldedKey!();
      if (key === null) return false;
      const name = Buffer.from(key).toString();
      const way = [rested ?? name, name, expected[0] === undefined ? name : nameOf(expected[0].index)];
      assert.deepEqual(isForward ? way : way.toReversed(), way.toSorted(), `scan at ${at} rests`);
      rested = name;
      return prng.chance(0.1);
    };
    const step = async (): Promise<boolean> => {
      if (prng.chance(0.005)) return close();
      if (!move()) return at % 2 === 0 && stopsAtRest() ? close() : cursor.load().then(() => false);
      rested = null;
      const wanted = expected.shift();
      const found = cursor.valid ? [keyAt(cursor), cursor.revision] : null;
      assert.deepEqual(found, wanted === undefined ? null : [nameOf(wanted.index), wanted.revision], `scan at ${at}`);
      if (wanted === undefined) return close();
      move = () => (isForward ? cursor.next() : cursor.previous());
      if (prng.chance(0.1)) {
        const target = wanted.index + (isForward ? 1 + prng.below(9) : -prng.below(Math.min(9, wanted.index + 1)));
        const key = bytesOf(nameOf(target));
        const isPassed = (index: number): boolean => (isForward ? index < target : index >= target);
        while (expected.length > 0 && isPassed(expected[0]!.index)) expected.shift();
        move = () => (isForward ? cursor.seek(key, LATEST) : cursor.seekBefore(key, LATEST));
      }
      return false;
    };
    return { at, step };
  }
}

async function runModel(seed: number): Promise<void> {
  const prng = new Prng(seed);
  const harness = await openHarness(newDisk(seed), {
    // Without a cache, a run scan waits for each block.
    blockCacheSizeBytes: prng.pick([0, 0, 64 * 1024]),
    table: { blockSizeBytes: 128, compress: false },
    historyWindowMs: prng.pick([0.01, 1000, 1000]),
    tombstoneRuns: { lookRows: prng.pick([1, 2]), runScanRows: prng.pick([1, 2, 6]) },
  });
  const world = new World(prng, harness, await harness.engine.replicas.createAll([1, 2, 3]));
  for (let step = 0; step < 2000; step++) await world.step();
  await world.finish();
  assert.deepEqual(harness.errors, []);
  await harness.engine.close();
}

test('Rule stretches-hide-nothing: scans in both directions agree with the list of all versions, whatever happens between their steps', async () => {
  for (let seed = 1; seed <= SEEDS; seed++) await runModel(seed);
});

for (const bug of [
  'engine-stretch-outlives-write',
  'engine-survey-misses-write',
  'engine-stretch-used-in-the-past',
  'engine-stretch-of-other-replicas',
] as const) {
  test(`the model finds the planted bug ${bug}`, async () => {
    plantMutations([bug]);
    await assert.rejects(async () => {
      for (let seed = 1; seed <= 20; seed++) await runModel(seed);
    }, /scan at/);
  });
}

/** The first key, and how often the cursor had to rest on its way: once for 512 entries. */
async function head(engine: Engine, space: number, at: Revision, isForward: boolean): Promise<[string, number]> {
  const cursor = engine.scan({ spaces: [space], startKey: new Uint8Array(0), endKey: null, at });
  let rests = 0;
  for (; !(isForward ? cursor.seekToFirst() : cursor.seekToLast()); rests++) await cursor.load();
  const key = keyAt(cursor);
  cursor.close();
  return [key, rests];
}

test('the work for the head of a queue does not grow with the keys that were taken or have expired', async () => {
  const count = 6000;
  for (const isForward of [true, false]) {
    const { engine } = await openHarness(newDisk(), { memtableSizeBytes: 4 << 20 });
    const replicaId = await engine.replicas.create(1);
    const space = spaceOf(replicaId, USER_DATA);
    const name = (place: number): string => nameOf(isForward ? place : count - place);
    let now = 1;
    const set = (place: number, record: Uint8Array): void =>
      write(engine, replicaId, bytesOf(name(place)), ++now, record);
    for (let place = 0; place < count; place++) set(place, place < 2000 ? expiring(count) : putRecord('job'));
    for (let place = 2000; place < 5000; place++) set(place, TOMBSTONE_RECORD);
    assert.ok((await head(engine, space, now, isForward))[1] > 10);
    for (let place = 5000; place < count - 1; place++) {
      const [key, rests] = await head(engine, space, now, isForward);
      assert.deepEqual([key, rests <= 1], [name(place), true]);
      assert.ok(place < 5020 || (await head(engine, space, now - 20, isForward))[1] <= 1, 'a reader that is behind');
      set(place, TOMBSTONE_RECORD);
    }
    // Jobs that are put back cut the tombstone run, and its halves are joined again.
    for (let place = 100; place < 5000; place += 97) {
      set(place, putRecord('again'));
      const [key, rests] = await head(engine, space, now, isForward);
      assert.deepEqual([key, rests <= 1], [name(place), true]);
      set(place, TOMBSTONE_RECORD);
    }
    await engine.close();
  }
});

test('writes stop looking at tombstone runs that are filled again or not read, and there are at most 64', () => {
  const clock = { nowMs: 0, monotonicMs: (): number => clock.nowMs };
  const tombstoneRuns = new TombstoneRuns(clock);
  const remember = (low: number, high: number): void => {
    const found = { end: bytesOf(nameOf(high)), since: 1, rows: high - low };
    tombstoneRuns.end(tombstoneRuns.begin([256], bytesOf(nameOf(low)), true)!, found);
  };
  assert.equal(tombstoneRuns.isWatching, false);
  remember(0, 1000);
  for (let index = 1; index < 10; index++) tombstoneRuns.written(256, bytesOf(nameOf(index)), 0, 6);
  assert.equal(tombstoneRuns.find({ spaces: [256], at: 1 }, bytesOf(nameOf(500)), 6, true), null);
  for (let i = 0; i < 100; i++) remember(1000 * i, 1000 * i + 500);
  assert.equal(tombstoneRuns.count, 64);
  clock.nowMs = 600_000;
  tombstoneRuns.forgetUnused();
  assert.equal(tombstoneRuns.isWatching, false);
});
