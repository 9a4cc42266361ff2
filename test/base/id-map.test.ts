import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { IdMap } from '../../src/base/id-map.ts';

test('an id map holds what a Map would, also when ids share a slot or come twice', async () => {
  const ids = fc
    .tuple(fc.nat({ max: 2 }), fc.constantFrom(0, 64, 128, 2 ** 31, 2 ** 32, 2 ** 52))
    .map(([low, high]) => low + high);
  await fc.assert(
    fc.property(fc.array(fc.tuple(fc.boolean(), ids), { size: 'medium' }), (steps) => {
      const map = new IdMap<{ id: number }>();
      const model = new Map<number, { id: number }>();
      for (const [adds, id] of steps) {
        if (adds) {
          const item = { id };
          map.add(item);
          model.set(id, item);
        } else {
          assert.equal(map.take(id), model.get(id));
          model.delete(id);
        }
      }
      assert.equal(map.size, model.size);
      const left = map.takeAll();
      assert.equal(left.length, model.size);
      assert.ok(left.every((item) => model.get(item.id) === item));
      assert.deepEqual(map.takeAll(), []);
    }),
  );
});

test('an id map keeps its items while it grows, also beyond its largest number of slots', () => {
  const map = new IdMap<{ id: number }>();
  const ids = Array.from({ length: 5000 }, (_, i) => 3 * i);
  for (const id of ids) map.add({ id });
  assert.equal(map.size, ids.length);
  assert.ok(ids.every((id) => map.get(id)?.id === id && map.get(id + 1) === undefined));
  for (const id of ids.splice(0, 2500)) assert.equal(map.take(id)?.id, id);
  assert.deepEqual(
    map
      .values()
      .map(({ id }) => id)
      .sort((a, b) => a - b),
    ids,
  );
  assert.equal(map.size, ids.length);
});
