import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KeyBuffer } from '../../../src/storage/lsm/key-buffer.ts';

test('a key buffer keeps a copy of short and long keys in turn', () => {
  const buffer = new KeyBuffer();
  for (const keyLength of [1, 64, 65, 1024, 3]) {
    const key = Uint8Array.from({ length: keyLength + 10 }, (_, i) => i + keyLength);
    const expected = key.slice(5, 5 + keyLength);
    buffer.keep({ key, keyStart: 5, keyLength });
    key.fill(0);
    assert.deepEqual(buffer.view(), expected);
  }
});
