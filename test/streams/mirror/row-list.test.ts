import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { hashKey } from '../../../src/database/commands/key.ts';
import { byPartition, RowList } from '../../../src/streams/mirror/row-list.ts';

function listOf(keys: readonly (readonly [string, number])[]): Uint8Array {
  const rows = new RowList();
  for (const [key, revision] of keys) rows.add(Buffer.from(key), revision, Buffer.from(`\0${revision}`));
  return rows.bytes;
}

test('each partition gets its rows in their order, from any number of lists', async () => {
  const row = fc.tuple(fc.constantFrom('a', 'b', 'c', '{a}1', '{a}2', 'x'.repeat(300)), fc.integer({ min: 1 }));
  await fc.assert(
    fc.property(fc.array(fc.array(row)), fc.constantFrom(1, 2, 64), (lists, count) => {
      const partitionOf = ([key]: readonly [string, number]): number => hashKey(Buffer.from(key), count).partition;
      const parts = byPartition(lists.map(listOf), count);
      assert.deepEqual([...parts.keys()], [...new Set(lists.flat().map(partitionOf))]);
      for (const [partition, rows] of parts) {
        const own = lists.flat().filter((each) => partitionOf(each) === partition);
        assert.deepEqual(Buffer.from(rows), Buffer.from(listOf(own)));
      }
    }),
  );
});
