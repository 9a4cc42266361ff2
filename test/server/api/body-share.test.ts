import assert from 'node:assert/strict';
import test from 'node:test';
import { MemoryBudget } from '../../../src/ports/memory-budget.ts';
import { MAX_QUEUED_BYTES } from '../../../src/ports/queue-pool.ts';
import { BodyShare } from '../../../src/server/api/body-share.ts';
import { ManualClock } from './binary/harness.ts';

const MIB = 1 << 20;

test('Rule memory-is-budgeted: bodies beyond the queue are rejected within the turn in which they arrive', () => {
  const clock = new ManualClock();
  const memory = new MemoryBudget(3 * MIB, clock);
  const shares = Array.from({ length: 500 }, () => new BodyShare({ memory, clock }));
  const refusals = shares.map((share) => share.grow(0, MIB) && share.wait(MIB, undefined, () => {}));
  assert.match(refusals.at(-1)!.message, /queue of request bodies is full/);
  assert.ok(refusals.filter((each) => each === null).length * MIB <= MAX_QUEUED_BYTES);
  assert.equal(shares.filter((share) => share.isWaiting).length, memory.queues.request.length);
});
