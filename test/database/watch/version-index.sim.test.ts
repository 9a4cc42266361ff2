import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SILENT_LOGGER } from '../../../src/base/logger.ts';
import { DiskSpace } from '../../../src/storage/space/disk-space.ts';
import { plantMutations } from '../../../src/base/mutations.ts';
import { Prng } from '../../../sim/prng.ts';
import type { Cursor } from '../../../src/storage/lsm/cursor.ts';
import { makeRowKey } from '../../../src/storage/lsm/row-key.ts';
import { keyOf } from '../../../src/database/watch/change.ts';
import { VersionIndex, type VersionScope } from '../../../src/database/watch/version-index.ts';
import { VersionIndexes } from '../../../src/database/watch/version-indexes.ts';
import { EVERYTHING } from '../../sim/cluster/staged-watch.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { SimClock } from '../../../sim/ports/sim-clock.ts';
import { SimDisk } from '../../../sim/ports/sim-disk.ts';
import { SimRandom } from '../../../sim/ports/sim-random.ts';

const PARTITIONS = [0, 1, 2, 3];
const COUNT = 16_000;
/** Four versions have each revision, one in each partition. */
const NEWEST = COUNT / 4;
const VALUE = new Uint8Array(1000);
const SMALL_BYTES = 160_000;

const revisionOf = (i: number): number => 1 + ((i * 7919) % NEWEST);

class World {
  readonly scheduler = new Scheduler(new Prng(1));
  readonly disk = new SimDisk({ prng: new Prng(1), shortTransferProbability: 0.2 });
  readonly indexes: VersionIndexes;
  passes = 0;
  mostBytes = 0;

  constructor(maxBytes?: number) {
    this.disk.blocking.makeDirectory('/data');
    const ports = { clock: new SimClock(this.scheduler), disk: this.disk, random: new SimRandom(1) };
    const engine = { space: new DiskSpace({ disk: this.disk, directory: '/data' }) };
    this.indexes = new VersionIndexes({ ...ports, engine, dataDir: '/data', logger: SILENT_LOGGER }, maxBytes);
  }

  /** Reads list after list, and asserts that each version comes once and in order. */
  async readAll(): Promise<void> {
    const found: string[] = [];
    for (let after = 0; after < NEWEST;) {
      const request = { ranges: EVERYTHING, after, upTo: NEWEST, maxChanges: 100, maxBytes: 1 << 20 };
      const { versions, to } = (await this.covering({ after })).read(PARTITIONS, request);
      found.push(...versions.map((each) => `${each.revision} ${Buffer.from(keyOf(each)).toString()}`));
      this.mostBytes = Math.max(this.mostBytes, this.indexes.bytes);
      after = to;
    }
    const numbers = Array.from({ length: NEWEST }, (_, i) => i).sort((a, b) => revisionOf(a) - revisionOf(b));
    const expected = numbers.flatMap((i) => PARTITIONS.map((partition) => `${revisionOf(i)} ${partition}:${i}`));
    assert.ok(found.join() === expected.join(), `${found.length} versions`);
    assert.ok(this.mostBytes <= SMALL_BYTES, `${this.mostBytes} bytes`);
  }

  covering(scope: Partial<VersionScope> = {}): Promise<VersionIndex> {
    const all = { replicas: new Map(PARTITIONS.map((each) => [each, 1])), ranges: EVERYTHING, after: 0, upTo: NEWEST };
    return this.indexes.covering({ ...all, ...scope }, 0, (index) => this.#pass(index));
  }

  async #pass(index: VersionIndex): Promise<void> {
    this.passes++;
    for (const partition of PARTITIONS) {
      for (let i = 0; i < NEWEST; i++) {
        const key = makeRowKey(1, Buffer.from(`${partition}:${i}`));
        const revision = revisionOf(i);
        const row = { key, keyStart: 0, keyLength: key.length, value: VALUE, valueStart: 0, valueLength: VALUE.length };
        if (revision > index.scope.after && revision <= index.to) index.add({ ...row, revision } as unknown as Cursor);
      }
      await this.indexes.endRun(index, partition);
      this.mostBytes = Math.max(this.mostBytes, this.indexes.bytes);
    }
  }
}

