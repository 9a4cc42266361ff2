import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Backoff, backOffMs } from '../../src/ports/backoff.ts';
import type { Clock } from '../../src/ports/clock.ts';

test('pauses between attempts double up to the longest one, and end before the timeout', async () => {
  const pausesMs: number[] = [];
  let nowMs = 0;
  const clock: Clock = {
    wallMs: () => 0,
    monotonicMs: () => nowMs,
    setTimer(delayMs, callback) {
      pausesMs.push(delayMs);
      nowMs += delayMs;
      queueMicrotask(callback);
      return { cancel: () => undefined };
    },
    defer: queueMicrotask,
  };
  const attempts = new Backoff(clock, 1000, 100, 300);
  while (!attempts.areOver) await attempts.pause();
  assert.deepEqual(pausesMs, [100, 200, 300, 300]);
});

test('a back-off lasts between half and all of a delay that doubles with each failure', () => {
  const delays = (word: number): number[] =>
    [1, 2, 3, 9, 2000].map((failures) =>
      Math.round(backOffMs({ uint32: () => word, fill: () => undefined }, 50, 2000, failures)),
    );
  assert.deepEqual(delays(0), [50, 100, 200, 2000, 2000]);
  assert.deepEqual(delays(2 ** 32 - 1), [25, 50, 100, 1000, 1000]);
});
