import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import {
  desiredPlacementsOf,
  type DesiredPlacement,
} from '../../../../src/replication/cluster/members/desired-placement.ts';
import {
  firstMap,
  withNode,
  withoutNode,
  withState,
  type ClusterMap,
} from '../../../../src/replication/cluster/members/cluster-map.ts';
import { nextChange } from '../../../../src/replication/cluster/members/next-change.ts';
import {
  changedConfiguration,
  initialConfiguration,
  leftConfiguration,
  type Configuration,
  type DataDirectory,
} from '../../../../src/replication/raft/configuration.ts';

function goal(nodes: string, maxVoters = 3, candidates = nodes): DesiredPlacement {
  return { nodes: nodes.split(''), candidates: candidates.split(''), maxVoters, leader: null };
}

/** `a b +c`: voters a and b, learner c. */
function shown({ members }: Configuration): string {
  return members.map(({ nodeId, incoming }) => (incoming === 'voter' ? nodeId : `+${nodeId}`)).join(' ');
}

/** Every configuration on the way to the goal, joint ones left out. */
function way(
  from: Configuration,
  to: DesiredPlacement,
  isCaughtUp: (id: number) => boolean = () => true,
  map = mapOf('a', 'b', 'c', 'd', 'e', 'f', 'g'),
): Configuration[] {
  const steps = [from];
  let nextId = Math.max(...from.members.map(({ id }) => id)) + 1;
  for (let configuration = from; steps.length < 50;) {
    const change = nextChange(configuration, to, map, isCaughtUp);
    if (change === null) return steps;
    const next = changedConfiguration(configuration, change, nextId);
    assert.ok(next !== null, `the core takes ${JSON.stringify(change)} of ${shown(configuration)}`);
    nextId += change.addLearners?.length ?? 0;
    configuration = next.joint ? leftConfiguration(next) : next;
    steps.push(configuration);
  }
  assert.fail('the goal is reached');
}

function wayShown(from: string, to: DesiredPlacement): string[] {
  return way(initialConfiguration(from.split('')), to).map(shown);
}

test('a group grows by learners, which vote together when they have caught up', () => {
  assert.deepEqual(wayShown('a', goal('abc')), ['a', 'a +b +c', 'a b c']);
});

test('a second node holds a copy and does not vote: its loss stops nobody', () => {
  assert.deepEqual(wayShown('a', goal('ab')), ['a', 'a +b']);
});

test('who goes is replaced in one joint change, never before the new one has caught up', () => {
  assert.deepEqual(wayShown('abc', goal('abd')), ['a b c', 'a b c +d', 'a b d']);
  assert.deepEqual(way(initialConfiguration(['a', 'b', 'c']), goal('abd'), () => false).map(shown), [
    'a b c',
    'a b c +d',
  ]);
});

test('two voters that are left when the third has gone both stay', () => {
  assert.deepEqual(wayShown('abc', goal('ab')), ['a b c', 'a b']);
});

test('a lost node keeps its vote if two others are left: it may come back before the next one fails', () => {
  const map = mapOf('a', 'b', 'c', 'd', 'e');
  const voters = (from: string, candidates: string, lost: readonly string[]): string => {
    const marked = lost.reduce((before, nodeId) => withState(before, nodeId, 'lost')!, map);
    const steps = way(initialConfiguration(from.split('')), goal(from, 5, candidates), () => true, marked);
    return shown(steps.at(-1)!);
  };
  assert.equal(voters('abc', 'ab', ['c']), 'a b c');
  assert.equal(voters('abcde', 'abc', ['d', 'e']), 'a b c +d +e');
  // One that leaves has to give its vote away.
  assert.equal(voters('abc', 'ab', []), 'a b +c');
});

test('nodes that nobody has heard of keep their replica of the map and lose their vote', () => {
  assert.deepEqual(
    wayShown('abc', goal('abcd', 5, 'abd')),
    ['a b c', 'a b c +d', 'a b +c d'].slice(0, 2).concat('a b +c d'),
  );
});

test('whatever the goals were before, a group reaches its goal, and the number of voters is never below that of both ends', async () => {
  const nodes = fc.subarray('abcdefg'.split(''), { minLength: 1 });
  await fc.assert(
    fc.property(fc.array(nodes, { minLength: 1, maxLength: 6 }), fc.constantFrom(1, 3, 5), (goals, maxVoters) => {
      let configuration = initialConfiguration(['a']);
      for (const each of goals) {
        const steps = way(configuration, goal(each.join(''), maxVoters));
        const end = steps.at(-1)!;
        const least = Math.min(configuration.voters.length, end.voters.length);
        for (const step of steps) assert.ok(step.voters.length >= least, steps.map(shown).join(', '));
        assert.deepEqual(new Set(end.members.map(({ nodeId }) => nodeId)), new Set(each));
        assert.ok(end.voters.length <= maxVoters && end.voters.length >= Math.min(maxVoters, each.length) - 1);
        configuration = end;
      }
    }),
    { numRuns: 300 },
  );
});

function mapOf(...names: string[]): ClusterMap {
  return firstMap(
    names.map((nodeId, i) => ({ nodeId, incarnation: `i-${nodeId}`, host: 'h', port: i + 1, clientPort: 0 })),
  );
}

test('every node has a replica of the map, and partitions lie on active nodes', () => {
  let map = withNode(mapOf('a', 'b', 'c'), { nodeId: 'd', incarnation: 'i-d', host: 'h', port: 9, clientPort: 0 })!;
  map = withState(map, 'b', 'draining')!;
  const { meta, partitions } = desiredPlacementsOf(map, 16, 3);
  assert.deepEqual(meta, { nodes: ['a', 'b', 'c', 'd'], candidates: ['a', 'c', 'd'], maxVoters: 5, leader: null });
  for (const { nodes } of partitions) assert.deepEqual([...nodes].sort(), ['a', 'c', 'd']);
});

test('Rule one-member-one-directory: a member whose data directory was removed goes first, then the new directory becomes a member', () => {
  const before = mapOf('a', 'b', 'c');
  const asLearner = changedConfiguration(
    initialConfiguration(['a', 'b']),
    { addLearners: [directoryIn(before, 'c')] },
    3,
  )!;
  const again = { nodeId: 'c', incarnation: 'i-c2', host: 'h', port: 9, clientPort: 0 };
  const after = withNode(withoutNode(before, 'c')!, again)!;
  const steps = way(asLearner, goal('abc'), () => true, after);
  assert.deepEqual(steps.map(shown), ['a b +c', 'a b', 'a b +c', 'a b c']);
  assert.equal(steps.at(-1)!.members[2]!.incarnation, 'i-c2');
});

function directoryIn(map: ClusterMap, nodeId: string): DataDirectory {
  return map.nodes.find((node) => node.nodeId === nodeId)!;
}
