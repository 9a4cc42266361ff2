// An interrupted copy leaves a file that is shorter than its original. FORMAT.md: "A segment that was cut short".
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { cutFile, newestSegment } from '../../../sim/cluster/faults/forgetful-disk.ts';
import { isMutation, type SimDisk } from '../../../sim/ports/sim-disk.ts';
import { CorruptionError } from '../../../src/base/errors.ts';
import { fileSizeSync } from '../../../src/ports/file-io.ts';
import { finishSegmentHeader, readSegmentHeader, recordSegment } from '../../../src/storage/log/format.ts';
import type { LogOptions } from '../../../src/storage/log/log-options.ts';
import {
  append,
  fillDisk,
  indexes,
  type KeyPlan,
  type Life,
  readFile,
  testSeeds,
  upTo,
  World,
  writeFile,
} from './harness.ts';

/** With this payload, a record takes two sectors. */
const ENTRY_BYTES = 600;
const RECORD_BYTES = 1024;

/** Starts from another disk, with the keys of the world, and stops again. */
function startFrom(world: World, disk: SimDisk, options: Partial<LogOptions> = {}): Life {
  const own = world.disk;
  world.disk = disk;
  try {
    const life = world.start({ spareCount: 0, ...options });
    life.clock.stop();
    return life;
  } finally {
    world.disk = own;
  }
}

function cutCopy(world: World, sizeBytes: number): SimDisk {
  const copy = world.disk.crashImage(world.prng);
  cutFile(copy, newestSegment(copy), sizeBytes);
  return copy;
}

/** A killed log whose newest segment has at least two entries. The fifth segment is a recycled file. */
async function logWith(segment: number, keyPlan: KeyPlan = 'none', options: Partial<LogOptions> = {}) {
  const world = new World(1, {}, keyPlan);
  const life = world.start(options);
  let last = 0;
  while (life.log.newestSegment < segment || life.log.end.end < 2 * RECORD_BYTES) {
    await world.settle();
    assert.ok(append(life.log, 1, ++last, ENTRY_BYTES));
    life.log.release(await world.durably(life));
    if (life.log.segmentCount > 2) await world.scheduler.run(life.log.releaseBefore(() => last - 7));
  }
  await world.settle();
  life.clock.stop();
  world.kill();
  return { world, last, end: life.log.end.end, logId: life.log.logId };
}

for (const keyPlan of ['none', 'one'] as const) {
  test(`rule lost-end-is-damage: a cut segment opens only if it shows that no record is gone (key: ${keyPlan})`, async () => {
    for (const segment of [1, 2, 5]) {
      const { world, last, end, logId } = await logWith(segment, keyPlan);
      const bytes = readFile(world.disk, newestSegment(world.disk));
      assert.equal(recordSegment(bytes, end) > 0, segment === 5, 'only a recycled file has old records');
      for (let sector = 0; sector < bytes.length; sector += 512) {
        for (const size of [sector, sector + 1, sector + 100, sector + 511]) {
          const start = (): Life => startFrom(world, cutCopy(world, size), { expectedLogId: logId });
          const message = new RegExp(`${segment}\\.log: expected the newest segment .* first ${size} bytes`);
          if (size < end + 512) assert.throws(start, message);
          else assert.equal(start().entries.at(-1)!.index, last);
        }
      }
    }
  });
}

test('rule lost-end-is-damage: a repairable log reports a cut before it changes a file, and then goes on', async () => {
  for (const segment of [1, 2]) {
    const { world, last, end, logId } = await logWith(segment, 'none', { isRepairable: true });
    for (const size of [0, 87, 88, end - RECORD_BYTES, end - 512]) {
      const disk = cutCopy(world, size);
      for (const path of disk.paths()) if (path.endsWith('.newest')) disk.blocking.remove(path);
      const before = [disk.paths(), disk.usedBytes];
      const reports: unknown[] = [];
      const onLostEnd = (): void => void reports.push([disk.paths(), disk.usedBytes]);
      const options = { isRepairable: true, expectedLogId: logId, onLostEnd };
      const { entries } = startFrom(world, disk, options);
      assert.deepEqual(indexes(entries), upTo(last - (size < 512 ? 2 : 1)));
      assert.deepEqual(startFrom(world, disk.crashImage(world.prng), options).entries, entries);
      assert.deepEqual(reports, [before]);
    }
  }
});

test('a segment that a start has ended reveals that its successor is missing, even without the marker', async () => {
  const { world } = await logWith(1);
  startFrom(world, world.disk);
  for (const path of world.disk.paths()) if (/000002\.(log|newest)/.test(path)) world.disk.blocking.remove(path);
  assert.throws(() => world.start(), CorruptionError);
});

test('rule nothing-new-before-the-version: while a rollback is possible, a segment may end with a whole record', async () => {
  const { world, last, end } = await logWith(1);
  const options = { allowsRollback: true };
  assert.deepEqual(indexes(startFrom(world, cutCopy(world, end), options).entries), upTo(last));
  assert.throws(() => startFrom(world, cutCopy(world, end - 512), options), CorruptionError);
});

