import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Span } from '../../../../src/storage/engine/key-order/span.js';
import { SpanCache, SpanList } from '../../../../src/storage/engine/key-order/span-cache.js';

const keyOf = (n: number): Uint8Array => Uint8Array.of(n >> 16, n >> 8, n);

test('a large cache keeps 65,536 small spans, and then drops the oldest', () => {
  const cache = new SpanCache(256 << 20, () => {});
  const list = new SpanList();
  const add = (n: number): void => cache.add(list, new Span(keyOf(n), keyOf(n + 1), 0, 0));
  for (let n = 0; n < 65_536; n++) add(n);
  assert.notEqual(list.from(keyOf(0)), undefined);
  add(65_536);
  assert.equal(list.from(keyOf(0)), undefined);
  assert.notEqual(list.from(keyOf(65_536)), undefined);
});
