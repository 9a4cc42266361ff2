import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClusterMap } from '../../../../src/replication/cluster/members/cluster-map.js';
import { clusterMapFields } from '../../../../src/server/api/binary/cluster-map-answer.js';

const MAP = { epoch: 1, nodes: ['n1', 'n2', 'n3', 'n4'].map((nodeId) => ({ nodeId })) } as unknown as ClusterMap;

function followersOf(leaders: readonly (string | null)[]): unknown {
  const votesEverywhere = (nodeId: string): boolean => nodeId !== 'n3';
  return clusterMapFields(MAP, leaders, () => true, votesEverywhere).followers;
}

test('the map names the other voters of all partitions if one node leads them all', () => {
  assert.deepEqual(followersOf(['n2']), [1, 4]);
  assert.deepEqual(followersOf(['n4', 'n4']), [1, 2]);
});

test('the map names no followers if several nodes lead, or if a leader is unknown', () => {
  for (const leaders of [['n1', 'n2'], ['n1', null], [null], []]) assert.deepEqual(followersOf(leaders), []);
});
