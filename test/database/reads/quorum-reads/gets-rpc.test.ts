import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DECLINED, GETS } from '../../../../src/database/reads/quorum-reads/gets-rpc.ts';
import type { Codec } from '../../../../src/replication/peers/rpc.ts';

function checkCodec<T>(codec: Codec<T>, value: T): void {
  const bytes = codec.encode(value);
  assert.deepEqual(codec.decode(bytes), value);
  for (let length = 0; length < bytes.length; length++) {
    assert.throws(() => codec.decode(bytes.subarray(0, length)), { code: 'protocol_error' });
  }
}

test('a request for gets is decoded as it was sent, and is rejected if it is truncated', () => {
  const gets = [
    { bytes: Uint8Array.of(0, 255), user: '' },
    { bytes: new Uint8Array(200).fill(7), user: '山田😀\nreader' },
  ];
  checkCodec(GETS.request, { partitions: [0, 300], gets });
});

test('the results of gets are decoded as they were sent, and are rejected if they are truncated', () => {
  const versions = [
    null,
    { value: new Uint8Array(0), revision: 2 ** 53 - 1, expiresAtMs: 2 ** 41, contentType: 'image/png' },
    { value: new Uint8Array(130).fill(49), revision: 1, expiresAtMs: 0, contentType: '' },
  ];
  const results = [DECLINED, ...versions.map((version) => ({ term: 9, voters: [1, 2, 2 ** 33], version }))];
  checkCodec(GETS.response, { terms: [{ term: 200, member: 65_537 }], results });
});
