import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { test } from 'node:test';
import * as fc from 'fast-check';
import {
  placePartitions,
  type RingMember,
  type RingPlacement,
} from '../../../../src/replication/cluster/members/ring.ts';
import { bearsAnyLoss, counts, nodesIn, SEEDED, zoneOf, zoneSizes } from './zoned-maps.ts';

const PARTITIONS = 64;

function membersIn(sizes: readonly number[], suffix = ''): RingMember[] {
  return nodesIn(sizes, suffix).map((nodeId) => ({ nodeId, weight: 1, zone: zoneOf(nodeId) }));
}

/** Any zone sizes, weights and replication factor, with or without a leader zone. */
const clusters = fc
  .tuple(
    zoneSizes(2),
    fc.iterator(fc.constantFrom(1, 1, 1, 2, 5), { minLength: Infinity }),
    fc.integer({ min: 1, max: 7 }),
    fc.nat(11),
  )
  .map(([sizes, weights, factor, led]) => ({
    sizes,
    members: membersIn(sizes).map((member) => ({ ...member, weight: weights.next().value! })),
    factor,
    leaderZone: led < sizes.length ? 'abcdef'[led] : undefined,
  }));

function replicasOf(places: readonly RingPlacement[]): Map<string, number> {
  return counts(places.flatMap(({ replicas }) => replicas));
}

function moved(before: readonly RingPlacement[], after: readonly RingPlacement[]): number {
  return after.flatMap(({ replicas }, i) => replicas.filter((nodeId) => !before[i]!.replicas.includes(nodeId))).length;
}

test('the replicas of each partition are as evenly spread as the sizes of the zones allow', async () => {
  await fc.assert(
    fc.property(clusters, ({ sizes, members, factor, leaderZone }) => {
      for (const { replicas } of placePartitions(members, PARTITIONS, factor, { leaderZone, isLevelled: true })) {
        assert.equal(new Set(replicas).size, Math.min(factor, members.length));
        const held = counts(replicas.map(zoneOf));
        const most = Math.max(...held.values());
        for (const [i, size] of sizes.entries()) assert.ok((held.get('abcdef'[i]!) ?? 0) >= Math.min(size, most - 1));
      }
    }),
    SEEDED,
  );
});

test('Rule no-zone-has-a-majority: each partition with three replicas or more bears the loss of any of three zones or more', async () => {
  await fc.assert(
    fc.property(clusters, ({ sizes, members, factor, leaderZone }) => {
      for (const { replicas, voters, preferredLeader } of placePartitions(members, PARTITIONS, factor, {
        leaderZone,
        isLevelled: true,
      })) {
        assert.ok(voters!.every((nodeId) => replicas.includes(nodeId)) && voters!.includes(preferredLeader));
        assert.equal(zoneOf(preferredLeader), leaderZone ?? zoneOf(preferredLeader));
        if (sizes.length >= 3 && factor >= 3) assert.ok(bearsAnyLoss(voters!), voters!.join());
      }
    }),
    SEEDED,
  );
});

test('the placement with zones is the same in whatever order a node knows the members', async () => {
  await fc.assert(
    fc.property(clusters, ({ members, factor, leaderZone }) => {
      const place = (order: readonly RingMember[]): RingPlacement[] =>
        placePartitions(order, 16, factor, { leaderZone, isLevelled: true });
      assert.deepEqual(place(members.toReversed()), place(members));
    }),
    SEEDED,
  );
});

test('a leader zone moves no data if there are no more zones than replicas', async () => {
  await fc.assert(
    fc.property(clusters, ({ sizes, members, factor }) => {
      const place = (zone?: string): RingPlacement[] =>
        placePartitions(members, 16, Math.max(factor, sizes.length), { leaderZone: zone, isLevelled: true });
      assert.equal(moved(place(), place('b')), 0);
    }),
    SEEDED,
  );
});

test('the placement with zones never changes, as another one would move the data of running clusters', () => {
  const places = [
    [5, 2, 2],
    [3, 2],
    [4, 3, 2, 1, 1],
  ].flatMap((sizes) => {
    const members = membersIn(sizes).map((member, i) => ({ ...member, weight: 1 + ((i * 7) % 3) }));
    return [2, 3, 4, 5].flatMap((factor) =>
      [undefined, 'b'].map((zone) => placePartitions(members, 64, factor, { leaderZone: zone })),
    );
  });
  assert.equal(createHash('sha256').update(JSON.stringify(places)).digest('hex').slice(0, 16), '21fd905476b1ab4e');
});

test('with zones of 5, 2 and 2 nodes the fullest node has at most 1.18 of its share', () => {
  const sizes = { a: 5, b: 2, c: 2 } as Record<string, number>;
  for (let run = 0; run < 20; run++) {
    for (const [nodeId, held] of replicasOf(placePartitions(membersIn([5, 2, 2], `-${run}`), PARTITIONS, 3))) {
      assert.ok(held <= (1.18 * PARTITIONS) / sizes[zoneOf(nodeId)]!, `${nodeId} has ${held}`);
    }
  }
});

test('a join moves on average at most 1.3 times the replicas that the new node gets', () => {
  const shapes = [
    [1, 1, 1],
    [2, 2, 2],
    [3, 3, 3],
    [5, 2, 2],
    [3, 3],
    [2, 2, 2, 2],
    [4, 3, 2, 1, 1],
  ];
  for (const sizes of shapes) {
    let [all, got] = [0, 0];
    for (let run = 0; run < 12; run++) {
      const members = membersIn(sizes, `-${run}`);
      const zone = 'abcdef'[run % (sizes.length + 1)]!;
      const after = placePartitions([...members, { nodeId: `${zone}-new-${run}`, weight: 1, zone }], PARTITIONS, 3);
      all += moved(placePartitions(members, PARTITIONS, 3), after);
      got += replicasOf(after).get(`${zone}-new-${run}`)!;
    }
    assert.ok(all <= 1.3 * got, `zones of ${sizes.join()}: ${all} moved for ${got}`);
  }
});
