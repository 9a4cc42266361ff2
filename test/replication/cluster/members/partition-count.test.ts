import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withState, withWeight, type ClusterMap } from '../../../../src/replication/cluster/members/cluster-map.ts';
import { desiredPlacementsOf } from '../../../../src/replication/cluster/members/desired-placement.ts';
import { balancedPartitionCount } from '../../../../src/replication/cluster/members/partition-count.ts';
import { placePartitions } from '../../../../src/replication/cluster/members/ring.ts';
import { counts, nodesIn, unzonedMap, zonedMap } from './zoned-maps.ts';

/** A cluster that has not been founded yet, and a cluster that has grown from one partition. */
const FOUNDING = { partitions: 1, replicationFactor: 3 };
const GROWN = { ...FOUNDING, foundingPartitions: 1 };

function numbered(count: number, prefix = 'n'): string[] {
  return Array.from({ length: count }, (_, i) => `${prefix}${i + 1}`);
}

function replicasByNode(map: ClusterMap, count: number, foundingPartitions?: number): Map<string, number> {
  return counts(desiredPlacementsOf(map, count, 3, foundingPartitions).partitions.flatMap(({ nodes }) => nodes));
}

test('nodes that do not outnumber the replicas keep their count', () => {
  for (const nodes of [1, 2, 3]) assert.equal(balancedPartitionCount(unzonedMap(numbered(nodes)), FOUNDING), 1);
  assert.equal(balancedPartitionCount(unzonedMap(numbered(5)), { partitions: 1, replicationFactor: 5 }), 1);
});

test('nodes that are not active do not count', () => {
  assert.equal(balancedPartitionCount(withState(unzonedMap(numbered(4)), 'n4', 'draining')!, GROWN), 1);
});

test('the count never falls', () => {
  assert.equal(balancedPartitionCount(unzonedMap(numbered(4)), { ...GROWN, partitions: 64 }), 64);
});

test('nine nodes get 16 partitions, whatever their names', () => {
  for (const prefix of ['n', 'cairn-', 'db']) {
    for (const layout of [FOUNDING, GROWN]) {
      assert.equal(balancedPartitionCount(unzonedMap(numbered(9, prefix)), layout), 16, prefix);
    }
  }
});

test('the counts of release 0.5.0 never change, because its clusters would otherwise split', () => {
  const layout = { ...FOUNDING, isUnlevelled: true };
  const found = [4, 5, 6, 7, 8, 12].map((nodes) => balancedPartitionCount(unzonedMap(numbered(nodes)), layout));
  assert.deepEqual(found, [4, 8, 8, 8, 8, 16]);
});

test('each node has a partition to lead, and the fullest node holds at most 1.35 times the mean', () => {
  for (const nodes of [4, 5, 6, 7, 8, 9, 11, 16, 25]) {
    const map = unzonedMap(numbered(nodes));
    for (const founding of [undefined, 1]) {
      const count = balancedPartitionCount(map, founding === undefined ? FOUNDING : GROWN);
      const fullest = Math.max(...replicasByNode(map, count, founding).values());
      assert.ok(count >= nodes && fullest <= (1.35 * 3 * count) / nodes, `${nodes} nodes: ${fullest} of ${count}`);
    }
  }
});

test('the share of a node follows its weight', () => {
  const map = withWeight(unzonedMap(numbered(7)), 'n1', 2)!;
  const count = balancedPartitionCount(map, GROWN);
  for (const [nodeId, replicas] of replicasByNode(map, count, 1)) {
    assert.ok(replicas <= (1.35 * 3 * count * (nodeId === 'n1' ? 2 : 1)) / 8, `${nodeId}: ${replicas} of ${count}`);
  }
});

test('a weight that no count can honour does not cause the highest count', () => {
  assert.ok(balancedPartitionCount(withWeight(unzonedMap(numbered(4)), 'n1', 100)!, GROWN) <= 16);
});

test('with zones, a node is compared with the other nodes of its zone', () => {
  const map = zonedMap(nodesIn([1, 1, 4]));
  const count = balancedPartitionCount(map, GROWN);
  const replicas = replicasByNode(map, count, 1);
  assert.ok(count <= 16);
  assert.equal(replicas.get('a1'), count);
  for (const nodeId of ['c1', 'c2', 'c3', 'c4']) assert.ok(replicas.get(nodeId)! <= (1.35 * count) / 4, nodeId);
});

test('the first child inherits the place of its parent on the ring, also after several splits', () => {
  const members = numbered(9).map((nodeId) => ({ nodeId, weight: 1 }));
  const replicasOf = (count: number, founding: number): string[] =>
    placePartitions(members, count, 3, { foundingPartitions: founding }).map(({ replicas }) => replicas.join());
  // Only the bound on a node's load moves a first child.
  const staying = (parents: string[], children: string[]): number =>
    parents.filter((replicas, i) => children[(i * children.length) / parents.length] === replicas).length;
  assert.equal(staying(replicasOf(1, 1), replicasOf(16, 1)), 1);
  assert.ok(staying(replicasOf(64, 64), replicasOf(128, 64)) >= 48);
  assert.ok(staying(replicasOf(64, 1), replicasOf(256, 1)) >= 48);
  assert.ok(staying(replicasOf(64, 64), replicasOf(128, 128)) < 16, 'a cluster founded with 128 inherits nothing');
});
