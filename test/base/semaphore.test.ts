import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AssertionFailure } from '../../src/base/assert.ts';
import { Prng } from '../../sim/prng.ts';
import { Semaphore, type PermitRequest } from '../../src/base/semaphore.ts';

test('a released permit goes to the waiter, not to a new caller', async () => {
  const semaphore = new Semaphore(1);
  assert.equal(semaphore.acquire(), null);
  const waiting = semaphore.acquire();
  assert.notEqual(waiting, null);
  semaphore.release();
  assert.equal(semaphore.tryAcquire(), false);
  await waiting;
  semaphore.release();
  assert.equal(semaphore.tryAcquire(), true);
});

test('queues are served round robin', async () => {
  const semaphore = new Semaphore(1);
  const started: string[] = [];
  const names = ['a1', 'a2', 'a3', 'a4', 'b1', 'b2', 'c1'];
  await Promise.all(names.map((name) => semaphore.run(async () => started.push(name), name[0])));
  assert.deepEqual(started, ['a1', 'a2', 'b1', 'c1', 'a3', 'b2', 'a4']);
});

test('a task that throws or rejects releases its permit', async () => {
  const semaphore = new Semaphore(1);
  await assert.rejects(
    semaphore.run(() => assert.fail('thrown')),
    /thrown/,
  );
  await assert.rejects(
    semaphore.run(() => Promise.reject(new Error('rejected'))),
    /rejected/,
  );
  assert.equal(semaphore.tryAcquire(), true);
});

test('a task starts after run has returned, and its caller continues before the next task', async () => {
  const semaphore = new Semaphore(1);
  const events: string[] = [];
  const first = semaphore.run(async () => events.push('first'));
  const second = semaphore.run(async () => events.push('second'));
  events.push('returned');
  await first;
  events.push('continued');
  await second;
  assert.deepEqual(events, ['returned', 'first', 'continued', 'second']);
});

test('a release without a permit is a broken invariant', () => {
  assert.throws(() => new Semaphore(1).release(), AssertionFailure);
});

interface Waiter {
  readonly queue: string;
  /** The queues that were served while this waiter was the first of its own queue. */
  readonly passedBy: Set<string>;
  readonly onAcquired: () => void;
  request?: PermitRequest;
}

test('random requests, releases and cancellations keep the limit, lose no permit and starve nobody', () => {
  for (let seed = 1; seed <= 50; seed++) {
    const prng = new Prng(seed);
    const permits = 1 + prng.below(4);
    const semaphore = new Semaphore(permits);
    const waiters = new Set<Waiter>();
    let held = 0;
    const firstOf = (queue: string): Waiter | undefined => [...waiters].find((each) => each.queue === queue);
    const grant = (waiter: Waiter): void => {
      assert.equal(firstOf(waiter.queue), waiter, `seed ${seed}: out of order, or cancelled`);
      for (const { passedBy } of [...waiters].filter((each) => each === firstOf(each.queue))) {
        assert.ok(!passedBy.has(waiter.queue), `seed ${seed}: a queue was served twice in one round`);
        passedBy.add(waiter.queue);
      }
      waiters.delete(waiter);
      held++;
    };
    for (let step = 0; step < 300 || held > 0; step++) {
      if (step < 300 && prng.chance(0.53)) {
        const queue = prng.pick(['a', 'a', 'b', 'c']);
        const waiter: Waiter = { queue, passedBy: new Set(), onAcquired: () => grant(waiter) };
        waiters.add(waiter);
        waiter.request = semaphore.request(waiter.onAcquired, queue);
      } else if (waiters.size > 0 && prng.chance(0.2)) {
        const waiter = prng.pick([...waiters]);
        waiters.delete(waiter);
        semaphore.cancel(waiter.request!, waiter.queue);
      } else if (held > 0) {
        held--;
        semaphore.release();
      }
      assert.equal(held, Math.min(permits, held + waiters.size), `seed ${seed}`);
      assert.equal(semaphore.hasWaiters, waiters.size > 0, `seed ${seed}`);
    }
  }
});
