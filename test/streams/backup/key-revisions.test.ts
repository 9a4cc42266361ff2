import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { KeyRevisions } from '../../../src/streams/backup/restore/key-revisions.ts';

test('the table agrees with a Map while it grows, loses its highest keys and is cleared', () => {
  const prng = new Prng(1);
  const keys = Array.from({ length: 4000 }, (_, i) => String(i).padEnd(i % 100 === 0 ? 3000 : 0, 'x'));
  const table = new KeyRevisions();
  const model = new Map<string, number>();
  const compare = (): void => {
    assert.equal(table.size, model.size);
    for (const key of keys) assert.equal(table.get(Buffer.from(key)), model.get(key) ?? 0);
  };
  for (let round = 1; round <= 6; round++) {
    for (let i = 0; i < 3000; i++) {
      const [key, revision] = [prng.pick(keys), 2 ** 52 + prng.below(1000)];
      table.raise(Buffer.from(key), revision);
      model.set(key, Math.max(model.get(key) ?? 0, revision));
    }
    compare();
    const { size } = table;
    const limit = table.removeHighest().toString();
    for (const key of keys) if (key >= limit) model.delete(key);
    compare();
    assert.ok(table.size > 0.65 * size && table.size < 0.85 * size);
    if (round === 3) for (const each of [table, model]) each.clear();
  }
});
