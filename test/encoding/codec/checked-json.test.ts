import assert from 'node:assert/strict';
import { test } from 'node:test';
import { correctCheckedJson, encodeCheckedJson } from '../../../src/encoding/codec/checked-json.ts';

const VALUE = { nodeId: 'nö', partitions: 64, logId: '0123456789abcdef' };

test('any one changed byte of a checked file is corrected', () => {
  const bytes = encodeCheckedJson(VALUE);
  for (const [at, byte] of bytes.entries()) {
    for (const bits of [1, 2, 0x20, 0x80, 0xff]) {
      assert.deepEqual(correctCheckedJson(Uint8Array.from(bytes).with(at, byte ^ bits)), VALUE, `${bits} at ${at}`);
    }
  }
});

test('two changed bytes and a truncated file are not corrected', () => {
  const bytes = Uint8Array.from(encodeCheckedJson(VALUE));
  for (let at = 0; at < bytes.length - 1; at++) {
    assert.equal(correctCheckedJson(bytes.with(at, 0x78).with(at + 1, 0x78)), null, `at ${at}`);
    assert.equal(correctCheckedJson(bytes.subarray(0, at)), null, `${at} bytes`);
  }
});
