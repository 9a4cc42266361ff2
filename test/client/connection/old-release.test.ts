import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ScriptedCluster } from '../scripted-cluster.ts';

const REFUSAL = {
  code: 'not_implemented',
  outcome: 'refused',
  message: /^n1:9090: this node runs release 0\.8\.0, but 0\.9\.0 or later is required; upgrade the node/,
};

function clusterOf(releases: readonly string[]): ScriptedCluster {
  const cluster = new ScriptedCluster();
  for (const [i, release] of releases.entries()) cluster.releases.set(`n${i + 1}`, release);
  return cluster;
}

test('every kind of call fails at once if the nodes are too old, and sends no request', async () => {
  const { client, scheduler, clock, requests } = clusterOf(['0.8.0', '0.8.0', '0.8.0']);
  const calls: (() => Promise<unknown>)[] = [
    () => client.connect(),
    () => client.get('a'),
    () => client.put('a', 1),
    () => client.range({ prefix: '' }).next(),
    () => client.watch({ prefix: '' }).next(),
    () => client.deleteRange({ prefix: '' }),
    () => client.transaction(async (transaction) => transaction.get('a')),
    () => client.lock('a', {}, async () => undefined),
  ];
  for (const call of calls) {
    const startMs = clock.monotonicMs();
    await assert.rejects(scheduler.run(call()), REFUSAL);
    assert.ok(clock.monotonicMs() - startMs < 5000, 'the call waits for one back-off at most');
  }
  assert.deepEqual(requests, []);
});

test('silent endpoints do not hide that a node is too old', async () => {
  const { client, scheduler, hanging } = clusterOf(['0.8.0']);
  hanging.add('n2').add('n3');
  await assert.rejects(scheduler.run(client.get('a')), REFUSAL);
});

test('during a rolling upgrade, calls go to a newer node, even if an old node leads', async () => {
  const cluster = clusterOf(['0.8.0', '0.9.0', '0.8.0']);
  await cluster.warmUp();
  await cluster.scheduler.run(cluster.client.put('a', 1));
  assert.equal(cluster.lastNode, 'n2');
});

test('releases are not compared as text', async () => {
  for (const release of ['0.9.0', '0.10.0', '0.80.0', '1.0.0', '10.1.0']) {
    const { client, scheduler } = clusterOf([release, release, release]);
    await scheduler.run(client.put('a', 1));
  }
});
