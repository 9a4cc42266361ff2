import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { IdMap } from '../../src/base/id-map.js';

test('an id map holds what a Map would, also when ids share a slot or come twice', () => {
  const ids = fc
    .tuple(fc.nat({ max: 2 }), fc.constantFrom(0, 64, 128, 2 ** 31, 2 ** 32, 2 ** 52))
    .map(([low, high]) => low + high);
  fc.assert(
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
      const left = map.takeAll();
      assert.equal(left.length, model.size);
      assert.ok(left.every((item) => model.get(item.id) === item));
      assert.deepEqual(map.takeAll(), []);
    }),
  );
});
