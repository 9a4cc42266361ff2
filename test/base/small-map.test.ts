import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { SmallMap, type KeyIdentity } from '../../src/base/small-map.ts';

interface Numbered {
  readonly number: number;
}

const KEYS = 40;
const NUMBERED: KeyIdentity<Numbered> = { isSame: (a, b) => a.number === b.number, nameOf: (key) => `k${key.number}` };

test('a small map behaves as a Map, also while it grows to many keys and shrinks again', async () => {
  const run = fc.tuple(
    fc.constantFrom('set', 'set', 'delete', 'delete', 'clear'),
    fc.array(fc.nat(KEYS), { maxLength: 80, size: 'max' }),
  );
  await fc.assert(
    fc.property(fc.array(run), (runs) => {
      const map = new SmallMap<Numbered, number>(NUMBERED);
      const oracle = new Map<number, number>();
      let value = 0;
      for (const [action, numbers] of runs) {
        if (action === 'clear') for (const each of [map, oracle]) each.clear();
        for (const number of numbers) {
          if (action === 'delete') {
            assert.equal(map.delete({ number }), oracle.get(number));
            oracle.delete(number);
          } else {
            map.set({ number }, ++value);
            oracle.set(number, value);
          }
        }
        assert.equal(map.size, oracle.size);
        assert.deepEqual(new Set(map.values), new Set(oracle.values()));
        for (let number = 0; number <= KEYS; number++) assert.equal(map.get({ number }), oracle.get(number));
      }
    }),
  );
});

test('a small map with many keys does not compare them one by one', () => {
  let comparisons = 0;
  const isSame = (a: Numbered, b: Numbered): boolean => ++comparisons > 0 && NUMBERED.isSame(a, b);
  const map = new SmallMap<Numbered, number>({ ...NUMBERED, isSame });
  for (let number = 0; number < 10_000; number++) map.set({ number }, number);
  for (let number = 0; number < 10_000; number++) assert.equal(map.delete({ number }), number);
  assert.ok(comparisons < 200, `${comparisons} comparisons`);
});