test('versions that do not fit the memory take one pass, and leave no file behind', async () => {
  const world = new World(SMALL_BYTES);
  await Promise.all([world.readAll(), world.readAll()]);
  assert.equal(world.passes, 1);
  assert.deepEqual(world.disk.paths(), []);
  assert.ok(world.indexes.spills.bytes > SMALL_BYTES);
  await world.scheduler.runFor(121_000);
  assert.equal(world.indexes.spills.bytes, 0);
});

test('Rule watches-miss-nothing: a spill serves no revision beyond the end of its pass', async (t) => {
  const readBeyond = async (): Promise<void> => {
    const world = new World(SMALL_BYTES);
    await world.covering({ upTo: NEWEST - 100 });
    await world.readAll();
  };
  await readBeyond();
  t.after(() => plantMutations([]));
  plantMutations(['watch-spill-covers-later']);
  await assert.rejects(readBeyond, assert.AssertionError);
});

test('Rule watches-miss-nothing: without a working scratch file, the versions come with later passes', async () => {
  const faults: ((disk: SimDisk) => unknown)[] = [
    (disk) => (disk.capacityBytes = 1 << 20),
    (disk) => disk.inject({ operation: 'create', code: 'EMFILE' }),
    (disk) => disk.inject({ operation: 'write', code: 'ENOSPC', nth: 3 }),
    (disk) => disk.inject({ operation: 'read', code: 'EIO', nth: 11 }),
  ];
  for (const fault of faults) {
    const world = new World(SMALL_BYTES);
    fault(world.disk);
    await world.readAll();
    assert.ok(world.passes > 2 && world.passes < 10, `${world.passes} passes`);
    assert.equal(world.indexes.spills.bytes, 0);
  }
});

test('those who ask while a pass runs wait for it, but a new replica needs a pass of its own', async () => {
  const world = new World();
  const [first, second] = await Promise.all([world.covering(), world.covering()]);
  assert.equal(first, second);
  assert.equal(await world.covering({ after: 500, replicas: new Map([[2, 1]]) }), first);
  assert.notEqual(await world.covering({ after: 500, replicas: new Map([[2, 2]]) }), first);
});

test('a pass that has failed leaves no index, and one that nobody reads is dropped', async () => {
  const world = new World();
  const scope = { replicas: new Map(PARTITIONS.map((each) => [each, 1])), ranges: EVERYTHING, after: 0, upTo: NEWEST };
  const failed = world.indexes.covering(scope, 0, () => Promise.reject(new Error('damaged')));
  await Promise.all([assert.rejects(failed, /damaged/), world.covering()]);
  assert.equal(world.passes, 1);
  assert.ok(world.indexes.bytes > 0);
  await world.scheduler.runFor(21_000);
  assert.equal(world.indexes.bytes, 0);
});

test('a run is in the order of its revisions, also if they are years apart', () => {
  for (const step of [1, 2 ** 38, 2 ** 47]) {
    const scope = { replicas: new Map([[0, 1]]), ranges: EVERYTHING, after: 0, upTo: Infinity };
    const index = new VersionIndex(scope, 0);
    for (const [name, steps] of Object.entries({ a: 7, b: 0, c: 7, d: 3 })) {
      const key = makeRowKey(1, Buffer.from(name));
      const row = { key, keyStart: 0, keyLength: key.length, value: VALUE, valueStart: 0, valueLength: 1 };
      index.add({ ...row, revision: 2 ** 47 + 1 + steps * step } as unknown as Cursor);
    }
    index.endRun(0);
    const { versions } = index.read([0], { ...scope, upTo: 2 ** 52, maxChanges: 10, maxBytes: 1000 });
    assert.equal(Buffer.concat(versions.map(keyOf)).toString(), 'bdac');
  }
});
