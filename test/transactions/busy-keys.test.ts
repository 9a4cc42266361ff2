import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hashKey, type Key } from '../../src/commands/key.js';
import { BusyKeys } from '../../src/transactions/busy-keys.js';

const keyOf = (name: string): Key => hashKey(Buffer.from(name), 64);
const HOT = keyOf('hot');

test('a key that many transactions name is found among thousands of others, and forgotten when they stop', () => {
  const busy = new BusyKeys();
  for (let i = 0; i < 20_000; i++) {
    const isHot = i % 50 === 0;
    const found = busy.count([keyOf(`a${i}`), isHot ? HOT : keyOf(`b${i}`)], i / 10);
    if (!isHot) assert.equal(found, null);
    else if (i > 2000) assert.equal(found, HOT.partition);
  }
  assert.equal(busy.count([keyOf('a'), HOT], 10_000), null);
});

test('a key that is named a few times a second never turns busy', () => {
  const busy = new BusyKeys();
  for (let i = 0; i < 1000; i++) assert.equal(busy.count([HOT], i * 200), null);
});

test('of two busy keys the much busier one decides, and otherwise the one in the lower partition', () => {
  const [low, high] = [keyOf('x'), keyOf('y')].sort((a, b) => a.partition - b.partition) as [Key, Key];
  const busy = new BusyKeys();
  for (let i = 0; i < 20; i++) busy.count([high, low], 0);
  assert.equal(busy.count([high, low], 0), low.partition);
  for (let i = 0; i < 100; i++) busy.count([high], 0);
  assert.equal(busy.count([low, high], 0), high.partition);
});
