import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../src/base/errors.ts';
import { retryingTarget } from '../../src/cli/commands/backup/retrying-target.ts';
import type { Clock } from '../../src/ports/clock.ts';
import { MemoryTarget } from '../../sim/ports/memory-target.ts';

/** Reads a file of a target that fails until `backMs`. Each timer fires at once, and moves the time. */
async function read(backMs: number, mayPass: boolean): Promise<{ found: string; said: number; tookMs: number }> {
  let [nowMs, said] = [0, 0];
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
  const target = new MemoryTarget();
  target.read = async () => {
    if (nowMs < backMs) throw new CairnError('unavailable', 'away', { extra: { mayPass } });
    return Buffer.from('bytes');
  };
  const found = await retryingTarget(target, clock, () => said++)
    .read('a')
    .then(String, ({ message }: Error) => message);
  return { found, said, tookMs: nowMs };
}

test('a restore waits for a store that restarts, and says so once', async () => {
  const { found, said } = await read(30_000, true);
  assert.deepEqual([found, said], ['bytes', 1]);
});

test('it gives up after two minutes, and at once if waiting does not help', async () => {
  const { found, tookMs } = await read(Infinity, true);
  assert.deepEqual([found, Math.ceil(tookMs / 60_000)], ['away', 2]);
  assert.deepEqual(await read(Infinity, false), { found: 'away', said: 0, tookMs: 0 });
});
