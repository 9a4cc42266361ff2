import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ScriptedCluster } from '../scripted-cluster.ts';

test('a witness that lacks a leader is replaced by another node', async () => {
  const cluster = new ScriptedCluster({ routing: false });
  cluster.leaders = [3];
  await cluster.warmUp();
  for (const node of ['n1', 'n2']) {
    cluster.holding.add(node);
    cluster.maps.set(node, { leaders: [0] });
  }
  const put = cluster.client.put('a', 1);
  await cluster.scheduler.runFor(600);
  assert.deepEqual([...cluster.connections.values()], ['n1', 'n2']);
  await cluster.scheduler.run(put);
  assert.equal(cluster.lastNode, 'n3');
});
