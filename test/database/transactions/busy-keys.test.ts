import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hashKey, type Key } from '../../../src/database/commands/key.ts';
import { BusyKeys } from '../../../src/database/transactions/busy-keys.ts';

const keyOf = (name: string): Key => hashKey(Buffer.from(name), 64);
const HOT = keyOf('hot');

/** Counts a transaction that ends at once. */
function count(busy: BusyKeys, keys: readonly Key[], nowMs: number): number | null {
  const found = busy.began(keys, nowMs);
  busy.ended(keys);
  return found;
}

test('a key that many transactions name is found among thousands of others, and forgotten when they stop', () => {
  const busy = new BusyKeys();
  for (let i = 0; i < 20_000; i++) {
    const isHot = i % 50 === 0;
    const found = count(busy, [keyOf(`a${i}`), isHot ? HOT : keyOf(`b${i}`)], i / 10);
    if (!isHot) assert.equal(found, null);
    else if (i > 2000) assert.equal(found, HOT.partition);
  }
  assert.equal(count(busy, [keyOf('a'), HOT], 10_000), null);
});

test('a key that is named a few times a second never turns busy', () => {
  const busy = new BusyKeys();
  for (let i = 0; i < 1000; i++) assert.equal(count(busy, [HOT], i * 200), null);
});

test('of two busy keys the much busier one decides, and otherwise the one in the lower partition', () => {
  const [low, high] = [keyOf('x'), keyOf('y')].sort((a, b) => a.partition - b.partition) as [Key, Key];
  const busy = new BusyKeys();
  for (let i = 0; i < 20; i++) count(busy, [high, low], 0);
  assert.equal(count(busy, [high, low], 0), low.partition);
  for (let i = 0; i < 100; i++) count(busy, [high], 0);
  assert.equal(count(busy, [low, high], 0), high.partition);
});

test('a key is busy when three transactions in progress name it, however slowly they come', () => {
  const busy = new BusyKeys();
  const all = [0, 1, 2].map((i) => [keyOf(`a${i}`), HOT, HOT, HOT]);
  const found = all.map((keys, i) => busy.began(keys, i * 60_000));
  assert.deepEqual(found, [null, null, HOT.partition]);
  for (let i = 0; i < 20_000; i++) count(busy, [keyOf(`b${i}`)], 180_000);
  assert.equal(count(busy, [HOT], 180_000), HOT.partition, 'other keys of its slot do not push it out');
  for (const keys of all) busy.ended(keys);
  const later = all.map((keys) => count(busy, keys, 240_000));
  assert.deepEqual(later, [HOT.partition, HOT.partition, null], 'it stays busy until a next wave would have three');
});
