// When the client's process wakes from a stall, its timers are overdue, and may run before or after other callbacks.

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { errorResponse, ScriptedCluster } from './scripted-cluster.ts';

const DEADLINE_MS = 5000;

/** Moves the client's clock past the deadline, without running a timer. */
function stall(t: TestContext, { clock }: ScriptedCluster): void {
  const monotonicMs = clock.monotonicMs.bind(clock);
  t.mock.method(clock, 'monotonicMs', () => monotonicMs() + DEADLINE_MS);
}

test('a rejected write is not retried after a stall in its pause', async (t) => {
  const cluster = new ScriptedCluster({ deadlineMs: DEADLINE_MS });
  await cluster.warmUp();
  cluster.respond = () => errorResponse('overloaded');
  const put = cluster.client.put('a', 1);
  await cluster.scheduler.runFor(10);
  stall(t, cluster);
  await assert.rejects(cluster.scheduler.run(put), { outcome: 'not_executed', message: /5000 ms passed: overloaded/ });
  assert.equal(cluster.requests.length, 1);
});

test('a write is not sent on a connection that opens after a stall', async (t) => {
  const cluster = new ScriptedCluster({ deadlineMs: DEADLINE_MS });
  const put = cluster.client.put('a', 1);
  stall(t, cluster);
  await assert.rejects(cluster.scheduler.run(put), { outcome: 'not_executed' });
  assert.equal(cluster.requests.length, 0);
});

test('a batch is not sent if its rights arrive after a stall', async (t) => {
  const cluster = new ScriptedCluster({ deadlineMs: DEADLINE_MS });
  cluster.leaders = [1, 2, 3];
  await cluster.warmUp();
  const batch = cluster.client.batch(Array.from({ length: 100 }, (_, i) => ({ put: `k${i}`, value: i })));
  await cluster.scheduler.runUntil(() => cluster.requests.length > 0);
  stall(t, cluster);
  await assert.rejects(cluster.scheduler.run(batch), { name: 'DeadlineError', outcome: 'not_executed' });
  assert.deepEqual(
    cluster.requests.map(({ body }) => body),
    ['rights'],
  );
});

test('a transaction whose function blocks past the deadline does not commit', async (t) => {
  const cluster = new ScriptedCluster({ deadlineMs: DEADLINE_MS });
  await cluster.warmUp();
  const transaction = cluster.client.transaction((tx) => {
    tx.put('a', 1);
    stall(t, cluster);
  });
  await assert.rejects(cluster.scheduler.run(transaction), { name: 'DeadlineError', outcome: 'not_executed' });
  assert.equal(cluster.requests.length, 0);
});

test('a stall does not use up the time limit of the token function', async (t) => {
  const wakeMs = 6000;
  const token = async (): Promise<string> => {
    await cluster.scheduler.sleep(wakeMs + 1);
    return 'token';
  };
  const cluster = new ScriptedCluster({ token, tls: false, routing: false, connectTimeoutMs: 5000 });
  const { clock, scheduler, client } = cluster;
  const setTimer = clock.setTimer.bind(clock);
  t.mock.method(clock, 'setTimer', (delayMs: number, callback: () => void) =>
    setTimer(Math.max(delayMs, wakeMs - scheduler.nowMs), callback),
  );
  await scheduler.run(client.put('a', 1));
  assert.equal(cluster.requests.length, 1);
});
