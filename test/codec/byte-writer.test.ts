import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ByteWriter } from '../../src/codec/items/byte-writer.js';

test('base64 in pieces is the same as in one, for every length around the end of a piece', () => {
  const bytes = Buffer.from(Array.from({ length: 100_000 }, (_, i) => (i * 7919) % 251)).subarray(3);
  for (const length of [0, 1, 2, 3, 49_151, 49_152, 49_153, 99_000]) {
    const writer = new ByteWriter(64);
    writer.ascii('"');
    writer.base64(bytes, 5, length);
    assert.equal(Buffer.from(writer.view()).toString(), `"${bytes.toString('base64', 5, 5 + length)}`);
  }
});
