import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { DiskSpace, type LogUsage, type TreeUsage } from '../../../src/storage/space/disk-space.ts';
import { TOMBSTONE_RECORD } from '../../../src/storage/lsm/record.ts';
import { spaceOf, USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import { bytesOf, newDisk, openHarness, putRecord, StandingClock, write, type Harness } from './engine-harness.ts';

const KIB = 1024;
const KEYS = 40;

/** Writes one table of 40 KiB that cannot be compressed. */
async function writeKeys({ engine }: Harness, replicaId: number, revision: number): Promise<void> {
  const prng = new Prng(revision);
  for (let i = 0; i < KEYS; i++) {
    const value = Array.from({ length: 146 }, () => prng.uint32().toString(36).padStart(7, '0')).join('');
    write(engine, replicaId, bytesOf(`key${i}`), revision, putRecord(value));
  }
  await engine.flush();
  await engine.settled();
}

/** Returns the rounds in which the purge has sampled a table. */
async function purgeRounds({ engine, executor, now }: Harness, count: number): Promise<number[]> {
  const rounds = [];
  for (let round = 0; round < count; round++) {
    executor.started.length = 0;
    await engine.purge(now, () => Promise.resolve());
    if (executor.started.includes('sampleGarbage')) rounds.push(round);
  }
  return rounds;
}

test('the purge backs off among live data, until tombstones are flushed or leave the history window', async () => {
  const harness = await openHarness();
  const { engine } = harness;
  const [replicaId] = await engine.replicas.createAll([1]);
  await writeKeys(harness, replicaId!, 1);
  harness.now = 2;
  await engine.compact();
  assert.deepEqual(await purgeRounds(harness, 12), [0, 1, 3, 7, 11]);

  for (let i = 0; i < KEYS; i++) write(engine, replicaId!, bytesOf(`key${i}`), 10, TOMBSTONE_RECORD);
  await engine.flush();
  assert.equal((await purgeRounds(harness, 10))[0], 0);
  harness.now = 10;
  await purgeRounds(harness, 1);
  assert.ok(engine.stats().levels.every(({ files }) => files === 0));
  await engine.close();
});

test('obsolete tables that a scan pins do not count as lost capacity', async () => {
  const disk = newDisk();
  const harness = await openHarness(disk, {
    clock: new StandingClock(),
    space: new DiskSpace({ disk, directory: '/', reserveBytes: 100 * KIB }),
  });
  const { engine } = harness;
  const [replicaId] = await engine.replicas.createAll([1]);
  await writeKeys(harness, replicaId!, 1);
  await writeKeys(harness, replicaId!, 2);
  const scan = engine.shareMorsel(
    {
      spaces: [spaceOf(replicaId!, USER_DATA)],
      startKey: new Uint8Array(),
      endKey: null,
      at: 2,
    },
    Infinity,
  );
  harness.now = 2;
  await engine.compact();
  disk.capacityBytes = disk.usedBytes + 10 * KIB;
  await engine.flush();
  await engine.settled();
  assert.equal(engine.space.isInReserve, false);
  scan.release();
});

test('a running flush counts once, but does not hide that another program has taken space', async () => {
  let frozenBytes = 0;
  const disk = newDisk();
  const space = new DiskSpace({ disk, directory: '/' });
  const versions = { tableBytes: 0, heldBytes: 0, isRemoving: false };
  space.tree = { versions, frozenBytes: () => frozenBytes, isMerging: () => false } as TreeUsage;
  const roomWith = async (freeBytes: number): Promise<number> => {
    disk.capacityBytes = freeBytes;
    await space.measure();
    return space.roomBytes;
  };
  assert.equal(await roomWith(1000), 1000);
  frozenBytes = 100;
  assert.equal(await roomWith(920), 900);
  assert.equal(await roomWith(300), 300);
});

test('a log segment that has grown takes room from the tables, even while compactions never pause', async () => {
  const disk = newDisk();
  const space = new DiskSpace({ disk, directory: '/' });
  const usage = { heldBytes: 100, currentBytes: 100, isChanging: false };
  let isMerging = false;
  space.tree = {
    versions: { tableBytes: 0, heldBytes: 0 },
    frozenBytes: () => 0,
    isMerging: () => isMerging,
  } as TreeUsage;
  space.log = { usage } as LogUsage;
  disk.capacityBytes = 1000;
  await space.measure();
  isMerging = true;
  usage.heldBytes = usage.currentBytes = 400;
  disk.capacityBytes = 700;
  await space.measure();
  assert.equal(space.roomBytes, 700);
});
