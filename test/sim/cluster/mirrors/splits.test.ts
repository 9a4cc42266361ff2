import assert from 'node:assert/strict';
import { test } from 'node:test';
import { staged, type MirrorWorld } from '../../../../sim/cluster/mirrors/mirror-world.ts';
import type { Site } from '../../../../sim/cluster/mirrors/site.ts';
import { hashKey } from '../../../../src/database/commands/key.ts';
import { plainPut } from '../../../../src/database/commands/put.ts';
import { LATEST_READ } from '../../../../src/server/api/binary/requests.ts';
import { valuesAt } from './promotion-stories.ts';

/** A mirror closes a connection that is silent for 5 seconds. */
const LONG_SWITCH_MS = 7000;

async function split(world: MirrorWorld, site: Site, partitions: number): Promise<void> {
  await world.run(site.node.splits.request({ kind: 'split', partitions }));
  await world.until(`${site.name} has split`, () =>
    site.cluster.hosts.every(({ running }) => running?.node.host.groups.length === partitions),
  );
}

for (const [kind, mirrorNodes] of [
  ['edge', 1],
  ['standby', 3],
] as const) {
  test(`Rule requests-wait-for-a-reopening: requests at each node of the ${kind} outlast a long switch`, () =>
    staged({ kind, mirrorNodes, sourcePartitions: 1 }, async (world) => {
      const { a, b } = world;
      b.moreOptions = { requestTimeoutMs: 10_000 };
      await world.restart(b);
      await world.catchUp();
      const key = hashKey(Buffer.from('a/other'), b.cluster.groups);
      const requests = (): Promise<unknown>[] =>
        b.nodes.flatMap(({ service }) => [
          new Promise((resolve) => service.write(plainPut(key, Buffer.from('1'), null), resolve)),
          service.get(key, LATEST_READ),
        ]);
      await world.run(Promise.all(requests()));
      a.extraHoldMs = LONG_SWITCH_MS;
      await split(world, a, 4);
      await world.pass(100);
      for (const outcome of await world.run(Promise.all(requests()))) if (outcome instanceof Error) throw outcome;
    }));
}

test('a standby with one partition warns of an unused node, and uses it after a split between two promotions', () =>
  staged({ kind: 'standby', sourcePartitions: 1, hasSourcePartitions: true }, async (world) => {
    const { b } = world;
    await world.put('a/before', 1);
    assert.equal(b.status().warnings, undefined);
    await world.run(b.cluster.start(b.cluster.add('b2')));
    await world.until('the standby warns', () => b.status().warnings !== undefined);
    assert.match(b.status().warnings![0]!, /^only 1 of the 2 nodes can store keys/);
    await world.pass(5000);
    await world.promote();
    await split(world, b, 4);
    await world.until('both nodes lead partitions', () =>
      b.nodes.every(({ host }) => host.groups.some(({ isServing }) => isServing)),
    );
    await world.catchUp();
    await world.put('a/between', 2);
    await world.promote();
    await world.put('a/after', 3);
    await world.catchUp();
    assert.deepEqual(await valuesAt(world, b, 'a/before', 'a/between', 'a/after'), [1, 2, 3]);
    assert.deepEqual([b.status().role, b.status().warnings], ['standby', undefined]);
  }));

test('Rule readers-notice-a-rewind: a token from before a split covers the changes after it, up to the next restart', () =>
  staged({ kind: 'standby', sourceNodes: 1, sourcePartitions: 1 }, async (world) => {
    const { a } = world;
    const { token } = a.node.timelines;
    await split(world, a, 4);
    await world.put('a/after', 1);
    const lastChange = Math.max(...a.node.host.groups.map(({ appliedRevision }) => appliedRevision));
    assert.equal(await world.run(a.node.timelines.endOf(token)), null);
    await world.restart(a);
    assert.ok((await world.run(a.node.timelines.endOf(token)))!.lastChange >= lastChange);
  }));
