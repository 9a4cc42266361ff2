import assert from 'node:assert/strict';
import { test } from 'node:test';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.js';

test('a range rule is rejected below cluster version 14', async () => {
  const world = new StagedCluster(1, { nodes: 1, groups: 1, replicationFactor: 1 });
  world.host('n1').highestVersion = 13;
  await world.start();
  const { access } = world.host('n1').running!.node;
  const role = { name: 'app', allow: [{ start: 'a', end: 'c', rights: ['read'] }] } as const;
  await assert.rejects(access.change('', { what: 'role', role }), /needs cluster version 14/);
  world.cluster.stopAll();
});
