import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Tally } from '../../../src/streams/backup/restore/tally.ts';
import type { PastValue } from '../../../src/streams/backup/format/file-reader.ts';

const NOW_MS = Date.parse('2026-11-22T12:00:00Z');

function value(text: string, inMs?: number, contentType = 'application/json'): PastValue {
  const expiry = inMs === undefined ? {} : { expiresAt: new Date(NOW_MS + inMs) };
  return { bytes: Buffer.from(text), contentType, ...expiry };
}

function sumOf(items: readonly (readonly [string, PastValue])[]): ReturnType<Tally['at']> {
  const tally = new Tally();
  for (const [key, each] of items) tally.add(Buffer.from(key), each);
  return tally.at(NOW_MS);
}

test('a tally does not depend on the order, and tells every difference', () => {
  const items: readonly (readonly [string, PastValue])[] = [
    ['a', value('1')],
    ['b', value('2', 3_600_000)],
    ['c', value('3', undefined, 'text/plain')],
  ];
  const sum = sumOf(items);
  assert.equal(sum.count, 3);
  assert.deepEqual(sumOf(items.toReversed()), sum);
  for (const [i, other] of [
    [0, ['a', value('2')]],
    [0, ['ab', value('')]],
    [0, ['A', value('1')]],
    [1, ['b', value('2', 3_600_001)]],
    [1, ['b', value('2')]],
    [2, ['c', value('3')]],
  ] as const) {
    assert.notEqual(sumOf(items.with(i, other)).checksum, sum.checksum, JSON.stringify(other));
  }
});

test('what expires soon is left out, as only one side may still have it', () => {
  const stays = ['a', value('1')] as const;
  assert.deepEqual(sumOf([stays, ['b', value('2', -1)], ['c', value('3', 30_000)]]), sumOf([stays]));
  assert.equal(sumOf([stays, ['b', value('2', 180_000)]]).count, 2);
});
