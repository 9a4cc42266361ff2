import assert from 'node:assert/strict';
import test from 'node:test';
import { firstMap } from '../../../../src/replication/cluster/members/cluster-map.ts';
import { nodeReport } from '../../../../src/replication/cluster/members/node-report.ts';
import { decodeNodeReport, encodeNodeReport } from '../../../../src/encoding/codec/report-protocol.ts';
import type { Group } from '../../../../src/replication/groups/group.ts';
import { nodeZones, type NodeZonesOptions } from '../../../../src/replication/cluster/zones/node-zones.ts';
import {
  Configuration,
  changedConfiguration,
  initialConfiguration,
} from '../../../../src/replication/raft/configuration.ts';

/** The first letter of a node is its zone. */
const NODES = ['a1', 'a2', 'b1', 'c1'];
const SPREAD = initialConfiguration(['a1', 'b1', 'c1']);
/** From a1, a2 and b1 to a1, b1 and c1. */
const JOINT = changedConfiguration(
  new Configuration(
    initialConfiguration(NODES).members.map((member) =>
      member.id === 4 ? { ...member, incoming: 'learner' } : member,
    ),
    false,
  ),
  { promote: [4], demote: [2] },
  5,
)!;

function groupOf(configuration: Configuration, configurationIndex = 1, isPresent = true): Group {
  const raft = { configuration, configurationIndex, commitIndex: configurationIndex, progress: [], id: 1, term: 1 };
  return { partition: 0, isPresent, isServing: true, isCurrent: true, raft } as unknown as Group;
}

/** The summary on a1, which has `own` and has heard of `reported` over the wire. */
function summaryOf(own: Group, reported: Group | null): string | undefined {
  const led = reported && decodeNodeReport(encodeNodeReport(nodeReport([reported], true))).led[0]!;
  const map = firstMap(NODES.map((nodeId) => ({ nodeId, incarnation: nodeId, host: nodeId, port: 1, clientPort: 2 })));
  const nodes = map.nodes.map((node) => ({ ...node, zone: node.nodeId[0]! }));
  const options: NodeZonesOptions = {
    nodeId: 'a1',
    host: { meta: groupOf(SPREAD), groups: [own], leaderOf: () => null } as unknown as NodeZonesOptions['host'],
    peers: { isUp: () => true, roundTripMs: () => 1 },
    directory: { report: () => led && { ...led, leader: 'b1', heardMs: 0 } },
  };
  return nodeZones(options, { ...map, nodes })?.summary;
}

test('the older half of a joint configuration counts, also in a partition that other nodes hold', () => {
  const expected = 'Zone a must not fail. Zone b or c may fail.';
  assert.equal(summaryOf(groupOf(JOINT), null), expected);
  assert.equal(summaryOf(groupOf(SPREAD, 0, false), groupOf(JOINT)), expected);
});

test('of the replica here and the report of a leader, the later configuration counts', () => {
  assert.equal(summaryOf(groupOf(JOINT, 5), groupOf(SPREAD, 6)), 'Any one zone may fail.');
  assert.equal(summaryOf(groupOf(SPREAD, 6), groupOf(JOINT, 5)), 'Any one zone may fail.');
});