test('rule old-data-always-opens: a segment whose header states no size may end with its last record', async () => {
  const { world, last, end } = await logWith(1);
  const bytes = readFile(world.disk, newestSegment(world.disk));
  finishSegmentHeader(bytes, 0, 0);
  writeFile(world.disk, newestSegment(world.disk), bytes.subarray(0, end));
  assert.deepEqual(indexes(world.start().entries), upTo(last));
});

test('a spare that somebody has emptied becomes a segment that opens', async () => {
  const world = new World(1);
  const life = world.start();
  await world.settle();
  for (const path of world.disk.paths()) if (path.endsWith('.spare')) cutFile(world.disk, path, 0);
  life.log.endSegment();
  assert.ok(append(life.log, 1, 1));
  await world.close(life);
  assert.deepEqual([life.log.newestSegment, indexes(world.start().entries)], [2, [1]]);
});

const SIZES = { segmentBytes: 16_384 };
const reached = { truncated: 0, truncatedAfterTornRecord: 0, filledToTheEnd: 0, failedStarts: 0 };

/** Starts from what a power loss would leave in each disk operation of `work`. */
async function checkEachCrash(world: World, acknowledged: () => number, work: () => Promise<void>): Promise<void> {
  const images: { disk: SimDisk; last: number }[] = [];
  const takeImage = (): void =>
    void images.push({ disk: world.disk.crashImage(world.prng, { capacityBytes: Infinity }), last: acknowledged() });
  world.disk.onOperation = (operation) => void (isMutation(operation) && takeImage());
  await work();
  takeImage();
  for (const { disk, last } of images) {
    const bytes = last === 0 ? new Uint8Array(0) : readFile(disk, newestSegment(disk));
    const header = readSegmentHeader(bytes, bytes.length, recordSegment(bytes, 0));
    const { entries, log } = startFrom(world, disk, SIZES);
    assert.ok((entries.at(-1)?.index ?? 0) >= last);
    if (bytes.length >= (header?.fileBytes ?? 0)) continue;
    reached.truncated++;
    if (log.recovered.tornBytes > 0) reached.truncatedAfterTornRecord++;
  }
}

/** Each life starts with or without space, writes a few entries, and loses power during another write. */
async function liveAndCrash(seed: number): Promise<void> {
  const world = new World(seed, {}, (['none', 'one', 'changing'] as const)[seed % 3]);
  const { prng } = world;
  let last = 0;
  const live = async (): Promise<void> => {
    const life = world.start(SIZES);
    last = life.entries.at(-1)?.index ?? 0;
    // Urgent entries may use a segment up to its last byte.
    const reserve = (bytes: number): boolean => {
      const at = life.log.reserveEntry(1, 1, 1, last + 1, 1000 + last, 1, bytes, true);
      return at >= 0 && life.log.bytes.fill(1 + (last % 255), at, at + bytes).length > 0;
    };
    for (let count = prng.pick([1, 3, 25]); count > 0 && reserve(prng.pick([100, ENTRY_BYTES])); count--) {
      life.log.release(await world.durably(life));
      last++;
      if (life.log.end.end === fileSizeSync(world.disk.blocking, newestSegment(world.disk))) reached.filledToTheEnd++;
      if (prng.chance(0.2)) await world.scheduler.run(life.log.releaseBefore(() => last - 1));
    }
    world.disk.onOperation = (operation, path) => {
      if (operation === 'write' && path.endsWith('.log')) world.disk.powerOff();
    };
    if (reserve(1000)) life.log.seal();
    await world.settle();
    life.clock.stop();
  };
  for (let lives = 0; lives < 8; lives++) {
    const space = lives === 0 ? 'ample' : prng.pick(['ample', 'full', 'full', 'stays full']);
    world.disk.capacityBytes = Infinity;
    if (space !== 'ample') {
      for (const path of world.disk.paths()) if (!/\.(log|newest)$/.test(path)) world.disk.blocking.remove(path);
      fillDisk(world);
    }
    // A copy-on-write file system may take no write at all.
    if (space === 'stays full') world.disk.inject({ operation: 'write', code: 'ENOSPC', times: Infinity });
    const tryToLive = (): Promise<void> =>
      live().catch((error: Error & { code?: string }) => {
        if (error.code !== 'ENOSPC') throw error;
        reached.failedStarts++;
      });
    await checkEachCrash(world, () => last, tryToLive);
    world.crash();
  }
}

test('rule lost-end-is-damage: no power loss and no full disk makes a segment look cut', async () => {
  for (const seed of testSeeds(9)) {
    await liveAndCrash(seed).catch((error: Error) => {
      throw new Error(`seed ${seed}: ${error.message}`, { cause: error });
    });
  }
  if (process.env['CAIRN_TEST_VERBOSE'] !== undefined) console.log(reached);
  for (const [name, count] of Object.entries(reached)) assert.ok(count > 0, `${name} was never reached`);
});
