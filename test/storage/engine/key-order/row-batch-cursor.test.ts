import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { compareBytes } from '../../../../src/base/bytes.js';
import { RowCache } from '../../../../src/storage/engine/key-order/row-cache.js';
import { RowBatchList } from '../../../../src/storage/engine/key-order/row-batch-list.js';
import { RowBatchCursor } from '../../../../src/storage/engine/key-order/row-batch-cursor.js';
import { LevelCursor } from '../../../../src/storage/lsm/cursors/level-cursor.js';
import { UserKeyMerge } from '../../../../src/storage/lsm/cursors/user-key-merge.js';
import { makeRowKey } from '../../../../src/storage/lsm/row-key.js';
import { checkCursor } from '../../lsm/cursor-check.js';
import { bounds, isWithin, spaceOfKey, SPACES, userKeys, userVersions } from '../../lsm/user-key-fixtures.js';
import { buildTable, calls, coins, FlakySource, readTable, RUNS, sortEntries } from '../../lsm/table-fixtures.js';

const scans = fc.array(
  fc.record({
    range: bounds,
    script: calls(userKeys),
    batchRows: fc.constantFrom(1, 2, 5, 64),
    maxCachedBatches: fc.constantFrom(0, 1, 32, 32),
    isCacheFull: fc.boolean(),
    readyOdds: fc.constantFrom(0, 0.5, 1),
    abandonOdds: fc.constantFrom(0, 0, 0.4),
  }),
  { minLength: 1, maxLength: 6 },
);

test('Rule key-orders-hide-nothing: batch cursors that share a cache show the newest version of each key, whatever is evicted or blocked', async () => {
  await fc.assert(
    fc.asyncProperty(
      userVersions,
      scans,
      fc.constantFrom(0, 3000, 1e6),
      fc.nat(),
      async (sorted, scanList, capacityBytes, seed) => {
        const rows = sortEntries(sorted.map((each) => ({ ...each, key: makeRowKey(spaceOfKey(each.key), each.key) })));
        const table = rows.length === 0 ? null : buildTable(rows, { blockSizeBytes: 64, compress: false }).bytes;
        const newest = sorted.filter(({ key }, i) => i === 0 || compareBytes(sorted[i - 1]!.key, key) !== 0);
        let cachedBytes = 0;
        const cache = new RowCache(
          () => capacityBytes,
          (bytes) => {
            cachedBytes += bytes;
            assert.ok(cachedBytes <= capacityBytes);
          },
        );
        const list = new RowBatchList();
        const check = ({ range, script, readyOdds, abandonOdds, ...limits }: (typeof scanList)[0]): Promise<void> => {
          const openTables = (): UserKeyMerge => {
            const tables = table === null ? [] : [readTable(table, 7, new FlakySource(table, coins(seed, readyOdds)))];
            const children = SPACES.map(() => new LevelCursor(tables));
            return new UserKeyMerge(children, SPACES, range.startKey, range.endKey);
          };
          const cursor = new RowBatchCursor({ cache, list, ...range, openTables, ...limits });
          const expected = newest.filter(({ key }) => isWithin(key, range));
          return checkCursor(cursor, expected, script, coins(seed + 1, abandonOdds));
        };
        // At the same time, so that each finds other batches when it repeats a call.
        await Promise.all(scanList.map(check));
        cache.close();
        assert.equal(cachedBytes, 0);
      },
    ),
    { numRuns: RUNS * 3, seed: 1 },
  );
});

for (const [rows, recordBytes, mostCopied] of [
  [5000, 10, 2100],
  [10, 100_000, 1],
] as const) {
  test(`a scan of ${rows} records of ${recordBytes} bytes copies only its first ones, in both directions`, () => {
    const space = SPACES[0]!;
    const entries = Array.from({ length: rows }, (_, i) => ({
      key: makeRowKey(space, Uint8Array.of(i >> 8, i)),
      revision: i + 1,
      record: new Uint8Array(recordBytes),
    }));
    const table = readTable(buildTable(entries, { compress: false }).bytes);
    for (const isForward of [true, false]) {
      const startKey = new Uint8Array(0);
      const tables = new UserKeyMerge([new LevelCursor([table])], [space], startKey, null);
      const cache = new RowCache(
        () => 1e7,
        () => {},
      );
      const cursor = new RowBatchCursor({ cache, list: new RowBatchList(), startKey, endKey: null, openTables: () => tables });
      const revisions: number[] = [];
      let copied = 0;
      assert.ok(isForward ? cursor.seekToFirst() : cursor.seekToLast());
      while (cursor.valid) {
        revisions.push(cursor.revision);
        // Only a batch has keys and records in the same array.
        if (cursor.key === cursor.value) copied++;
        assert.ok(isForward ? cursor.next() : cursor.previous());
      }
      const expected = entries.map(({ revision }) => revision);
      assert.deepEqual(revisions, isForward ? expected : expected.toReversed());
      assert.ok(copied > 0 && copied <= mostCopied, `${copied} rows were copied`);
    }
  });
}
