import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PendingChanges } from '../../../../src/plugins/runtime/triggers/delivery.ts';

const MIB = 1 << 20;

/** The lengths of the lists for transactions with these numbers of keys. */
function listsOf(transactions: readonly number[], valueBytes = 1): number[] {
  const pending = new PendingChanges(100);
  const bytes = new Uint8Array(valueBytes);
  const lengths: number[] = [];
  for (const [i, count] of transactions.entries()) {
    for (let key = 0; key < count; key++) {
      const revision = i + 1;
      pending.add({ type: 'put', keyBytes: Uint8Array.of(key), revision, entry: { bytes, contentType: '', revision } });
      while (pending.overflows) lengths.push(pending.takeWholeRevisions().length);
    }
  }
  return [...lengths, pending.takeUpTo(Infinity).length];
}

test('a transaction that fits into a list is not split', () => {
  assert.deepEqual(listsOf([60, 40, 1]), [100, 1]);
  assert.deepEqual(listsOf([60, 60, 100, 1]), [60, 60, 100, 1]);
});

test('a larger transaction takes several lists', () => {
  assert.deepEqual(listsOf([1, 250, 1]), [1, 100, 100, 51]);
});

test('large values make short lists, and one above the limit comes alone', () => {
  assert.deepEqual(listsOf([1, 1, 1, 1, 1], MIB), [3, 2]);
  assert.deepEqual(listsOf([2, 1], 5 * MIB), [1, 1, 1]);
});
