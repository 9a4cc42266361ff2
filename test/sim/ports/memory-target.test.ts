import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { SimClock } from '../../../sim/ports/sim-clock.ts';
import { MemoryTarget, type TargetFault } from '../../../sim/ports/memory-target.ts';

const BYTES = Buffer.from('x');

test('a call that fails has an effect only if the fault says so', async () => {
  const effects = new Map<TargetFault, number>([
    ['fails', 0],
    ['is-full', 0],
    ['fails-when-done', 1],
  ]);
  for (const [fault, files] of effects) {
    const target = new MemoryTarget({ fault: (call, name) => (call === 'write' && name === 'a' ? fault : null) });
    await assert.rejects(target.write('a', BYTES), { code: fault === 'is-full' ? 'disk_full' : 'unavailable' });
    assert.equal((await target.list('')).length, files);
    assert.equal(await target.create('b', BYTES), true);
  }
});

test('a slow write has its effect in the middle of its time', async () => {
  const scheduler = new Scheduler(new Prng(1));
  const target = new MemoryTarget({
    clock: new SimClock(scheduler),
    fault: (call) => (call === 'write' ? { slowMs: 1000 } : null),
  });
  let isDone = false;
  void target.write('a', BYTES).then(() => (isDone = true));
  await scheduler.runFor(400);
  assert.equal(target.files.size, 0);
  await scheduler.runFor(200);
  assert.deepEqual([target.files.size, isDone], [1, false]);
  await scheduler.runFor(500);
  assert.equal(isDone, true);
});
