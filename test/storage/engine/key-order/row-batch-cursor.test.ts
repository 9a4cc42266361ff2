import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { compareBytes } from '../../../../src/base/bytes.ts';
import type { KeyRange } from '../../../../src/base/key-ranges.ts';
import { RowBatch, RowBatchBuilder } from '../../../../src/storage/engine/key-order/row-batch.ts';
import { RowCache } from '../../../../src/storage/engine/key-order/row-cache.ts';
import { RowBatchList } from '../../../../src/storage/engine/key-order/row-batch-list.ts';
import { RowBatchCursor, type ReadRowBatch } from '../../../../src/storage/engine/key-order/row-batch-cursor.ts';
import type { Cursor } from '../../../../src/storage/lsm/cursor.ts';
import { LevelCursor } from '../../../../src/storage/lsm/cursors/level-cursor.ts';
import { UserKeyMerge } from '../../../../src/storage/lsm/cursors/user-key-merge.ts';
import { VisibleCursor } from '../../../../src/storage/lsm/cursors/visible-cursor.ts';
import { LATEST, makeRowKey } from '../../../../src/storage/lsm/row-key.ts';
import { checkCursor } from '../../lsm/cursor-check.ts';
import { bounds, isWithin, spaceOfKey, SPACES, userKeys, userVersions } from '../../lsm/user-key-fixtures.ts';
import { buildTable, calls, coins, FlakySource, readTable, RUNS, sortEntries } from '../../lsm/table-fixtures.ts';

const scans = fc.array(
  fc.record({
    range: bounds,
    script: calls(userKeys),
    maxBatchRows: fc.constantFrom(1, 2, 5, 64),
    maxCachedBatches: fc.constantFrom(0, 1, 32, 32),
    isBlockCacheFull: fc.boolean(),
    /** The batches that a thread reads before it declines. Null for a scan without a thread. */
    threadBatches: fc.constantFrom(null, null, null, 0, 1, 3, 100),
    readyOdds: fc.constantFrom(0, 0.5, 1),
    abandonOdds: fc.constantFrom(0, 0, 0.4),
  }),
  { minLength: 1, maxLength: 6 },
);

function fakeThread(open: (range: KeyRange, readyOdds: number) => Cursor, batches: number, rows: number): ReadRowBatch {
  let left = batches;
  return (wanted) => {
    if (left-- === 0) return Promise.resolve(null);
    const cursor = open(wanted, 1);
    assert.ok(wanted.isForward ? cursor.seekToFirst() : cursor.seekToLast());
    const step = (): boolean => (wanted.isForward ? cursor.next() : cursor.previous());
    const packed = new RowBatchBuilder(64, 1024).copy(cursor, step, { ...wanted, rows, at: LATEST, fullBytes: 1024 });
    return Promise.resolve(new RowBatch(wanted, packed));
  };
}

test('Rule key-orders-hide-nothing: batch cursors that share a cache show the newest version of each key, whatever is evicted or blocked', async () => {
  await fc.assert(
    fc.property(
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
        const open = ({ startKey, endKey }: KeyRange, readyOdds: number): UserKeyMerge => {
          const tables = table === null ? [] : [readTable(table, 7, new FlakySource(table, coins(seed, readyOdds)))];
          const children = SPACES.map(() => new LevelCursor(tables));
          return new UserKeyMerge(children, SPACES, startKey, endKey);
        };
        const openNewest = (range: KeyRange, readyOdds: number): Cursor =>
          new VisibleCursor(open(range, readyOdds), { atRevision: LATEST, showsAbsentAbove: 0 });
        const check = ({ range, script, readyOdds, abandonOdds, threadBatches, ...limits }: (typeof scanList)[0]) => {
          const cursor = new RowBatchCursor({
            ...limits,
            range: { ...range, spaces: SPACES, at: LATEST },
            cache,
            list,
            openTables: () => openNewest(range, readyOdds),
            readOnThread: threadBatches === null ? null : fakeThread(openNewest, threadBatches, limits.maxBatchRows),
          });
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
  [5000, 10, 4100],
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
      const cursor = new RowBatchCursor({
        range: { spaces: [space], startKey, endKey: null, at: LATEST },
        cache,
        list: new RowBatchList(),
        openTables: () => new VisibleCursor(tables, { atRevision: LATEST, showsAbsentAbove: 0 }),
        readOnThread: null,
        isBlockCacheFull: false,
      });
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

test('a scan joins the empty batches that it passes, and still finds the row behind them', () => {
  const space = SPACES[0]!;
  const rows = [0, 200].map((byte) => ({
    key: makeRowKey(space, Uint8Array.of(byte)),
    revision: 1,
    record: new Uint8Array(4),
  }));
  const table = readTable(buildTable(rows, { compress: false }).bytes);
  for (const isForward of [true, false]) {
    let cachedBytes = 0;
    const [cache, list] = [
      new RowCache(
        () => 1e6,
        (bytes) => (cachedBytes += bytes),
      ),
      new RowBatchList(),
    ];
    const firstByteIn = (from: number, to: number): number | null => {
      const [startKey, endKey] = [Uint8Array.of(from), Uint8Array.of(to)];
      const range = { startKey, endKey, spaces: [space], at: LATEST };
      const openTables = () => new UserKeyMerge([new LevelCursor([table])], [space], startKey, endKey);
      const cursor = new RowBatchCursor({
        range,
        cache,
        list,
        openTables,
        readOnThread: null,
        isBlockCacheFull: false,
      });
      assert.ok(isForward ? cursor.seekToFirst() : cursor.seekToLast());
      return cursor.valid ? cursor.key[cursor.keyStart]! : null;
    };
    for (let from = 1; from < 199; from += 2) assert.equal(firstByteIn(from, from + 2), null);
    const before = cachedBytes;
    for (let i = 0; i < 2; i++)
      assert.equal(isForward ? firstByteIn(1, 255) : firstByteIn(0, 199), isForward ? 200 : 0);
    assert.ok(cachedBytes < before / 20, `${cachedBytes} of ${before} bytes`);
  }
});
