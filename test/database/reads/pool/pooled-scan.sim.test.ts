import assert from 'node:assert/strict';
import { afterEach, test } from 'node:test';
import { CairnError } from '../../../../src/base/errors.ts';
import { plantMutations, type Mutation } from '../../../../src/base/mutations.ts';
import { Prng } from '../../../../sim/prng.ts';
import { ByteWriter } from '../../../../src/encoding/codec/items/byte-writer.ts';
import { writeItemLines } from '../../../../src/encoding/codec/items/item-line.ts';
import { recordHeaderBytes, TOMBSTONE_RECORD, writeRecordHeader } from '../../../../src/storage/lsm/record.ts';
import type { Executor } from '../../../../src/ports/executor.ts';
import { scanReplicas, type PooledScanOptions } from '../../../../src/database/reads/pool/pooled-scan.ts';
import { reduceScan, type ScanJobs } from '../../../../src/database/reads/pool/scan-job.ts';
import { ScanPool } from '../../../../src/database/reads/pool/scan-pool.ts';
import type { ItemSource } from '../../../../src/database/reads/scan.ts';
import {
  bytesOf,
  HastyClock,
  newDisk,
  openHarness,
  putRecord,
  StandingClock,
  write,
  type Harness,
} from '../../../storage/engine/engine-harness.ts';
import { leadingGroup } from '../../../replication/groups/leading-group.ts';

const KEYS = 400;
const LIMITS = { ownKeys: 5, outputBytes: 1500, summaryBytes: 300, maxMorselBytes: 8000 };
const ALL = { startKey: new Uint8Array(0), endKey: null, reverse: false, keysOnly: false };
const COUNT = { ...ALL, keysOnly: true, countOnly: true } as const;

afterEach(() => plantMutations([]));

const nameOf = (i: number): string => `key${String(i).padStart(4, '0')}`;

/** Three replicas in an engine, and a pool whose jobs run when `beforeJob` has resolved. */
class World {
  readonly harness: Harness;
  readonly pool: ScanPool;
  readonly #replicaIds: readonly number[];
  revision = 0;
  jobs = 0;
  beforeJob: () => Promise<void> = () => Promise.resolve();

  static async open(): Promise<World> {
    const options = { automaticCompaction: false, table: { blockSizeBytes: 256 }, targetTableSizeBytes: 8000 };
    const harness = await openHarness(newDisk(), options);
    return new World(harness, await harness.engine.replicas.createAll([1, 2, 3]));
  }

  constructor(harness: Harness, replicaIds: readonly number[]) {
    this.harness = harness;
    // A partition that has moved has a higher id than the ones behind it.
    this.#replicaIds = replicaIds.toReversed();
    const executor: Executor<ScanJobs> = {
      run: async (_, input) => {
        const cloned = structuredClone(input);
        this.jobs++;
        await this.beforeJob();
        return structuredClone(reduceScan(harness.disk.blocking, cloned));
      },
      close: () => Promise.resolve(),
    };
    this.pool = new ScanPool({ engine: harness.engine, executor, workers: 2, limits: LIMITS });
  }

