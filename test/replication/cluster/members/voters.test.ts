import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { withLeaderZone } from '../../../../src/replication/cluster/members/cluster-map.ts';
import { desiredPlacementsOf } from '../../../../src/replication/cluster/members/desired-placement.ts';
import { chooseVoters } from '../../../../src/replication/cluster/members/voters.ts';
import { bearsAnyLoss, nodesIn, SEEDED, zonedMap, zoneOf, zoneSizes } from './zoned-maps.ts';

function metaVoters(sizes: readonly number[], leaderZone?: string): string {
  const map = zonedMap(nodesIn(sizes));
  const { meta } = desiredPlacementsOf(leaderZone === undefined ? map : withLeaderZone(map, leaderZone)!, 1, 3);
  return [...meta.candidates].sort().join(' ');
}

/** Tries all sets. 0 if no set bears the loss of any zone. */
function largestSafeSet(nodes: readonly string[], most: number): number {
  const sets = nodes.reduce<string[][]>((found, node) => found.flatMap((set) => [set, [...set, node]]), [[]]);
  const safe = sets.filter((set) => set.length % 2 === 1 && set.length <= most && bearsAnyLoss(set));
  return Math.max(0, ...safe.map(({ length }) => length));
}

test('Rule no-zone-has-a-majority: the voters are the largest odd set that bears the loss of any zone', async () => {
  const nodeLists = zoneSizes(2).chain((sizes) => {
    const all = nodesIn(sizes);
    return fc.shuffledSubarray(all, { minLength: 2, maxLength: Math.min(9, all.length) });
  });
  await fc.assert(
    fc.property(nodeLists, fc.integer({ min: 1, max: 7 }), fc.boolean(), (nodeIds, most, isLed) => {
      const leaderZone = isLed ? zoneOf(nodeIds.at(-1)!) : undefined;
      const nodes = nodeIds.map((nodeId) => ({ nodeId, zone: zoneOf(nodeId) }));
      const voters = chooseVoters(nodes, most, leaderZone).map(({ nodeId }) => nodeId);
      const largest = largestSafeSet(nodeIds, most);
      assert.equal(new Set(voters).size, largest || Math.min(most, nodes.length));
      assert.equal(bearsAnyLoss(voters) && voters.length % 2 === 1, largest > 0);
      if (isLed) assert.equal(zoneOf(voters[0]!), leaderZone);
    }),
    SEEDED,
  );
});

test('the meta group has at most five voters, and one or two of them in the leader zone', () => {
  assert.equal(metaVoters([3, 3, 3]), 'a1 a2 b1 b2 c1');
  assert.equal(metaVoters([3, 3, 3], 'c'), 'a1 a2 b1 c1 c2');
  assert.equal(metaVoters([5, 1, 1]), 'a1 b1 c1');
  assert.equal(metaVoters([1, 1, 1, 1, 1, 1, 1], 'g'), 'a1 b1 c1 d1 g1');
  assert.equal(metaVoters([5, 5], 'b'), 'a1 a2 b1 b2 b3');
});
