import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClusterMap } from '../../../../src/replication/cluster/members/cluster-map.ts';
import { clusterMapFields } from '../../../../src/server/api/binary/cluster-map-answer.ts';

const MAP = { epoch: 1, nodes: ['n1', 'n2', 'n3', 'n4'].map((nodeId) => ({ nodeId })) } as unknown as ClusterMap;

function followersOf(leaders: readonly (string | null)[]): unknown {
  const voters = leaders.map((_, i) => (i === 0 ? ['n1', 'n2', 'n4'] : ['n1', 'n2', 'n3', 'n4']));
  return clusterMapFields(MAP, leaders, () => true, voters).followers;
}

test('the map names the other voters of all partitions if one node leads them all', () => {
  assert.deepEqual(followersOf(['n2']), [1, 4]);
  assert.deepEqual(followersOf(['n4', 'n4']), [1, 2]);
});

test('the map names the voters of each partition, except nodes that have left', () => {
  const { voters } = clusterMapFields(MAP, ['n1', 'n4', null], () => true, [['n1', 'n3'], ['gone', 'n4'], []]);
  assert.deepEqual(voters, [{ nodes: [1, 3] }, { nodes: [4] }, { nodes: [] }]);
});

test('the map names no followers if several nodes lead, or if a leader is unknown', () => {
  for (const leaders of [['n1', 'n2'], ['n1', null], [null], []]) assert.deepEqual(followersOf(leaders), []);
});
