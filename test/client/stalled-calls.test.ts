// The client's verdicts on a node whose calls stall. sim/cluster/failover/ runs the same code against real nodes.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClientOptions } from '../../src/client/options.js';
import { ScriptedCluster } from './scripted-cluster.js';

/** n1 is the client's node, and holds all its calls. n2 leads. */
async function stalledAtN1(options: Partial<ClientOptions> = {}): Promise<ScriptedCluster> {
  const cluster = new ScriptedCluster({ routing: false, ...options });
  cluster.leaders = [2];
  await cluster.warmUp();
  cluster.holding.add('n1');
  cluster.helloCount = 0;
  return cluster;
}

test('a slow call at a node that knows all leaders costs no connection, and is sent once', async () => {
  // The cluster may have lacked another node for a long time.
  for (const unreachable of [[], [3]]) {
    const cluster = await stalledAtN1();
    cluster.maps.set('n1', { unreachable });
    await assert.rejects(cluster.scheduler.run(cluster.client.put('a', 1)), { code: 'deadline_exceeded' });
    assert.deepEqual([cluster.requests.length, cluster.helloCount], [1, 0]);
  }
});

test('a node that has replaced a silent leader gets its stalled writes once more, but no query', async () => {
  const cluster = await stalledAtN1();
  const calls = Promise.allSettled([cluster.client.put('a', 1), cluster.client.queryPage({ prefix: '' })]);
  await cluster.scheduler.runFor(1000);
  cluster.leaders = [3];
  cluster.maps.set('n1', { unreachable: [2] });
  await cluster.scheduler.run(calls);
  assert.deepEqual(
    cluster.requests.map(({ body }) => body),
    ['put', 'query', 'put'],
  );
  assert.equal(cluster.requests[2]!.session?.repeated, true);
});

test('a silent node keeps its calls while its peers reach it', async () => {
  const cluster = await stalledAtN1({ silenceMs: 60_000 });
  cluster.hanging.add('n1');
  const put = cluster.client.put('a', 1);
  await cluster.scheduler.runFor(10_000);
  assert.deepEqual([cluster.requests.length, cluster.helloCount], [0, 1]);
  cluster.maps.set('n2', { unreachable: [1] });
  await cluster.scheduler.run(put);
});

test('a call with one attempt stays at a cut-off node, and later calls go to another node', async () => {
  const cluster = await stalledAtN1({ maxAttempts: 1 });
  cluster.maps.set('n1', { leaders: [0] });
  const first = assert.rejects(cluster.client.put('a', 1), { code: 'deadline_exceeded' });
  await cluster.scheduler.runFor(1000);
  await cluster.scheduler.run(cluster.client.put('b', 1, { deadlineMs: 10 }));
  await cluster.scheduler.run(first);
  assert.equal(cluster.requests.length, 2);
});

test('writes that wait in the client are never sent to the node that it leaves', async () => {
  const cluster = await stalledAtN1();
  cluster.maps.set('n1', { leaders: [0] });
  await cluster.scheduler.run(Promise.all(Array.from({ length: 1500 }, (_, i) => cluster.client.put('a', i))));
  const repeats = cluster.requests.filter(({ session }) => session?.repeated);
  assert.deepEqual([repeats.length, cluster.requests.length], [1008, 1500 + 1008]);
  const values = cluster.requests.slice(1008).map(({ put }) => Number(Buffer.from(put!.value!).toString()));
  assert.deepEqual(
    values,
    values.toSorted((a, b) => a - b),
  );
});

test('stale reads stay at a cut-off node', async () => {
  const cluster = await stalledAtN1({ consistency: 'stale' });
  cluster.holding.clear();
  cluster.maps.set('n1', { leaders: [0] });
  for (let i = 0; i < 50; i++) {
    await cluster.scheduler.run(cluster.client.get('a'));
    await cluster.scheduler.runFor(100);
  }
  assert.equal(cluster.helloCount, 0);
});
