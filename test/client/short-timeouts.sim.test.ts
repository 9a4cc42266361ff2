import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { CallOptions } from '../../src/client/options.ts';
import { begin, everyCall, METHODS, resultOf } from './every-call.ts';
import { ScriptedCluster } from './scripted-cluster.ts';

const LIMITS = {
  signal({ clock }: ScriptedCluster, timeoutMs: number): CallOptions {
    const timeout = new AbortController();
    clock.setTimer(timeoutMs, () => timeout.abort());
    return { signal: timeout.signal };
  },
  deadline: (_cluster: ScriptedCluster, deadlineMs: number): CallOptions => ({ deadlineMs }),
};

for (const [kind, limitOf] of Object.entries(LIMITS)) {
  for (const routing of [true, false]) {
    test(`every kind of call with a short ${kind} leaves a hanging node, ${routing ? 'with' : 'without'} routing`, async () => {
      for (const [i, method] of METHODS.entries()) {
        const cluster = new ScriptedCluster({ routing });
        const { client, scheduler } = cluster;
        await cluster.warmUp();
        cluster.hanging.add('n1');
        const endMs = scheduler.nowMs + 5000;
        const timeoutMs = i % 2 === 0 ? 100 : 1000;
        const attempt = () => resultOf(begin(client, method, everyCall(limitOf(cluster, timeoutMs))[method]));
        const succeeds = () =>
          scheduler.run(attempt()).then(
            () => true,
            () => false,
          );
        while (!(await succeeds())) {
          assert.ok(scheduler.nowMs < endMs, `${method} still fails`);
          await scheduler.runFor(500);
        }
      }
    });
  }
}

test('a node that answers its ping after an aborted call keeps its connection', async () => {
  const cluster = new ScriptedCluster({ routing: false });
  await cluster.warmUp();
  cluster.hanging.add('n1');
  await assert.rejects(cluster.scheduler.run(cluster.client.get('a', LIMITS.signal(cluster, 1000))));
  cluster.hanging.clear();
  await cluster.scheduler.runFor(10_000);
  cluster.hanging.add('n2').add('n3');
  assert.equal((await cluster.scheduler.run(cluster.client.get('a', { deadlineMs: 5 })))?.value, 1);
});
