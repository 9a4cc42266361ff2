import assert from 'node:assert/strict';
import { test } from 'node:test';
import { covers, disjoint, without, type KeyRange } from '../../src/base/key-ranges.ts';
import { Prng } from '../../sim/prng.ts';

const KEYS = ['', 'a', 'a\0', 'aa', 'b', 'c', 'cc', 'd'].map((key) => Buffer.from(key));

function has({ startKey, endKey }: KeyRange, key: Buffer): boolean {
  return key.compare(startKey) >= 0 && (endKey === null || key.compare(endKey) < 0);
}

test('a range without others has exactly its keys that they do not cover', () => {
  const prng = new Prng(1);
  const anyRange = (): KeyRange => ({ startKey: prng.pick(KEYS), endKey: prng.chance(0.15) ? null : prng.pick(KEYS) });
  for (let round = 0; round < 2000; round++) {
    const [range, others] = [anyRange(), disjoint([anyRange(), anyRange(), anyRange()])];
    const parts = without(range, others);
    assert.equal(disjoint(parts).length, parts.length, 'no part is empty');
    for (const key of KEYS) {
      const isCovered = others.some((other) => has(other, key));
      assert.equal(covers(others, key), isCovered);
      assert.equal(covers(parts, key), has(range, key) && !isCovered);
    }
  }
});
