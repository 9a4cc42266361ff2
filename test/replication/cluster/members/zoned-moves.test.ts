import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { withLeaderZone, withState, type ClusterMap } from '../../../../src/replication/cluster/members/cluster-map.ts';
import {
  desiredPlacementsOf,
  type DesiredPlacement,
  type DesiredPlacements,
} from '../../../../src/replication/cluster/members/desired-placement.ts';
import { moveOf } from '../../../../src/replication/cluster/members/moves.ts';
import { nextChange } from '../../../../src/replication/cluster/members/next-change.ts';
import {
  changedConfiguration,
  initialConfiguration,
  leftConfiguration,
  type Configuration,
} from '../../../../src/replication/raft/configuration.ts';
import { bearsAnyLoss, nodesIn, SEEDED, unzonedMap, zonedMap, zoneOf, zoneSizes } from './zoned-maps.ts';

/** Every configuration on the way, while the node `down` does not answer. Joint ones are left out. */
function way(from: Configuration, goal: DesiredPlacement, map: ClusterMap, down = ''): Configuration[] {
  const steps = [from];
  while (steps.length < 10) {
    const now = steps.at(-1)!;
    const change = nextChange(now, goal, map, (id) => now.member(id)!.nodeId !== down);
    if (change === null) return steps;
    const next = changedConfiguration(now, change, now.members.at(-1)!.id + 1)!;
    steps.push(next.joint ? leftConfiguration(next) : next);
  }
  assert.fail('the moves end');
}

function votersOf({ members }: Configuration): string[] {
  return members.filter(({ incoming }) => incoming === 'voter').map(({ nodeId }) => nodeId);
}

function groupsOf({ meta, partitions }: DesiredPlacements): DesiredPlacement[] {
  return [meta, ...partitions];
}

/** So many more voters may fail. */
function margin(configuration: Configuration, down: string): number {
  const voters = votersOf(configuration);
  return voters.filter((nodeId) => nodeId !== down).length - Math.floor(voters.length / 2) - 1;
}

const factors = fc.integer({ min: 1, max: 7 });

test('when zones begin, each group reaches its voters in two steps, and the status tells when it has', async () => {
  await fc.assert(
    fc.property(zoneSizes(2), factors, fc.boolean(), (sizes, factor, isLed) => {
      const nodes = nodesIn(sizes);
      const map = isLed ? withLeaderZone(zonedMap(nodes), 'b')! : zonedMap(nodes);
      const before = groupsOf(desiredPlacementsOf(unzonedMap(nodes), 4, factor));
      for (const [i, goal] of groupsOf(desiredPlacementsOf(map, 4, factor)).entries()) {
        const steps = way(initialConfiguration(before[i]!.nodes), goal, map);
        const voters = votersOf(steps.at(-1)!);
        assert.ok(steps.length <= 3);
        if (sizes.length >= 3 && (factor >= 3 || i === 0)) assert.ok(bearsAnyLoss(voters), voters.join());
        if (isLed) assert.ok(voters.some((nodeId) => nodeId === (goal.leader ?? nodeId) && zoneOf(nodeId) === 'b'));
        for (const step of i === 0 ? [] : steps) {
          const members = step.members.map(({ nodeId, incoming }) => {
            return { nodeId, role: incoming === 'voter' ? 'voter' : 'learner', isCaughtUp: true } as const;
          });
          assert.equal(moveOf(goal, { members, isChanging: false }).stage === 'settled', step === steps.at(-1));
        }
      }
    }),
    SEEDED,
  );
});

test('Rule moves-never-weaken: while a node is down, no step leaves a group weaker than both its start and its goal', async () => {
  await fc.assert(
    fc.property(zoneSizes(3), fc.integer({ min: 3, max: 7 }), fc.nat(), fc.nat(), (sizes, factor, first, second) => {
      const nodes = nodesIn(sizes);
      const [drained, down] = [nodes[first % nodes.length]!, nodes[second % nodes.length]!];
      const zoned = zonedMap(nodes);
      const changes = [
        [unzonedMap(nodes), zoned],
        [zoned, withState(zoned, drained, 'draining')!],
      ] as const;
      for (const [old, map] of changes) {
        const before = groupsOf(desiredPlacementsOf(old, 4, factor));
        for (const [i, goal] of groupsOf(desiredPlacementsOf(map, 4, factor)).entries()) {
          if (goal.isByZones !== true) continue;
          const start = way(initialConfiguration(before[i]!.nodes), before[i]!, old).at(-1)!;
          const end = way(start, goal, map).at(-1)!;
          const copies = ({ members }: Configuration): number => members.filter(({ nodeId }) => nodeId !== down).length;
          const isSafe = bearsAnyLoss(votersOf(start)) && bearsAnyLoss(votersOf(end));
          for (const step of way(start, goal, map, down)) {
            assert.ok(margin(step, down) >= Math.min(margin(start, down), margin(end, '')), votersOf(step).join());
            assert.ok(
              copies(step) >= Math.min(copies(start), end.members.length - (goal.nodes.includes(down) ? 1 : 0)),
            );
            assert.ok(!isSafe || bearsAnyLoss(votersOf(step)));
          }
        }
      }
    }),
    SEEDED,
  );
});

test('Rule moves-never-weaken: an old copy stays until the new one without a vote has caught up', () => {
  const map = zonedMap(nodesIn([4, 1, 1]));
  const voters = ['a1', 'b1', 'c1'];
  const goal = (copy: string): DesiredPlacement => {
    return { nodes: [...voters, copy], candidates: voters, maxVoters: 4, isByZones: true, leader: null };
  };
  const start = way(initialConfiguration([...voters, 'a2']), goal('a2'), map).at(-1)!;
  const holders = (down: string): string[] =>
    way(start, goal('a3'), map, down)
      .at(-1)!
      .members.map(({ nodeId }) => nodeId);
  assert.deepEqual(holders('a3'), [...voters, 'a2', 'a3']);
  assert.deepEqual(holders(''), [...voters, 'a3']);
});
