import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { hashKey } from '../../../src/database/commands/key.ts';
import { repeatedKeys } from '../../../src/database/commands/repeated-keys.ts';

test('each key that came before is found, and no other, also when hashes are equal', async () => {
  const names = fc.array(fc.integer({ min: 0, max: 300 }).map(String), { maxLength: 200, size: 'max' });
  await fc.assert(
    fc.property(names, fc.constantFrom(0, 0xff, 0xffff_ffff), (list, hashBits) => {
      const items = list.map((name) => {
        const { bytes, hash, partition } = hashKey(Buffer.from(name), 64);
        return { key: { bytes, hash: (hash & hashBits) >>> 0, partition } };
      });
      assert.deepEqual(
        repeatedKeys(items),
        list.flatMap((name, i) => (list.indexOf(name) < i ? [i] : [])),
      );
    }),
  );
});