  write(i: number, record: Uint8Array): void {
    write(this.harness.engine, this.#replicaIds[i % 3]!, bytesOf(nameOf(i)), ++this.revision, record);
  }

  fill(): void {
    for (let i = 0; i < KEYS; i++) this.write(i, putRecord(`${i}`));
  }

  /** Puts, deletes, values that expire, and now and then one that is larger than an output. */
  change(prng: Prng, count: number): void {
    for (let n = 0; n < count; n++) {
      const value = `"${'v'.repeat(prng.chance(0.01) ? 2000 : prng.between(0, 100))}"`;
      const expiring = new Uint8Array(recordHeaderBytes(true, 0) + value.length);
      writeRecordHeader(expiring, 0, this.revision + prng.between(2, 600), '');
      expiring.set(bytesOf(value), recordHeaderBytes(true, 0));
      this.write(prng.between(0, KEYS), prng.pick([putRecord(value), putRecord(value), expiring, TOMBSTONE_RECORD]));
    }
  }

  scan(pool: ScanPool | undefined, options: Partial<PooledScanOptions> = {}): ItemSource {
    return scanReplicas(pool, {
      engine: this.harness.engine,
      clock: new StandingClock(),
      groups: this.#replicaIds.map((replicaId, partition) => leadingGroup(partition, replicaId)),
      indexes: [0, 0, 0],
      revision: this.revision,
      scan: ALL,
      isLines: true,
      ...options,
    });
  }
}

async function linesOf(scan: ItemSource): Promise<string> {
  const writer = new ByteWriter(1024);
  while (!scan.done) await scan.read(3, 500, (item) => writeItemLines(writer, item, false));
  scan.close();
  return Buffer.from(writer.view()).toString();
}

async function countOf(scan: ItemSource): Promise<number> {
  let keys = 0;
  while (!scan.done) await scan.read(3, Infinity, ({ count = 1 }) => (keys += count));
  scan.close();
  return keys;
}

/**
 * Compares workers with the main thread. The keys lie in two levels and two memtables. Between the
 * start of a morsel and its job they are written again, flushed and compacted.
 */
async function compare(seed: number): Promise<World> {
  const prng = new Prng(seed);
  const world = await World.open();
  const { engine, executor } = world.harness;
  world.change(prng, 600);
  await engine.compact();
  world.change(prng, 200);
  await engine.flush();
  world.change(prng, 200);
  let allowFlush = (): void => {};
  executor.hold = new Promise((resolve) => (allowFlush = resolve));
  void engine.flush();
  world.change(prng, 200);
  const revision = world.revision - prng.pick([0, 100]);
  const pin = engine.history.pin(revision);
  const bounds = seed % 2 === 0 ? {} : { startKey: bytesOf(nameOf(17)), endKey: bytesOf(nameOf(KEYS - 30)) };
  const lines = { revision, scan: { ...ALL, ...bounds } };
  const expected = await linesOf(world.scan(undefined, lines));
  let changes = Promise.resolve();
  world.beforeJob = () =>
    (changes = changes.then(async () => {
      allowFlush();
      world.change(prng, 10);
      if (prng.chance(0.05)) await engine.compact();
    }));
  const count = countOf(world.scan(world.pool, { revision, scan: { ...COUNT, ...bounds } }));
  const found = await Promise.all([linesOf(world.scan(world.pool, lines)), count]);
  assert.deepEqual(found, [expected, expected.split('\n').length - 1], `seed ${seed}`);
  await changes;
  pin.release();
  return world;
}

test('Rule pieces-show-the-timestamp: workers count and export what the main thread reads, beside writes, flushes and compactions', async () => {
  for (let seed = 1; seed <= 2; seed++) {
    const { harness, pool } = await compare(seed);
    const { engine, disk } = harness;
    assert.ok(pool.keys.worker > 5 * pool.keys.main, `expected most keys from workers, found ${pool.keys.worker}`);
    await engine.compact();
    await engine.settled();
    const live = engine.stats().levels.reduce((sum, level) => sum + level.files, 0);
    assert.equal(disk.paths().filter((path) => path.endsWith('.sst')).length, live, 'no morsel keeps a table');
    await engine.close();
  }
});

for (const bug of ['scan-piece-without-frozen', 'scan-piece-rest-lost'] satisfies Mutation[]) {
  test(`the planted bug ${bug} shows`, async () => {
    plantMutations([bug]);
    await assert.rejects(compare(1), /seed 1/);
  });
}

test('Rule pieces-show-the-timestamp: a morsel waits until the intents in its way have become rows', async () => {
  const countBehindIntent = async (): Promise<number> => {
    const world = await World.open();
    world.write(0, putRecord('0'));
    let decided: Promise<void> | undefined;
    const gate = { pass: () => (decided ??= Promise.resolve().then(() => world.write(1, putRecord('1')))) };
    return countOf(world.scan(world.pool, { scan: COUNT, revision: 2, gate, isLaterPage: true }));
  };
  assert.equal(await countBehindIntent(), 2);
  plantMutations(['scan-piece-ignores-intents']);
  assert.equal(await countBehindIntent(), 1);
});

test('a short scan, and one of large values, needs no worker', async () => {
  const world = await World.open();
  for (let i = 0; i < LIMITS.ownKeys; i++) world.write(i, putRecord('1'));
  assert.equal(await countOf(world.scan(world.pool, { scan: COUNT })), LIMITS.ownKeys);
  for (let i = 0; i < 12; i++) world.write(i, putRecord('1'.repeat(20_000)));
  assert.equal(await countOf(world.scan(world.pool)), 12);
  assert.equal(world.jobs, 0);
});

test('workers take over after few keys if the values have some KiB', async () => {
  const world = await World.open();
  for (let i = 0; i < LIMITS.ownKeys; i++) world.write(i, putRecord('1'.repeat(2000)));
  assert.equal(await linesOf(world.scan(world.pool)), await linesOf(world.scan(undefined)));
  assert.ok(world.jobs > 0);
});

test('the main thread goes on when a worker dies, and the workers after it', async () => {
  const world = await World.open();
  world.fill();
  const died = new CairnError('unavailable', 'its worker died');
  world.beforeJob = () => (world.jobs % 4 === 1 ? Promise.reject(died) : Promise.resolve());
  assert.equal(await linesOf(world.scan(world.pool)), await linesOf(world.scan(undefined)));
  assert.ok(world.pool.keys.main > LIMITS.ownKeys && world.pool.keys.worker > 0);
});

test('workers that never answer hold a limited number of morsels, and the scan ends without them', async () => {
  const world = await World.open();
  world.fill();
  world.beforeJob = () => new Promise(() => {});
  assert.equal(await countOf(world.scan(world.pool, { clock: new HastyClock() })), KEYS);
  assert.equal(world.jobs, 4 * world.pool.morselsAhead);
});

test('scans that are closed early give their morsels back', async () => {
  const world = await World.open();
  world.fill();
  for (let i = 0; i < 20; i++) {
    const scan = world.scan(world.pool, { scan: ALL });
    await scan.read(LIMITS.ownKeys, Infinity, () => {});
    const reading = scan.read(1, 1, () => {});
    if (i % 2 === 0) await reading;
    scan.close();
    await reading;
    await new Promise((resolve) => setImmediate(resolve));
  }
  assert.equal(world.jobs, 20 * world.pool.morselsAhead);
});
