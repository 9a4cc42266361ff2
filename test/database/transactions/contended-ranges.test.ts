import assert from 'node:assert/strict';
import { test } from 'node:test';
import { keyIn } from '../../../sim/cluster/zones/key-in.js';
import { prefixRange } from '../../../src/base/key-ranges.js';
import type { Txn } from '../../../src/database/commands/command.js';
import { rangeCompareOf } from '../../../src/database/commands/range-compare.js';
import { BusyKeys } from '../../../src/database/transactions/busy-keys.js';
import { contendedRanges, countedOf, KnownChanges } from '../../../src/database/transactions/contended-ranges.js';
import { PARTITIONS, txnOf, type Wish } from './txn-world.js';

const SINCE = 10;

function afterReading(prefix: string, wish: Wish): Txn {
  const txn = txnOf(wish);
  return { ...txn, compares: [rangeCompareOf(prefixRange(prefix), SINCE, PARTITIONS), ...txn.compares] };
}

/** The partition that the last of 200 transactions prefers. They begin within a second, and each ends at once. */
function busiestAfter(txnOfNumber: (number: number) => Txn): number | null {
  const busyKeys = new BusyKeys();
  let busiest = null;
  for (let number = 0; number < 200; number++) {
    const txn = txnOfNumber(number);
    const counted = countedOf(txn, contendedRanges(txn));
    busiest = busyKeys.began(counted, 5 * number);
    busyKeys.ended(counted);
  }
  return busiest;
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

test('a hot key outside of the range gives a rival its primary partition', () => {
  const total = keyIn(5, PARTITIONS, 'total');
  for (const carts of [1, 20]) {
    const checkOut = (i: number): Txn =>
      afterReading(`cart:${i % carts}:`, { put: { [`cart:${i % carts}:${i}`]: 1, [total]: 1 } });
    assert.equal(busiestAfter(checkOut), 5);
  }
});

test('neither the head of a queue nor the counter of one worker separates a rival from the others', () => {
  assert.equal(
    busiestAfter(() => afterReading('job:', { delete: ['job:1'] })),
    null,
  );
  assert.equal(
    busiestAfter((i) => afterReading('job:', { put: { [`job:${i}`]: 1, [`done:${i % 4}`]: 1 } })),
    null,
  );
});

test('Rule compared-ranges-stay: a change is known only in the partition whose later revisions are above it', () => {
  const txn = afterReading('k', { put: { k1: 1 } });
  const known = new KnownChanges();
  known.note(3, txn, contendedRanges(txn), {
    revision: SINCE + 1,
    succeeded: true,
    results: [{ revision: SINCE + 1 }],
  });
  assert.deepEqual([known.failedCompare(3, txn), known.failedCompare(4, txn)], [0, -1]);
});
