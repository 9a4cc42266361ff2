import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DEFAULT_LEVEL0_LIMITS } from '../../../../src/storage/engine/engine-options.ts';
import { CompactionPace } from '../../../../src/storage/engine/tree/compaction-pace.ts';
import { ManualClock } from '../../../server/api/binary/harness.ts';
import { bytesOf, HastyClock, newDisk, openHarness, putRecord, write } from '../engine-harness.ts';

/** Returns the rates of writes, in tables a second, during 40 cycles. A cycle compacts level 0, and then the deeper levels. */
function fillRates(demandPerSecond: number, secondsPerTable: number): { rates: number[]; mostTables: number } {
  const clock = new ManualClock();
  const pace = new CompactionPace(clock, DEFAULT_LEVEL0_LIMITS);
  let [tables, mostTables] = [4, 0];
  const rates: number[] = [];
  const work = (seconds: number, drained: number): void => {
    pace.began();
    for (let step = 0; step < 10; step++) {
      const paced = pace.isPacing(tables) ? 1000 * pace.memtablesPerMs(tables, Math.floor(tables)) : Infinity;
      rates.push(Math.min(demandPerSecond, paced));
      tables += (rates.at(-1)! * seconds) / 10;
      clock.advance(100 * seconds, Infinity);
    }
    mostTables = Math.max(mostTables, tables);
    tables -= drained;
    pace.drained(drained);
  };
  for (let cycle = 0; cycle < 40; cycle++) {
    const inputs = Math.floor(tables);
    work(0.5 * inputs * secondsPerTable, inputs);
    work(0.5 * inputs * secondsPerTable, 0);
  }
  return { rates, mostTables };
}

test('Rule write-stalls-end: writes beyond the capacity settle near the rate of compactions, below the limit of level 0', () => {
  for (const secondsPerTable of [0.1, 4]) {
    for (const overload of [1.2, 2, 5]) {
      const { rates, mostTables } = fillRates(overload / secondsPerTable, secondsPerTable);
      const shares = rates.slice(rates.length / 2).map((rate) => rate * secondsPerTable);
      shares.sort((a, b) => a - b);
      // The rate is lower only just before a compaction of level 0 ends.
      const [low, high] = [shares[shares.length / 5]!, shares.at(-1)!];
      assert.ok(low > 0.75 && high < 1.5, `${low} to ${high}`);
      assert.ok(mostTables < DEFAULT_LEVEL0_LIMITS.stopTables, `${mostTables} tables`);
    }
  }
});

test('a burst is not paced, and pacing lasts until compactions have caught up', () => {
  const pace = new CompactionPace(new ManualClock(), DEFAULT_LEVEL0_LIMITS);
  assert.deepEqual(
    [11, 12, 5].map((tables) => pace.isPacing(tables)),
    [false, true, true],
  );
  pace.paused(12);
  assert.equal(pace.isPacing(5), true);
  pace.paused(3);
  assert.equal(pace.isPacing(11), false);
});

test('a pause does not lower the rate, but a compaction that is stuck does', () => {
  const clock = new ManualClock();
  const pace = new CompactionPace(clock, DEFAULT_LEVEL0_LIMITS);
  pace.began();
  clock.advance(4000);
  pace.drained(4);
  for (const backlogTables of [0, 14]) {
    pace.paused(backlogTables);
    clock.advance(1e9, Infinity);
    assert.equal(pace.memtablesPerMs(14, 12), 1 / 1000);
  }
  pace.began();
  assert.equal(pace.memtablesPerMs(14, 12), 1 / 1000);
  clock.advance(4000);
  assert.equal(pace.memtablesPerMs(14, 12), 1 / 2000);
});

test('the pace of an engine follows the speed of its compactions', async () => {
  const paceAfter = async (sliceMs: number): Promise<number> => {
    const clock = new HastyClock();
    const harness = await openHarness(newDisk(), { clock });
    const { engine, executor } = harness;
    executor.beforeJob = (name) => void (clock.nowMs += name === 'compactionSlice' ? sliceMs : 0);
    const replicaId = await engine.replicas.create(1);
    for (let table = 0; table < 8; table++) {
      for (const key of ['a', 'z']) write(engine, replicaId, bytesOf(key), ++harness.now, putRecord('1'));
      await engine.flush();
      await engine.settled();
    }
    const { pacedBytesPerMs } = engine;
    await engine.close();
    return pacedBytesPerMs;
  };
  assert.equal((await paceAfter(100)) / (await paceAfter(400)), 4);
});
