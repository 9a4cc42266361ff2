import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HeavyHitters } from '../../src/base/heavy-hitters.ts';

test('the counts are exact while the table has room', () => {
  const table = new HeavyHitters(2);
  for (const name of ['a', '7', 'a']) table.add(name, [1, 10]);
  const counts = table.all.map(({ name, counts }) => [name, ...counts]);
  assert.deepEqual(counts, [
    ['a', 2, 20],
    ['7', 1, 10],
  ]);
  assert.deepEqual([table.isExact, table.nameLength], [true, 2]);
});

test('a name that becomes heavy late, or only in one measure, stays among many others', () => {
  const table = new HeavyHitters(64);
  for (let i = 0; i < 256; i++) table.add(`early ${i}`, [100, 0]);
  for (let i = 0; i < 100_000; i++) {
    table.add(i % 20 === 0 ? 'late' : `other ${i}`, [1, 1]);
    if (i === 500) table.add('large', [1, 50_000]);
    assert.ok(table.size <= 256);
  }
  const countsOf = (wanted: string): readonly number[] => table.all.find(({ name }) => name === wanted)!.counts;
  assert.ok(countsOf('late')[0]! > 5000 - 125_600 / 64 && countsOf('late')[0]! <= 5000);
  assert.deepEqual([countsOf('large'), table.isExact], [[1, 50_000], false]);
});
