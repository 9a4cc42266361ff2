import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { test } from 'node:test';
import { withWeight, type ClusterMap } from '../../../../src/replication/cluster/members/cluster-map.ts';
import { desiredPlacementsOf } from '../../../../src/replication/cluster/members/desired-placement.ts';
import { balancedPartitionCount } from '../../../../src/replication/cluster/members/partition-count.ts';
import { counts, nodesIn, SEEDED, unzonedMap, zonedMap } from './zoned-maps.ts';

/** The partition count for each number of equal nodes. */
const COUNTS = new Map([4, 8, 16, 16, 8, 16, 16, 32, 32].map((count, i) => [4 + i, count]));

function named(nodes: number, run: number): ClusterMap {
  return unzonedMap(Array.from({ length: nodes }, (_, i) => `set${run}-n${i}`));
}

function countOf(map: ClusterMap, foundingPartitions?: number): number {
  return balancedPartitionCount(map, {
    partitions: 1,
    replicationFactor: 3,
    ...(foundingPartitions && { foundingPartitions }),
  });
}

function assertBalanced(map: ClusterMap, count: number, foundingPartitions?: number): void {
  const { partitions } = desiredPlacementsOf(map, count, 3, foundingPartitions);
  const stored = counts(partitions.flatMap(({ nodes }) => nodes));
  const led = counts(partitions.map(({ leader }) => leader!));
  const weights = map.nodes.reduce((sum, { weight }) => sum + weight, 0);
  for (const { nodeId, weight } of map.nodes) {
    const share = (count * weight) / weights;
    const [stores, leads] = [stored.get(nodeId) ?? 0, led.get(nodeId) ?? 0];
    assert.ok(
      stores <= 1.2 * 3 * share && leads <= 1.35 * share && leads > 0,
      `${nodeId}: ${stores}, ${leads} of ${count}`,
    );
  }
}

function movedReplicas(from: ClusterMap, to: ClusterMap, count: number): number {
  const [before, after] = [from, to].map((map) => desiredPlacementsOf(map, count, 3).partitions);
  return after!.flatMap(({ nodes }, i) => nodes.filter((nodeId) => !before![i]!.nodes.includes(nodeId))).length;
}

test('of 4 to 12 equal nodes, none stores more than 1.2 times its share, or leads more than 1.35 times', () => {
  for (const [nodes, expected] of COUNTS) {
    for (let run = 0; run < SEEDED.numRuns; run++) {
      const map = named(nodes, run);
      // The cluster was founded with these nodes, or has grown from one partition.
      const founding = run % 2 === 0 ? undefined : 1;
      assert.equal(countOf(map, founding), expected);
      for (let count = expected; count <= 32; count *= 2) assertBalanced(map, count, founding);
    }
  }
});

test('the same bounds hold with weights, and with three or more equal zones', () => {
  const zoned = [
    [2, 2, 2],
    [3, 3, 3],
    [1, 1, 1, 1],
    [2, 2, 2, 2, 2],
  ].map((sizes) => zonedMap(nodesIn(sizes)));
  for (const map of [withWeight(named(7, 0), 'set0-n1', 2)!, ...zoned]) assertBalanced(map, countOf(map));
});

test('a weight that no count can honour does not cause the highest count', () => {
  assert.ok(countOf(withWeight(named(4, 0), 'set0-n1', 100)!) <= 32);
});

test('a joining node moves little more than its share with 64 partitions, and less than twice its share with 16', () => {
  const runs = 20;
  for (const [count, limit] of [
    [64, 1.2],
    [16, 2],
  ] as const) {
    for (let nodes = 4; nodes <= 10; nodes++) {
      let moved = 0;
      for (let run = 0; run < runs; run++) moved += movedReplicas(named(nodes - 1, run), named(nodes, run), count);
      assert.ok(moved / runs <= (limit * 3 * count) / nodes, `${nodes} nodes: ${moved / runs} replicas`);
    }
  }
});

test('the levelled placement never changes, because the nodes of all later releases must agree on it', () => {
  const maps = [named(4, 0), named(10, 0), withWeight(named(7, 0), 'set0-n1', 2)!, zonedMap(nodesIn([4, 3, 2, 1]))];
  const text = JSON.stringify(maps.map((map) => [8, 16].map((count) => desiredPlacementsOf(map, count, 3, 1))));
  assert.equal(createHash('sha256').update(text).digest('hex').slice(0, 16), '9bfac7ad126597e8');
});
