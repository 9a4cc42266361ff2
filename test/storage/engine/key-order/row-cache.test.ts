import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RowBatch } from '../../../../src/storage/engine/key-order/row-batch.ts';
import { RowCache } from '../../../../src/storage/engine/key-order/row-cache.ts';
import { RowBatchList } from '../../../../src/storage/engine/key-order/row-batch-list.ts';

const keyOf = (n: number): Uint8Array => Uint8Array.of(n >> 16, n >> 8, n);

function emptyBatch(low: number, high: number): RowBatch {
  const bounds = { startKey: keyOf(low), endKey: keyOf(high), isForward: true };
  return new RowBatch(bounds, { buffer: new ArrayBuffer(4), count: 0, isLast: true });
}

test('a large cache keeps 65,536 small batches, and then drops the oldest', () => {
  const cache = new RowCache(
    () => 256 << 20,
    () => {},
  );
  const list = new RowBatchList();
  const add = (n: number): void => cache.add(list, emptyBatch(n, n + 1));
  for (let n = 0; n < 65_536; n++) add(n);
  assert.notEqual(list.from(keyOf(0)), undefined);
  add(65_536);
  assert.equal(list.from(keyOf(0)), undefined);
  assert.notEqual(list.from(keyOf(65_536)), undefined);
});

test('a list of many batches finds each of them, and replaces those that a new batch contains', () => {
  const list = new RowBatchList();
  const batches = Array.from({ length: 1000 }, (_, n) => emptyBatch(2 * n, 2 * n + 1));
  for (let i = 0; i < 1000; i++) assert.deepEqual(list.add(batches[(i * 377) % 1000]!), []);
  const wide = emptyBatch(400, 1400);
  assert.deepEqual(list.add(wide), batches.slice(200, 700));
  for (const [n, batch] of batches.entries()) {
    const cover = n >= 200 && n < 700 ? wide : undefined;
    assert.equal(list.from(batch.low), cover ?? batch);
    assert.equal(list.before(batch.high), cover ?? batch);
    assert.equal(list.from(batch.high!), cover);
  }
});
