import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AVOID_MS, ReplicaCover, REUSE_MS } from '../../../../src/database/reads/replica-reads/replica-cover.ts';
import type { Clock } from '../../../../src/ports/clock.ts';
import { placePartitions } from '../../../../src/replication/cluster/members/ring.ts';

/** Node c follows both partitions. */
const HOLDERS = [
  ['a', 'c'],
  ['b', 'c'],
];

class World {
  nowMs = 0;
  readonly unresponsive = new Set<string>();
  readonly far = new Set<string>();
  readonly cover: ReplicaCover;

  constructor(reader = 'z') {
    this.cover = new ReplicaCover({
      nodeId: reader,
      clock: { monotonicMs: () => this.nowMs } as Clock,
      roundTrips: { toMs: () => 0, fastestMs: (nodeId) => (this.far.has(nodeId) ? 2 : 0.1), longestMs: 0 },
      isResponsive: (nodeId) => !this.unresponsive.has(nodeId),
    });
  }

  nodes(partitions = [0, 1]): string[] {
    return [...this.cover.choose(partitions, (partition) => HOLDERS[partition]!).keys()];
  }
}

test('a follower of several partitions replaces their leaders', () => {
  assert.deepEqual(new World().nodes(), ['c']);
});

test('among equally useful nodes, a reader chooses the node that follows it', () => {
  const chosen = ['a', 'c', 'e', 'g'].flatMap((reader) => [
    ...new World(reader).cover.choose([0], () => ['d', 'b', 'f']).keys(),
  ]);
  assert.deepEqual(chosen, ['b', 'd', 'f', 'b']);
});

test('each of nine nodes reads the partitions that it lacks from at most five others, each partition once', () => {
  const members = Array.from({ length: 9 }, (_, i) => ({ nodeId: `n${i + 1}`, weight: 1 }));
  const holders = placePartitions(members, 64, 3).map(({ replicas }) => replicas);
  for (const { nodeId: reader } of members) {
    const lacking = [...holders.keys()].filter((partition) => !holders[partition]!.includes(reader));
    const cover = new World(reader).cover.choose(lacking, (partition) => holders[partition]!);
    assert.ok(cover.size <= 5, `${reader} reads from ${cover.size} nodes`);
    assert.deepEqual(
      [...cover.values()].flat().sort((a, b) => a - b),
      lacking,
    );
    for (const [nodeId, own] of cover) assert.ok(own.every((partition) => holders[partition]!.includes(nodeId)));
  }
});

for (const flaw of ['unresponsive', 'far'] as const) {
  test(`a node that is ${flaw} is read only if the other holders are no better`, () => {
    const world = new World();
    world[flaw].add('c');
    assert.deepEqual(world.nodes(), ['a', 'b']);
    world[flaw].add('a').add('b');
    assert.deepEqual(world.nodes(), ['c']);
  });
}

test('a node that has failed a read is avoided for some seconds', () => {
  const world = new World();
  world.nodes();
  world.cover.failed('c');
  assert.equal(world.cover.recent([0, 1]), null);
  assert.deepEqual(world.nodes(), ['a', 'b']);
  world.nowMs += AVOID_MS;
  assert.deepEqual(world.nodes(), ['c']);
});

test('a cover is reused only briefly, and only for the same partitions', () => {
  const world = new World();
  world.nodes([0]);
  assert.deepEqual(world.cover.recent([0]), new Map([['a', [0]]]));
  assert.equal(world.cover.recent([1]), null);
  assert.equal(world.cover.recent([0, 1]), null);
  world.nowMs += REUSE_MS;
  assert.equal(world.cover.recent([0]), null);
});
