import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CairnError } from '../../src/base/errors.ts';
import {
  AdmissionQueue,
  REQUEST_OVERHEAD_BYTES,
  type Caller,
  type QueuedRequest,
} from '../../src/ports/admission-queue.ts';
import { MAX_QUEUED_BYTES } from '../../src/ports/queue-pool.ts';
import { ManualClock } from '../server/api/binary/harness.ts';

/** A queue whose only permit is taken. `ended` gets the name and the result of each request that leaves the queue. */
function busyQueue() {
  const clock = new ManualClock();
  const queue = new AdmissionQueue('queries', 1, clock);
  assert.ok(queue.tryAcquire());
  const ended: string[] = [];
  const add = (name: string, request: Partial<QueuedRequest> = {}) =>
    queue.enqueue({ bytes: 0, maxWaitMs: 100, ...request }, (refusal) =>
      ended.push(`${name} ${refusal?.code ?? 'ok'}`),
    );
  return { clock, queue, ended, add };
}

test('users take turns, and the requests of each user keep their order', () => {
  const { clock, queue, ended, add } = busyQueue();
  for (const name of ['a1', 'a2', 'a3', 'b1']) add(name, { user: name[0] });
  for (let i = 0; i < 4; i++) queue.release();
  clock.advance(100);
  assert.deepEqual(ended, ['a1 ok', 'b1 ok', 'a2 ok', 'a3 ok']);
});

test('Rule busy-nodes-queue: a request that has timed out, disconnected or been rejected never gets a permit', () => {
  const { clock, queue, ended, add } = busyQueue();
  const caller: Caller = { isOpen: true };
  add('late', { maxWaitMs: 10, user: 'ann' });
  add('gone', { caller });
  add('last');
  caller.onAborted!();
  assert.equal(queue.length, 2);
  clock.advance(10);
  queue.rejectAll(new CairnError('shutting_down', 'this node is shutting down'));
  assert.throws(() => add('closed', { caller: { isOpen: false } }), { code: 'unavailable' });
  queue.release();
  assert.ok(queue.tryAcquire());
  assert.deepEqual(ended, ['gone unavailable', 'late overloaded', 'last shutting_down']);
  assert.deepEqual(queue.outcomes, { admitted: 0, full: 0, timeout: 1, cancelled: 2 });
});

test('a full queue rejects at once, and one user cannot fill its last eighth', () => {
  const { queue, add } = busyQueue();
  const bytes = MAX_QUEUED_BYTES / 8 - REQUEST_OVERHEAD_BYTES;
  const full = { code: 'overloaded', message: /the queue of queries is full/ };
  for (let i = 0; i < 7; i++) add('a', { bytes, user: 'ann' });
  assert.throws(() => add('a', { user: 'ann' }), full);
  add('b', { bytes, user: 'bob' });
  assert.throws(() => add('c', { user: 'cleo' }), full);
  queue.release();
  add('c', { bytes, user: 'cleo' });
  assert.deepEqual([queue.length, queue.outcomes.full], [8, 2]);
});
