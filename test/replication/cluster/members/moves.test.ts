import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { firstMap, withoutNode, withState } from '../../../../src/replication/cluster/members/cluster-map.ts';
import type { DesiredPlacement } from '../../../../src/replication/cluster/members/desired-placement.ts';
import { moveOf, movesOf, redundancyOf, type Placement } from '../../../../src/replication/cluster/members/moves.ts';
import { nextChange } from '../../../../src/replication/cluster/members/next-change.ts';
import {
  changedConfiguration,
  initialConfiguration,
  leftConfiguration,
  type Configuration,
} from '../../../../src/replication/raft/configuration.ts';

const MAP = firstMap(
  'abcdefg'
    .split('')
    .map((nodeId, i) => ({ nodeId, incarnation: `i-${nodeId}`, host: 'h', port: i + 1, clientPort: 0 })),
);

function goal(nodes: string): DesiredPlacement {
  return { nodes: nodes.split(''), candidates: nodes.split(''), maxVoters: 3, leader: null };
}

/** `ab+c`: voters a and b, learner c. */
function place(members: string, isChanging = false): Placement {
  return {
    isChanging,
    members: [...members.matchAll(/(\+?)(\w)/g)].map(([, learner, nodeId]) => ({
      nodeId: nodeId!,
      role: learner === '' ? 'voter' : 'learner',
      isCaughtUp: false,
    })),
  };
}

function placeIn({ members, joint }: Configuration): Placement {
  return {
    isChanging: joint,
    members: members.map(({ nodeId, incoming }) => ({
      nodeId,
      role: incoming === 'none' ? 'leaving' : incoming,
      isCaughtUp: false,
    })),
  };
}

test('a replica that is replaced first waits, then moves, and is counted where it comes and where it goes', () => {
  assert.deepEqual(moveOf(goal('abd'), place('abc')), { stage: 'waiting', coming: ['d'], going: ['c'] });
  assert.deepEqual(moveOf(goal('abd'), place('abc+d')), { stage: 'moving', coming: ['d'], going: ['c'] });
  assert.deepEqual(moveOf(goal('abd'), place('abd', true)), { stage: 'moving', coming: [], going: [] });
  assert.deepEqual(moveOf(goal('abd'), place('abd')), { stage: 'settled', coming: [], going: [] });
});

test('a second node that only has a copy has all that it should have', () => {
  assert.equal(moveOf(goal('ab'), place('a+b')).stage, 'settled');
});

test('moves are counted in all and by node, without partitions of which nothing is known', () => {
  const goals = [goal('abd'), goal('abd'), goal('abc'), goal('abd')];
  const { waiting, moving, nodes } = movesOf(goals, [place('abc'), place('abc+d'), place('abc'), null]);
  assert.deepEqual([waiting, moving], [1, 1]);
  assert.deepEqual(Object.fromEntries(nodes), { c: { toCome: 0, toGo: 2 }, d: { toCome: 2, toGo: 0 } });
});

test('a partition is settled exactly when there is no next change', async () => {
  const nodes = fc.subarray('abcdefg'.split(''), { minLength: 1, maxLength: 3 });
  await fc.assert(
    fc.property(fc.array(nodes, { minLength: 1, maxLength: 6 }), (goals) => {
      let configuration = initialConfiguration(['a']);
      let nextId = 2;
      for (const each of goals) {
        for (let steps = 0; ; steps++) {
          assert.ok(steps < 50, 'the goal is reached');
          const to = goal(each.join(''));
          const change = nextChange(configuration, to, MAP, () => true);
          assert.equal(moveOf(to, placeIn(configuration)).stage === 'settled', change === null);
          if (change === null) break;
          const next = changedConfiguration(configuration, change, nextId)!;
          nextId += change.addLearners?.length ?? 0;
          if (next.joint) assert.equal(moveOf(to, placeIn(next)).stage, 'moving');
          configuration = next.joint ? leftConfiguration(next) : next;
        }
      }
    }),
    { numRuns: 300 },
  );
});

test('the worst partition decides how many copies are missing', () => {
  const missing = (wanted: string, members: string, map = MAP): number =>
    redundancyOf(map, 3, [goal('def'), goal(wanted)], [place('def'), place(members)]).missingCopies;
  assert.equal(missing('abc', 'abc'), 0);
  assert.equal(missing('abd', 'abc+d'), 0, 'a move keeps the old copy');
  assert.equal(missing('abc', ''), 0, 'a new replica does not know its group yet');
  assert.equal(missing('ab', 'ab'), 1);
  assert.equal(missing('ab', 'a+b'), 1, 'the second of two nodes has a copy without a vote');
  assert.equal(missing('abc', 'ab+c'), 1, 'the third copy is not complete');
  assert.equal(missing('abd', 'abc+d', withState(MAP, 'c', 'lost')!), 1);
});

test('a single node misses copies only if its cluster has had more nodes', () => {
  const maps = [firstMap(MAP.nodes.slice(0, 1)), withoutNode(firstMap(MAP.nodes.slice(0, 2)), 'b')!];
  assert.deepEqual(
    maps.map((map) => redundancyOf(map, 3, [goal('a')], [place('a')]).missingCopies),
    [0, 2],
  );
});
