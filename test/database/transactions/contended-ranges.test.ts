import assert from 'node:assert/strict';
import { test } from 'node:test';
import { prefixRange } from '../../../src/base/key-ranges.ts';
import type { Txn } from '../../../src/database/commands/command.ts';
import { rangeCompareOf } from '../../../src/database/commands/range-compare.ts';
import { contendedRanges } from '../../../src/database/transactions/contended-ranges.ts';
import { PARTITIONS, txnOf, type Wish } from './txn-world.ts';

const SINCE = 10;

function afterReading(prefix: string, wish: Wish): Txn {
  const txn = txnOf(wish);
  return { ...txn, compares: [rangeCompareOf(prefixRange(prefix), SINCE, PARTITIONS), ...txn.compares] };
}

test('only a write into a compared range makes a rival', () => {
  const wishes: Wish[] = [
    { get: ['k1'] },
    { if: { k1: 0 } },
    { put: { other: 1 } },
    { put: { k1: 1 } },
    { delete: ['k1'] },
  ];
  assert.deepEqual(
    wishes.map((wish) => contendedRanges(afterReading('k', wish)).length),
    [0, 0, 0, 1, 1],
  );
});
