// Rule edges-serve-whole-prefixes. The checker compares each answer with the source, revisions included.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LATEST, spaceOf, USER_DATA } from '../../../../src/storage/lsm/row-key.ts';
import { hashKey } from '../../../../src/database/commands/key.ts';
import { neededRows, storedRows } from '../../../database/indexes/stored-rows.ts';
import { COLORS, rangeOf } from '../../../../sim/cluster/mirrors/clients.ts';
import { ALL_PREFIXES, staged, type MirrorWorld } from '../../../../sim/cluster/mirrors/mirror-world.ts';
import { DAY_MS, stateOf } from './promotion-stories.ts';

const STALE = { consistency: 'stale' } as const;
/** A copy of two prefixes has more pages than credits, so it is stored in parts. */
const SMALL_PAGES = { tuning: { mirror: { pageBytes: 1 } } };

async function fill(world: MirrorWorld): Promise<void> {
  await world.run(world.a.node.indexes.create('color', { prefix: 'a/', fields: ['color'] }));
  for (const prefix of ALL_PREFIXES) {
    for (let n = 0; n < 20; n++)
      await world.put(prefix + n, { color: COLORS[n % 3] }, { ttlSeconds: n % 2 ? 3600 : 0 });
  }
  await world.catchUp();
  await world.run(world.b.compact());
}

function restartWith(world: MirrorWorld, prefixes: readonly string[]): Promise<void> {
  world.b.following = { ...world.b.following!, prefixes };
  return world.restart(world.b, 'power-loss');
}

function hasChanged({ b }: MirrorWorld): boolean {
  return b.nodes.every(({ mirror }) => mirror.status().warnings === undefined);
}

/** Each prefix is either rejected, or read for the checker. The edge is offline meanwhile, so its stage stays. */
async function readAll(world: MirrorWorld): Promise<void> {
  const { b } = world;
  world.cutLink();
  await world.pass(500);
  for (const prefix of ALL_PREFIXES) {
    if (b.status().prefixes!.some((served) => prefix.startsWith(served))) {
      assert.ok(await world.run(world.clients.read(b, STALE, prefix)));
    } else {
      const scan = b.node.service.openScan({ ...STALE, ...rangeOf(prefix), at: 0, reverse: false, keysOnly: false });
      await assert.rejects(world.run(scan), { code: 'not_mirrored' });
    }
  }
  world.healLink();
}

async function change(world: MirrorWorld, prefixes: readonly string[]): Promise<void> {
  await restartWith(world, prefixes);
  await world.until('the change ends', () => hasChanged(world));
  assert.deepEqual(world.b.status().prefixes, prefixes);
  await readAll(world);
  await world.run(world.b.compact());
  for (const { engine, host, indexes } of world.b.nodes) {
    const replica = { engine, group: host.groups[0]!, at: stateOf(world.b).historyFrom };
    assert.deepEqual(await world.run(storedRows(replica)), await world.run(neededRows(replica, indexes.known)));
  }
}

for (const [mirrorNodes, skewMs] of [
  [1, DAY_MS],
  [3, -DAY_MS],
] as const) {
  test(`Rule edges-serve-whole-prefixes: ${mirrorNodes} nodes add a prefix, drop others, and take them back`, () =>
    staged({ mirrorNodes, skewMs, ...SMALL_PAGES }, async (world) => {
      await fill(world);
      await change(world, ['']);
      await change(world, ['b/']);
      const { bytes, hash } = hashKey(Buffer.from('a/0'), 1);
      for (const { engine, host } of world.b.nodes) {
        const space = spaceOf(host.groups[0]!.replicaId, USER_DATA);
        assert.equal(await world.run(engine.read(space, bytes, hash, LATEST)), null);
      }
      await world.remove('a/2');
      await change(world, world.prefixes);
    }));
}

for (const stage of ['dropping', 'purging', 'adding'] as const) {
  test(`a change that a power loss interrupts while it is ${stage} goes on, or is taken back`, () =>
    staged(SMALL_PAGES, async (world) => {
      const interrupt = async (prefixes: readonly string[]): Promise<void> => {
        await restartWith(world, prefixes);
        await world.until(`the edge is ${stage}`, () => {
          const { prefixChange, copy } = stateOf(world.b);
          return prefixChange?.stage === stage && copy?.from !== '';
        });
        world.cutLink();
        await restartWith(world, prefixes);
        await world.put('a/0', { color: 'blue' });
        await readAll(world);
      };
      await fill(world);
      await interrupt(['b/', 'c/']);
      await change(world, world.prefixes);
      await interrupt(['b/', 'c/']);
      await change(world, ['b/', 'c/']);
      await change(world, world.prefixes);
    }));
}
