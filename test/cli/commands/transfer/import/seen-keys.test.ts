import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeenKeys } from '../../../../../src/cli/commands/transfer/import/seen-keys.ts';

test('each key that comes again is found with its line, and no other', () => {
  const seen = new SeenKeys(20_000);
  for (let line = 1; line <= 20_000; line++) assert.equal(seen.add(Buffer.from(`user:${line}`), line), null);
  for (let line = 1; line <= 20_000; line++) assert.equal(seen.add(Buffer.from(`user:${line}`), 1), line);
});

test('a full table takes no more keys', () => {
  const seen = new SeenKeys(2);
  const found = ['a', 'b', 'c', 'c', 'b'].map((key, i) => seen.add(Buffer.from(key), i + 1));
  assert.deepEqual([found, seen.isFull], [[null, null, null, null, 2], true]);
});
