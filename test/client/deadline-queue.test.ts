import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DeadlineQueue } from '../../src/client/deadline-queue.ts';
import { ManualClock } from '../server/api/binary/harness.ts';

test('each deadline passes at its own time, whichever others are removed', () => {
  const times = [1100, 1200, 1200, 1400];
  for (let removed = 0; removed < 2 ** times.length; removed++) {
    const isRemoved = (_: unknown, i: number): boolean => (removed & (1 << i)) !== 0;
    const clock = new ManualClock();
    const queue = new DeadlineQueue(clock);
    const passed: number[] = [];
    const call = { deadlinePassed: () => void passed.push(clock.monotonicMs()) };
    const gone = times.map((atMs) => queue.add(atMs, call)).filter(isRemoved);
    for (const deadline of [...gone, ...gone]) queue.remove(deadline);
    queue.add(1500, call);
    clock.advance(1000);
    assert.deepEqual(passed, [...times.filter((atMs, i) => !isRemoved(atMs, i)), 1500]);
  }
});

test('deadlines share one timer, which ends with the last of them', (t) => {
  const clock = new ManualClock();
  const cancel = t.mock.fn();
  const setTimer = t.mock.method(clock, 'setTimer', () => ({ cancel }));
  const queue = new DeadlineQueue(clock);
  const deadlines = [1100, 1200, 1300].map((atMs) => queue.add(atMs, { deadlinePassed: () => assert.fail() }));
  for (const deadline of deadlines) queue.remove(deadline);
  assert.deepEqual([setTimer.mock.callCount(), cancel.mock.callCount()], [1, 1]);
});
