import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CorruptionError } from '../../../../src/base/errors.ts';
import {
  CLUSTER_MAP,
  firstMap,
  nodeOf,
  nonMemberReason,
  withNode,
  withoutNode,
  withState,
  withVersion,
  withWeight,
} from '../../../../src/replication/cluster/members/cluster-map.ts';

const MAP = firstMap([
  { nodeId: 'n2', incarnation: 'two', host: 'b', port: 9091, clientPort: 0 },
  { nodeId: 'n1', incarnation: 'one', host: 'a', port: 9091, clientPort: 0 },
]);
const NEW = { nodeId: 'n3', incarnation: 'three', host: 'c', port: 9091, clientPort: 0 };

test('every change keeps the version, and the members of the map and of its nodes that a later release has added', () => {
  const later = { ...MAP, version: 6, racks: ['a'], nodes: MAP.nodes.map((node) => ({ ...node, rack: 'a' })) };
  const read = CLUSTER_MAP.decode(Buffer.from(JSON.stringify(later)));
  for (const changed of [
    withNode(read, NEW),
    withNode(read, { ...nodeOf(MAP, 'n1')!, port: 1 }),
    withWeight(read, 'n1', 2),
    withState(read, 'n1', 'draining'),
    withoutNode(read, 'n2'),
    withVersion({ ...read, version: 5 }, 6),
  ]) {
    const { version, racks, nodes } = changed as typeof later;
    assert.deepEqual([version, racks, nodes[0]!.rack], [6, ['a'], 'a']);
  }
  assert.equal(withVersion(read, 5), null);
});

test('a node that joins again changes nothing, or its address', () => {
  const joined = withNode(MAP, NEW)!;
  assert.equal(joined.epoch, 2);
  assert.equal(withNode(joined, NEW), null);
  assert.equal(nodeOf(withNode(joined, { ...NEW, port: 9191, clientPort: 0 })!, 'n3')!.port, 9191);
  assert.throws(() => withNode(MAP, { ...NEW, host: 'a' }), {
    code: 'membership_refused',
    message: /"n1" already has the address a:9091/,
  });
});

test('nodes can swap their addresses', () => {
  const [a, b] = [nodeOf(MAP, 'n1')!, nodeOf(MAP, 'n2')!];
  const swapped = withNode(withNode(MAP, { ...a, host: 'b' })!, { ...b, host: 'a' })!;
  assert.deepEqual([nodeOf(swapped, 'n1')!.host, nodeOf(swapped, 'n2')!.host], ['b', 'a']);
});

test('Rule new-directory-new-member: a node that lost its disk is a stranger until it was removed, and joins as another one', () => {
  const wiped = { ...NEW, nodeId: 'n1' };
  assert.match(nonMemberReason(MAP, wiped)!, /another data directory .*cairn node remove n1/);
  assert.throws(() => withNode(MAP, wiped), { code: 'membership_refused' });
  const removed = withoutNode(MAP, 'n1')!;
  assert.match(nonMemberReason(removed, { nodeId: 'n1', incarnation: 'one' })!, /was removed/);
  assert.equal(nodeOf(withNode(removed, wiped)!, 'n1')!.incarnation, 'three');
  assert.throws(() => withNode(removed, { ...NEW, nodeId: 'n1', incarnation: 'one' }), /was removed/);
});

test('the last node that may hold data can be neither drained nor removed', () => {
  const drained = withState(MAP, 'n1', 'draining')!;
  assert.throws(() => withState(drained, 'n2', 'leaving'), {
    code: 'membership_refused',
    message: /the last active node/,
  });
  assert.equal(nodeOf(withState(drained, 'n1', 'active')!, 'n1')!.state, 'active');
});

test('a node that leaves goes on leaving, whoever calls it lost', () => {
  const leaving = withState(MAP, 'n1', 'leaving')!;
  assert.equal(withState(leaving, 'n1', 'lost'), null);
});

test('weights are whole numbers, and nodes are known by name', () => {
  assert.equal(nodeOf(withWeight(MAP, 'n1', 3)!, 'n1')!.weight, 3);
  assert.throws(() => withWeight(MAP, 'n1', 0.5), { code: 'invalid_request' });
  assert.throws(() => withWeight(MAP, 'n9', 2), { code: 'node_not_found', message: /its nodes are n1, n2/ });
});

test('a map is read as it was written, and refused when it is none', () => {
  assert.deepEqual(CLUSTER_MAP.decode(Buffer.from(JSON.stringify(MAP))), MAP);
  for (const text of ['', '{}', '{"epoch":1,"nodes":[{}],"removed":[]}']) {
    assert.throws(() => CLUSTER_MAP.decode(Buffer.from(text)), CorruptionError);
  }
});
