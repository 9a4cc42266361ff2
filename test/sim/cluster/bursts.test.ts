import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AvailabilityChecker } from '../../../sim/checkers/availability.ts';
import { ROOMY, StagedCluster } from '../../../sim/cluster/staged-cluster.ts';

test('Rule busy-nodes-queue: nodes that read from each other serve simultaneous bursts', async (t) => {
  const limits = { ...ROOMY, historyWindowMs: 60_000 };
  const world = new StagedCluster(1, { nodes: 4, groups: 4, replicationFactor: 1, limits });
  t.after(() => world.cluster.stopAll());
  await world.start();
  const checker = await AvailabilityChecker.open(world);
  const { hosts } = world.cluster;
  const nodes = hosts.map(({ running }) => running!.node);
  // Other work holds all permits for the first 100 ms, so that every node waits for the other nodes.
  const queues = nodes.flatMap(({ queries, replicaReadServer }) => [queries.steps.queue, replicaReadServer.queue]);
  for (const queue of queues) while (queue.tryAcquire()) void world.scheduler.sleep(100).then(() => queue.release());
  await checker.checkBurst(hosts, ['query', 'range', 'get', 'put'], 150);
  assert.ok(nodes.every(({ queries }) => queries.queue.outcomes.admitted > 0));
  assert.ok(nodes.some(({ queries }) => queries.steps.queue.outcomes.admitted > 0));
  assert.ok(nodes.some(({ replicaReadServer }) => replicaReadServer.queue.outcomes.admitted > 0));
  assert.ok(nodes.every(({ replicaReads }) => replicaReads.failures === 0));
});
