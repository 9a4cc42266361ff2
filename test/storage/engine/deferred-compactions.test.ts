import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import type { Clock } from '../../../src/ports/clock.ts';
import { bytesOf, HastyClock, newDisk, openHarness, putRecord, StandingClock, write } from './engine-harness.ts';

async function open(clock: Clock = new StandingClock()) {
  const level0 = { compactionTables: 2, slowTables: 4 };
  const harness = await openHarness(newDisk(), { clock, level0, compactionThreads: 1, levelBaseSizeBytes: 1 << 20 });
  const { engine } = harness;
  await engine.replicas.createAll([1]);
  let revision = 0;
  const addTables = async (count: number): Promise<void> => {
    for (let table = 0; table < count; table++) {
      for (let i = 0; i < 20; i++)
        write(engine, 1, bytesOf(`key${i}`), ++revision, putRecord(randomBytes(750).toString('base64')));
      await engine.flush();
    }
    while (engine.stats().compactionRunning) await setImmediate();
  };
  return { ...harness, addTables, level0Tables: () => engine.stats().levels[0]!.files };
}

test('a deferral ends the running compaction, and leaves none of its files', async () => {
  const { engine, executor, disk, errors, addTables, level0Tables } = await open();
  executor.beforeJob = (name) => {
    if (name === 'compactionSlice') void engine.splits.deferCompactions(1000);
  };
  await addTables(2);
  assert.equal(executor.started.filter((name) => name === 'compactionSlice').length, 1);
  assert.equal(level0Tables(), 2);
  assert.equal([...disk.paths()].filter((path) => path.endsWith('.sst')).length, 2);
  assert.deepEqual(errors, []);
});

test('a compaction that writes depend on is not deferred', async () => {
  const { engine, addTables, level0Tables } = await open();
  await engine.splits.deferCompactions(1000);
  await addTables(3);
  assert.equal(level0Tables(), 3);
  await addTables(1);
  assert.equal(level0Tables(), 0);
});

test('compactions resume by themselves after a deferral', async () => {
  const { engine, executor, addTables, level0Tables } = await open(new HastyClock());
  executor.beforeJob = (name) => {
    if (name === 'flush') void engine.splits.deferCompactions(1000);
  };
  await addTables(2);
  while (level0Tables() > 0) await setImmediate();
});
