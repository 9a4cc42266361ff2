import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AdmissionQueue, REQUEST_OVERHEAD_BYTES, type Caller } from '../../src/ports/admission-queue.ts';
import { CairnError } from '../../src/base/errors.ts';
import { GUARANTEED_BYTES, MAX_QUEUED_BYTES, QueuePool } from '../../src/ports/queue-pool.ts';
import { RequestGate } from '../../src/server/api/request-gate.ts';
import { ManualClock } from '../server/api/binary/harness.ts';

const MIB = 1 << 20;

test('a refusal names the limit that the request has met', () => {
  const pool = new QueuePool(100 * MIB);
  const [puts, gets] = [pool.quota('puts'), pool.quota('gets', 2)];
  puts.add(MAX_QUEUED_BYTES);
  assert.equal(puts.refusal(1)!.code, 'overloaded');
  assert.match(puts.refusal(1)!.message, /queue of puts is full: .* its limit is 64 MiB/);
  assert.equal(gets.refusal(44 * MIB), null);
  assert.match(gets.refusal(44 * MIB + 1)!.message, /queue of gets is full: .* the pool of 100 MiB/);
  gets.add(1);
  gets.add(1);
  assert.match(gets.refusal(1)!.message, /its limit is 2 requests/);
});

test('a queue keeps its guaranteed part while the pool is full, and grows when the pool has room again', () => {
  const pool = new QueuePool(10 * MIB);
  const [puts, gets] = [pool.quota('puts'), pool.quota('gets')];
  puts.add(GUARANTEED_BYTES + 10 * MIB);
  assert.equal(gets.refusal(GUARANTEED_BYTES), null);
  assert.notEqual(gets.refusal(GUARANTEED_BYTES + 1), null);
  puts.remove(GUARANTEED_BYTES + 10 * MIB);
  assert.equal(gets.refusal(GUARANTEED_BYTES + 10 * MIB), null);
});

test('the requests of a replaced quota neither occupy the pool nor enlarge the pool when they end', () => {
  const pool = new QueuePool(10 * MIB);
  const [closed, gets] = [pool.quota('puts'), pool.quota('gets')];
  closed.add(14 * MIB);
  pool.quota('puts');
  assert.equal(gets.refusal(14 * MIB), null);
  closed.remove(14 * MIB);
  assert.notEqual(gets.refusal(14 * MIB + 1), null);
});

test('one user cannot fill the last eighth of what the pool leaves to an admission queue', () => {
  const queue = new AdmissionQueue('queries', 1, new ManualClock(), new QueuePool(4 * MIB));
  const add = (user: string): unknown =>
    queue.enqueue({ bytes: MIB - REQUEST_OVERHEAD_BYTES, maxWaitMs: 1000, user }, () => {});
  assert.ok(queue.tryAcquire());
  for (let i = 0; i < 7; i++) add('ann');
  assert.throws(() => add('ann'), { code: 'overloaded' });
  add('bob');
});

test('a waiting request returns its bytes, however its wait ends', () => {
  const [clock, pool] = [new ManualClock(), new QueuePool(10 * MIB)];
  const queue = new AdmissionQueue('queries', 1, clock, pool);
  const queuedBytes = (): number => pool.quotas.reduce((sum, { bytes }) => sum + bytes, 0);
  const caller: Caller = { isOpen: true };
  const endings = [
    () => clock.advance(1000),
    () => caller.onAborted!(),
    () => queue.rejectAll(new CairnError('shutting_down', 'the node is shutting down')),
    () => queue.release(),
  ];
  assert.ok(queue.tryAcquire());
  for (const end of endings) {
    queue.enqueue({ bytes: 8 * MIB, maxWaitMs: 1000, caller }, () => {});
    assert.throws(() => queue.wait({ bytes: 8 * MIB, maxWaitMs: 1000 }), { code: 'overloaded' });
    end();
    assert.equal(queuedBytes(), 0);
  }
  const cancel = new RequestGate(clock, pool).wait(MIB, () => assert.fail('resumed'));
  assert.equal(queuedBytes(), MIB + REQUEST_OVERHEAD_BYTES);
  cancel();
  cancel();
  assert.equal(queuedBytes(), 0);
});
