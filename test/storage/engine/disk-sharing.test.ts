import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import type { Clock } from '../../../src/ports/clock.ts';
import { BYTES_PER_SYNC } from '../../../src/storage/engine/jobs/table-writer.ts';
import { bytesOf, newDisk, openHarness, StandingClock, write, type Harness } from './engine-harness.ts';

const RECORD_BYTES = 16 * 1024;

/** Two overlapping tables, each of which needs several syncs. */
async function flushTwoTables({ engine }: Harness): Promise<void> {
  const replicaId = await engine.replicas.create(1);
  const prng = new Prng(1);
  const record = new Uint8Array(RECORD_BYTES);
  for (const revision of [1, 2]) {
    for (let i = 0; i * RECORD_BYTES < 3 * BYTES_PER_SYNC; i++) {
      prng.fill(record.subarray(1));
      write(engine, replicaId, bytesOf(`key${i}`), revision, record);
    }
    await engine.flush();
  }
}

const LARGE = { memtableSizeBytes: 8 * BYTES_PER_SYNC, targetTableSizeBytes: 8 * BYTES_PER_SYNC };

test('flushes and compactions sync a table in small steps', async () => {
  const harness = await openHarness(newDisk(), LARGE);
  const unsynced = new Map<string, number>();
  const steps: number[] = [];
  harness.disk.onWrite = (path, _, { length }) => void unsynced.set(path, (unsynced.get(path) ?? 0) + length);
  harness.disk.onOperation = (operation, path) => {
    if (operation !== 'sync' || !path.endsWith('sst')) return;
    steps.push(unsynced.get(path) ?? 0);
    unsynced.delete(path);
  };
  await flushTwoTables(harness);
  await harness.engine.compact();
  assert.ok(steps.length >= 10 && Math.max(...steps) < 1.5 * BYTES_PER_SYNC, steps.join());
  await harness.engine.close();
});

test('Rule failed-sync-ends-process: a sync that fails in the middle of a table stops compactions', async () => {
  const harness = await openHarness(newDisk(), LARGE);
  const { engine, disk, errors } = harness;
  await flushTwoTables(harness);
  disk.inject({ operation: 'sync', code: 'EIO', path: /sst$/, nth: 2 });
  await assert.rejects(engine.compact(), /EIO/);
  assert.match(String(errors[0]), /EIO/);
  assert.equal(engine.stats().levels[0]!.files, 2);
  await engine.close();
});

test('the removal of a table pauses, but does not delay closing the engine', async () => {
  const options = { ...LARGE, clock: new StandingClock(), level0: { compactionTables: 2 } };
  const harness = await openHarness(newDisk(), options);
  let endedPauses = 0;
  const paused = new Promise<void>((resolve) => {
    harness.disk.remove = async (path: string, pause?: () => Promise<void>) => {
      setImmediate(resolve);
      await pause?.();
      endedPauses++;
      harness.disk.blocking.remove(path);
    };
  });
  await flushTwoTables(harness);
  await paused;
  assert.equal(endedPauses, 0);
  await harness.engine.close();
  assert.equal(endedPauses, 2);
});

test('the tables of a dropped replica are removed with long pauses, which do not delay closing either', async (t) => {
  const clock: Clock = new StandingClock();
  const harness = await openHarness(newDisk(), { ...LARGE, clock });
  await flushTwoTables(harness);
  const timers = t.mock.method(clock, 'setTimer').mock;
  const pauseMs = new Promise((resolve) => {
    harness.disk.remove = async (path: string, pause?: () => Promise<void>) => {
      const pausing = pause?.();
      resolve(timers.calls.at(-1)?.arguments[0]);
      await pausing;
      harness.disk.blocking.remove(path);
    };
  });
  const { replicas } = harness.engine;
  await replicas.replace(
    (replicaId) => ({ ...replicas.groupStates().get(1)!, replicaId }),
    () => {},
  );
  assert.equal(await pauseMs, 100);
  await harness.engine.close();
  assert.ok(![...harness.disk.paths()].some((path) => path.endsWith('.sst')));
});

test('the tables of a dropped replica are removed without pauses while the disk is nearly full', async (t) => {
  const clock: Clock = new StandingClock();
  const harness = await openHarness(newDisk(), { ...LARGE, clock });
  await flushTwoTables(harness);
  const { replicas, space } = harness.engine;
  const timers = t.mock.method(clock, 'setTimer').mock;
  const pauseCount = new Promise((resolve) => {
    harness.disk.remove = async (path: string, pause?: () => Promise<void>) => {
      Object.defineProperty(space, 'isInReserve', { value: true, configurable: true });
      timers.resetCalls();
      const pausing = pause!();
      resolve(timers.callCount());
      await pausing;
      harness.disk.blocking.remove(path);
    };
  });
  await replicas.replace(
    (replicaId) => ({ ...replicas.groupStates().get(1)!, replicaId }),
    () => {},
  );
  assert.equal(await pauseCount, 0);
  await harness.engine.close();
});
