import assert from 'node:assert/strict';
import { test } from 'node:test';
import { documentOf, jsonOf, shuffledIds } from '../../bench/server/large/documents.ts';
import { scrambledZipfian } from '../../bench/server/large/workloads.ts';
import { Prng } from '../../sim/prng.ts';

test('a value of the large store is JSON of 500 bytes, whatever its id', () => {
  for (const id of [0, 999, 29_999_999]) {
    const { value } = documentOf(id, new Prng(id));
    assert.equal(jsonOf(value), JSON.stringify(value));
    assert.equal(jsonOf(value).length, 500);
  }
});

test('the load writes each key once, out of order', () => {
  const inOrder = Uint32Array.from({ length: 1000 }, (_, id) => id);
  assert.notDeepEqual(shuffledIds(1000), inOrder);
  assert.deepEqual(shuffledIds(1000).sort(), inOrder);
});

test('the two most popular keys of the Zipfian distribution get 3.8 % and 1.9 % of the requests', () => {
  const [prng, draws, keys] = [new Prng(1), 50_000, 3_000_000];
  const counts = new Map<number, number>();
  for (let i = 0; i < draws; i++) {
    const id = scrambledZipfian(prng, keys);
    assert.ok(id >= 0 && id < keys);
    counts.set(id, (counts.get(id) ?? 0) + 1);
  }
  const shares = [...counts.values()].sort((a, b) => b - a).map((count) => count / draws);
  for (const [rank, expected] of [0.038, 0.019].entries()) assert.ok(Math.abs(shares[rank]! - expected) < 0.003);
});
