import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../sim/prng.ts';
import { decodeText } from '../../src/base/decode-text.ts';

test('any range of any bytes decodes as with Buffer', () => {
  const prng = new Prng(1);
  for (let round = 0; round < 5000; round++) {
    const limit = prng.pick([128, 132, 256]);
    const bytes = Uint8Array.from({ length: 103 }, () => prng.below(limit)).subarray(3);
    const start = prng.below(20);
    const end = start + prng.below(prng.pick([15, 80]));
    for (const encoding of ['utf8', 'latin1'] as const) {
      assert.equal(decodeText(bytes, encoding, start, end), Buffer.from(bytes).toString(encoding, start, end));
    }
  }
});
