import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Pacer } from '../../../src/database/indexes/pacer.ts';
import type { Clock } from '../../../src/ports/clock.ts';

const EVALUATION_MS = 2;

/** Runs a step for each scan time, one after another. Returns when each step began on a clock that only steps move. */
async function beginsOf(scansMs: readonly number[], requestsAt?: (nowMs: number) => number): Promise<number[]> {
  let nowMs = 0;
  const clock: Clock = {
    wallMs: () => nowMs,
    monotonicMs: () => nowMs,
    defer: queueMicrotask,
    setTimer(delayMs, callback) {
      nowMs += delayMs;
      queueMicrotask(callback);
      return { cancel: () => undefined };
    },
  };
  const pacer = new Pacer(clock, () => requestsAt!(nowMs));
  const begins: number[] = [];
  for (const scanMs of scansMs) {
    await pacer.run(() => {
      begins.push(nowMs);
      nowMs += scanMs;
      pacer.timed(() => (nowMs += EVALUATION_MS), requestsAt !== undefined);
      return Promise.resolve();
    });
  }
  return begins;
}

test('the scan of an index step shortens the pause after that step', async () => {
  assert.deepEqual(await beginsOf([0, 3, 3, 0]), [0, 8, 16, 24]);
});

test('a slow scan does not shorten the pauses after later index steps', async () => {
  assert.deepEqual(await beginsOf([100, 0, 0, 0]), [0, 102, 110, 118]);
});

test('steps that copy rows pause longer while the node serves requests', async () => {
  const begins = await beginsOf([0, 0, 0, 0, 0, 0, 0], (nowMs) => Math.min(nowMs + 1, 100));
  assert.deepEqual(begins, [0, 64, 128, 192, 256, 276, 296]);
});
