import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { bufferPool, PooledBuffer } from '../../src/base/pooled-buffer.ts';

function withPool(t: TestContext, settings: Partial<typeof bufferPool>): void {
  const { maxSpareBytes, poisonsBuffers } = bufferPool;
  Object.assign(bufferPool, settings);
  t.after(() => void Object.assign(bufferPool, { maxSpareBytes, poisonsBuffers }));
}

function filled(length: number, byte = 1): PooledBuffer {
  const buffer = new PooledBuffer();
  buffer.append(new Uint8Array(length).fill(byte));
  return buffer;
}

test('a buffer keeps its bytes while it grows, also beyond the largest pooled size', (t) => {
  withPool(t, { poisonsBuffers: true });
  const pieces = [1, 600, 5000, 70_000, 3 << 20, 9].map((length, i) => Buffer.alloc(length, i + 1));
  const buffer = new PooledBuffer();
  for (const piece of pieces) buffer.append(piece);
  assert.ok(Buffer.concat(pieces).equals(buffer.view()));
});

test('released memory is poisoned and serves the next buffer, but only once', (t) => {
  withPool(t, { poisonsBuffers: true });
  const first = filled(20_000);
  const [memory, view] = [first.bytes, first.view()];
  first.release();
  first.release();
  assert.ok(!view.includes(1));
  assert.equal(filled(19_000).bytes, memory);
  assert.notEqual(filled(19_000).bytes, memory);
});

test('detached bytes belong to their new owner alone', (t) => {
  withPool(t, { poisonsBuffers: true });
  const buffer = filled(3000, 7);
  const moved = buffer.detach();
  buffer.append(new Uint8Array(3000));
  buffer.release();
  assert.deepEqual(moved.view(), new Uint8Array(3000).fill(7));
});

test('the pool keeps its limit, and gives up the sizes that are no longer used', (t) => {
  withPool(t, { maxSpareBytes: 1 << 20 });
  for (const buffer of Array.from({ length: 10 }, () => filled(200_000))) buffer.release();
  assert.equal(bufferPool.spareBytes, 1 << 20);
  const small = filled(100);
  const memory = small.bytes;
  small.release();
  assert.ok(bufferPool.spareBytes <= 1 << 20);
  assert.equal(filled(100).bytes, memory);
});

test('a short content does not keep the large buffer of the content before it', () => {
  const buffer = filled(500_000);
  buffer.release();
  buffer.append(Uint8Array.of(1, 2, 3));
  const moved = buffer.detach();
  assert.deepEqual([moved.view(), moved.bytes.length], [Uint8Array.of(1, 2, 3), 512]);
});
