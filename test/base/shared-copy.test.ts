import assert from 'node:assert/strict';
import { test } from 'node:test';
import { copyShared } from '../../src/base/shared-copy.ts';

test('a copy to and from shared memory changes its bytes and no others, at any alignment', () => {
  const plain = (): Uint8Array => new Uint8Array(3000).subarray(1);
  const shared = (): Uint8Array => new Uint8Array(new SharedArrayBuffer(3000), 2);
  for (const [from, to] of [
    [plain, shared],
    [shared, plain],
  ] as const) {
    for (const length of [0, 1, 383, 384, 2001]) {
      const source = from().subarray(5, 5 + length);
      for (let i = 0; i < length; i++) source[i] = 1 + (i % 251);
      const [target, expected] = [to(), to()];
      expected.set(source, 3);
      copyShared(target, 3, source);
      assert.deepEqual(target, expected);
    }
  }
});

test('memory that is not shared is copied without `fill`, which is slow in Deno', (t) => {
  const source = Uint8Array.from({ length: 2000 }, (_, i) => i);
  const target = new Uint8Array(2003);
  const fill = t.mock.method(Buffer.prototype as Buffer, 'fill');
  copyShared(target, 3, source);
  assert.deepEqual([fill.mock.callCount(), target.subarray(3)], [0, source]);
});
