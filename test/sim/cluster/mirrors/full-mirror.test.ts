import assert from 'node:assert/strict';
import { test } from 'node:test';
import { staged } from '../../../../sim/cluster/mirrors/mirror-world.ts';
import { PAIR, valuesAt } from './promotion-stories.ts';

test('Rule full-disks-can-be-emptied: a full standby stores deletions but no put, and can be promoted', (t) =>
  staged(
    PAIR,
    async (world) => {
      const { b } = world;
      for (const key of ['a/deleted', 'a/kept']) await world.put(key, 1);
      await world.catchUp();
      const full = b.nodes.map(({ engine }) => t.mock.getter(engine.space, 'isInReserve', () => true));
      await world.remove('a/deleted');
      await world.catchUp();
      const revision = await world.put('a/new', 1);
      await world.pass(2000);
      assert.ok(b.mark < revision);

      world.cutLink();
      await world.promote({ force: true });
      assert.deepEqual(await valuesAt(world, b, 'a/deleted', 'a/kept', 'a/new'), [null, 1, null]);
      for (const { mock } of full) mock.restore();
      world.healLink();
    },
    { catchesUp: false },
  ));
