import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  CLUSTER_MAP,
  nodeOf,
  withLeaderZone,
  withNode,
  withoutNode,
  withState,
  withWeight,
  type ClusterMap,
} from '../../../../src/replication/cluster/members/cluster-map.ts';
import {
  desiredPlacementsOf,
  type DesiredPlacements,
} from '../../../../src/replication/cluster/members/desired-placement.ts';
import { zonesApply } from '../../../../src/replication/cluster/members/zones.ts';
import { counts, descriptor, nodesIn, unzonedMap, zonedMap, zoneOf } from './zoned-maps.ts';

const SIX = nodesIn([2, 2, 2]);

function goalsOf(map: ClusterMap): DesiredPlacements {
  return desiredPlacementsOf(map, 64, 3);
}

function replicasOn(map: ClusterMap): Map<string, number> {
  return counts(goalsOf(map).partitions.flatMap(({ nodes }) => nodes));
}

test('Rule zones-count-together: nothing moves until the last node has its zone', () => {
  let map = unzonedMap(SIX);
  const before = goalsOf(map);
  for (const nodeId of SIX) {
    assert.deepEqual(goalsOf(map), before);
    map = withNode(map, descriptor(nodeId, zoneOf(nodeId)))!;
  }
  for (const { nodes } of goalsOf(map).partitions) assert.deepEqual(nodes.map(zoneOf).sort(), ['a', 'b', 'c']);
});

test('one zone places as no zones do', () => {
  const nodes = nodesIn([7]);
  assert.deepEqual(goalsOf(withLeaderZone(zonedMap(nodes), 'a')!), goalsOf(unzonedMap(nodes)));
});

test('a node without a zone can join only while zones do not count', () => {
  const partly = withNode(unzonedMap(['a1', 'b1']), descriptor('a1', 'a'))!;
  assert.equal(withNode(partly, descriptor('c1'))!.nodes.length, 3);
  assert.throws(() => withNode(zonedMap(['a1', 'b1']), descriptor('c1')), {
    code: 'membership_refused',
    message: /has a zone \(a, b\), but "c1" has none: start it with --zone/,
  });
});

test('a member that names no zone loses it before zones count, and keeps it afterwards', () => {
  const partly = withNode(unzonedMap(['a1', 'b1']), descriptor('a1', 'a'))!;
  assert.deepEqual(withNode(partly, descriptor('a1'))!.nodes, unzonedMap(['a1', 'b1']).nodes);
  const map = zonedMap(SIX);
  assert.equal(withNode(map, descriptor('a1')), null);
  const moved = withNode(map, { ...descriptor('a1'), port: 1 })!;
  assert.deepEqual([nodeOf(moved, 'a1')!.port, nodeOf(moved, 'a1')!.zone], [1, 'a']);
});

test('a member that names another zone moves there, with its weight and state', () => {
  const map = withState(withWeight(zonedMap(SIX), 'a1', 3)!, 'a1', 'draining')!;
  assert.deepEqual(nodeOf(withNode(map, descriptor('a1', 'b'))!, 'a1'), { ...nodeOf(map, 'a1'), zone: 'b' });
});

test('zones count when the last node without one is removed', () => {
  const map = withNode(unzonedMap(['a1', 'b1']), descriptor('a1', 'a'))!;
  assert.deepEqual([map, withoutNode(map, 'b1')!].map(zonesApply), [false, true]);
});

test('the leader zone must be a zone of the cluster, and zones must count', () => {
  const map = withLeaderZone(zonedMap(SIX), 'b')!;
  assert.equal(map.leaderZone, 'b');
  assert.equal(withLeaderZone(map, 'b'), null);
  assert.equal('leaderZone' in withLeaderZone(map, null)!, false);
  assert.throws(() => withLeaderZone(map, 'x'), {
    code: 'membership_refused',
    message: /no zone "x" \(its zones: a, b, c\)/,
  });
  assert.throws(() => withLeaderZone(withNode(unzonedMap(['a1', 'b1']), descriptor('a1', 'a'))!, 'a'), {
    code: 'membership_refused',
    message: /but none is set for b1: restart these nodes with --zone/,
  });
});

test('the leader zone ends when its last node is removed or moves', () => {
  const one = withoutNode(withLeaderZone(zonedMap(SIX), 'a')!, 'a1')!;
  assert.equal(one.leaderZone, 'a');
  assert.equal(withoutNode(one, 'a2')!.leaderZone, undefined);
  assert.equal(withNode(one, descriptor('a2', 'b'))!.leaderZone, undefined);
});

for (const state of ['lost', 'draining', 'leaving'] as const) {
  test(`a leader zone whose nodes are ${state} gives its replicas to the others, and gets them back`, () => {
    const map = withLeaderZone(zonedMap(SIX), 'a')!;
    const without = withState(withState(map, 'a1', state)!, 'a2', state)!;
    const { partitions, leaders } = goalsOf(without);
    assert.deepEqual([without.leaderZone, leaders], ['a', []]);
    for (const { nodes } of partitions) assert.deepEqual([...new Set(nodes.map(zoneOf))].sort(), ['b', 'c']);
    assert.deepEqual(goalsOf(withState(withState(without, 'a1', 'active')!, 'a2', 'active')!), goalsOf(map));
  });
}

test('of three zones, only that of a drained or heavier node has anything to move', () => {
  const map = zonedMap(nodesIn([3, 3, 3]));
  const outside = (of: ClusterMap): string[][] =>
    goalsOf(of).partitions.map(({ nodes }) => nodes.filter((nodeId) => zoneOf(nodeId) !== 'a').sort());
  const [drained, heavier] = [withState(map, 'a1', 'draining')!, withWeight(map, 'a1', 2)!];
  assert.deepEqual(outside(drained), outside(map));
  assert.deepEqual(outside(heavier), outside(map));
  assert.equal(replicasOn(drained).get('a1'), undefined);
  assert.ok(replicasOn(heavier).get('a1')! >= 64 - 2 * Math.ceil(1.15 * 16));
});

test('a stored map with a zone that is no name is damaged', () => {
  const decode = (map: object): ClusterMap => CLUSTER_MAP.decode(Buffer.from(JSON.stringify(map)));
  const map = withLeaderZone(zonedMap(SIX), 'a')!;
  assert.deepEqual(decode(map), map);
  assert.throws(() => decode({ ...map, leaderZone: 7 }), /cluster-map/);
  assert.throws(() => decode({ ...map, nodes: [{ ...map.nodes[0], zone: '' }] }), /cluster-map/);
});
