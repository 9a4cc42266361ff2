import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Timer } from '../../../../src/ports/clock.ts';
import { readFileSync, writeNewFileSync } from '../../../../src/ports/file-io.ts';
import type { EngineOptions } from '../../../../src/storage/engine/engine-options.ts';
import { directoryKeys, testKey } from '../../../encoding/codec/test-keys.ts';
import { HastyClock, openHarness, StandingClock } from '../engine-harness.ts';
import { DamageWorld, GROUPS, pathOf } from './damage-world.ts';

interface OneTable {
  readonly world: DamageWorld;
  readonly fileNumber: number;
  readonly sizeBytes: number;
  readonly path: string;
}

async function withOneTable(options: Partial<EngineOptions> = {}): Promise<OneTable> {
  const world = await DamageWorld.open(1, options);
  await world.flushWrites();
  const { fileNumber, sizeBytes } = world.engine.damage.liveTables()[0]!;
  return { world, fileNumber, sizeBytes, path: pathOf(fileNumber) };
}

/** Timers fire when the test says so. */
class ManualClock extends HastyClock {
  readonly #timers = new Set<() => void>();

  override setTimer(_delayMs: number, callback: () => void): Timer {
    this.#timers.add(callback);
    return { cancel: () => void this.#timers.delete(callback) };
  }

  fire(): void {
    const due = [...this.#timers];
    this.#timers.clear();
    for (const callback of due) callback();
  }
}

const READERS: Record<string, (world: DamageWorld) => Promise<unknown>> = {
  'a point read': (world) => world.failedGets(),
  'a scan': (world) => world.scan([0]),
  'a scan with spans': (world) => world.scan(GROUPS),
  'a scan thread': (world) => world.scanOnWorker(GROUPS),
  'a backup worker': (world) => world.scanOnWorker(GROUPS, 0),
  'a snapshot': (world) => world.replace(0, world.engine),
  'a compaction': (world) => world.engine.compact(),
  'a verification': (world) => world.verifyAll(),
};

for (const [name, read] of Object.entries(READERS)) {
  test(`${name} records a damaged block, and the file is removed once its only replica is replaced`, async () => {
    const { world, path } = await withOneTable();
    const { engine, disk } = world.harness;
    disk.flipBit(path, 20, 3);
    await world.attempt([0], async () => void (await read(world)));
    assert.deepEqual(world.damagedGroups, [0]);
    await engine.settled();
    assert.ok(disk.blocking.exists(path));
    await world.replace(0);
    await engine.settled();
    assert.ok(!disk.blocking.exists(path));
    assert.deepEqual([engine.damage.foundCount, engine.damage.removedCount], [1, 1]);
    await world.repairAndClose();
  });
}

test('a flipped bit anywhere in a table is found, affects at most two replicas, and leaves the others readable', async () => {
  for (const keys of [directoryKeys('plain'), directoryKeys(testKey(1))]) {
    const { world, fileNumber, sizeBytes, path } = await withOneTable({ keys, automaticCompaction: false });
    const { engine, disk } = world.harness;
    for (let offset = 0; offset < sizeBytes; offset += offset < sizeBytes - 100 ? 97 : 4) {
      disk.flipBit(path, offset, offset % 8);
      assert.equal(await engine.damage.verify(fileNumber), 'damaged', `offset ${offset}`);
      assert.ok(world.damagedGroups.length <= 2);
      await world.scanOnWorker(GROUPS.filter((group) => !world.damagedGroups.includes(group)));
      disk.flipBit(path, offset, offset % 8);
    }
    assert.equal(await engine.damage.verify(fileNumber), 'intact');
    await world.repairAndClose();
  }
});

test('an open table whose footer is damaged on disk is rewritten without replacing a replica', async () => {
  const { world, fileNumber, sizeBytes, path } = await withOneTable();
  world.harness.disk.flipBit(path, sizeBytes - 40, 1);
  assert.equal(await world.engine.damage.verify(fileNumber), 'damaged');
  await world.engine.settled();
  assert.equal(await world.engine.damage.verify(fileNumber), 'gone');
  await world.repairAndClose();
});

const FAULTS: Record<string, (table: OneTable) => void> = {
  corrupt: ({ world, path, sizeBytes }) => world.harness.disk.flipBit(path, sizeBytes - 40, 1),
  missing: ({ world, path }) => world.remove(path),
  truncated: ({ world, path }) => world.truncate(path, 500),
  unreadable: ({ world }) =>
    world.harness.disk.inject({ operation: 'read', code: 'EIO', path: /sst$/, times: Infinity }),
};

for (const [cause, inflict] of Object.entries(FAULTS)) {
  for (const when of ['at the start', 'while the engine runs']) {
    test(`a table that is ${cause} ${when} is reported, and is used again when the file is back`, async () => {
      const clock = new ManualClock();
      const table = await withOneTable({ clock, automaticCompaction: false });
      const { world, path } = table;
      const { disk } = world.harness;
      const copy = readFileSync(disk.blocking, path);
      inflict(table);
      if (when === 'at the start') {
        await world.engine.close();
        world.harness = await openHarness(disk, { clock });
        assert.deepEqual(world.damagedGroups, GROUPS);
        await assert.rejects(world.scan([2]), { code: 'corruption' });
      } else await world.verifyAll();
      const { damage } = world.engine;
      assert.deepEqual(
        damage.tables.map((each) => [each.path, each.cause]),
        [[path, cause]],
      );
      disk.heal();
      if (disk.blocking.exists(path)) world.remove(path);
      writeNewFileSync(disk.blocking, path, copy);
      const changed = new Promise<void>((resolve) => damage.onChange(resolve));
      clock.fire();
      await changed;
      assert.deepEqual(damage.tables, []);
      assert.equal(await world.failedGets(), 0);
      await world.engine.close();
    });
  }
}

test('a verification does not clear damage that a read finds meanwhile', async () => {
  const { world, fileNumber, path } = await withOneTable();
  const { engine, executor, disk } = world.harness;
  const run = executor.run.bind(executor);
  executor.run = async (name, input, priority) => {
    executor.run = run;
    const output = await run(name, input, priority);
    disk.flipBit(path, 20, 3);
    await world.failedGets([0]);
    return output;
  };
  assert.equal(await engine.damage.verify(fileNumber), 'damaged');
  assert.deepEqual(world.damagedGroups, [0]);
  await world.repairAndClose();
});

test('a verification is not repeated for holes that it has found too', async () => {
  const { world, fileNumber, path } = await withOneTable();
  const { engine, executor } = world.harness;
  world.truncate(path, 10);
  const run = executor.run.bind(executor);
  let verifications = 0;
  executor.run = async (name, input, priority) => {
    const output = await run(name, input, priority);
    if (name === 'verifyTable') await world.failedGets([verifications++ % GROUPS.length]);
    return output;
  };
  assert.equal(await engine.damage.verify(fileNumber), 'damaged');
  executor.run = run;
  assert.equal(verifications, 1);
  assert.deepEqual(world.damagedGroups, GROUPS);
  await world.repairAndClose();
});

test('a lack of file descriptors, memory or permission is not damage', async () => {
  for (const code of ['EMFILE', 'ENOMEM', 'EACCES']) {
    const { world, fileNumber } = await withOneTable();
    const { engine, disk } = world.harness;
    for (const operation of ['open', 'read'] as const) disk.inject({ operation, code, path: /sst$/, times: Infinity });
    await assert.rejects(engine.damage.verify(fileNumber), { code });
    await assert.rejects(world.scan([0]), { code });
    await assert.rejects(world.scanOnWorker([0]), { code });
    assert.equal(engine.damage.foundCount, 0);
    await engine.close();
    await assert.rejects(openHarness(disk, { clock: new StandingClock() }), { code });
  }
});

test('Rule write-stalls-end: writes continue beside two damaged tables that are never repaired', async () => {
  const { world } = await withOneTable();
  for (let flushes = 1; flushes <= 50; flushes++) {
    await world.flushWrites(0.3);
    if (flushes === 5 || flushes === 14)
      world.harness.disk.flipBit(pathOf(world.engine.damage.liveTables()[0]!.fileNumber), 20, 3);
    await world.engine.settled();
    assert.equal(world.engine.pressure, 'none');
  }
  assert.equal(world.engine.damage.tables.length, 2);
  await world.failedGets();
  await world.repairAndClose();
});

test('when damaged tables fill all levels, the engine says so, and still ingests the snapshots that end the stall', async () => {
  const { world } = await withOneTable();
  while (world.engine.pressure !== 'stop') {
    await world.flushWrites(0.3);
    world.harness.disk.flipBit(pathOf(world.engine.damage.liveTables()[0]!.fileNumber), 20, 3);
    await world.engine.settled();
  }
  assert.ok(world.engine.hasStoppedCompacting);
  await world.repairAndClose();
});
