import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import {
  LZ4_BACK_MARGIN_BYTES,
  lz4Compress,
  lz4Decompress,
  lz4DecompressAll,
  lz4DecompressWithMargins,
} from '../../../src/encoding/codec/lz4.ts';
import { Lz4Decoder } from '../../../src/encoding/codec/lz4-decoder.ts';

const MAX_BYTES = 8192;
const decoder = new Lz4Decoder(MAX_BYTES);

/** Repeated patterns give literals and matches of all lengths, also matches that overlap their output. */
const pattern = fc.oneof(
  fc.uint8Array({ minLength: 1, maxLength: 9 }),
  fc.uint8Array({ minLength: 1, maxLength: 600, size: 'max' }),
);
const texts = fc
  .array(fc.tuple(pattern, fc.integer({ min: 1, max: 700 })), { minLength: 1, maxLength: 8 })
  .map((runs) => new Uint8Array(Buffer.concat(runs.map(([bytes, length]) => Buffer.alloc(length, bytes)))));

test('the decoder restores what the native library has compressed', async () => {
  const restores = (text: Uint8Array): void => assert.deepEqual(decoder.decompress(lz4Compress(text)), text);
  await fc.assert(fc.property(texts, restores), { numRuns: 300 });
  restores(new Uint8Array(MAX_BYTES).fill(7));
  assert.equal(decoder.decompress(lz4Compress(new Uint8Array(MAX_BYTES + 1))), null);
});

test('the decoder rejects damaged input, or agrees with the native library', async () => {
  await fc.assert(
    fc.property(texts, fc.nat(), fc.nat(255), (text, position, byte) => {
      const input = lz4Compress(text);
      assert.equal(decoder.decompress(input.subarray(0, position % input.length)), null);
      input[position % input.length] = byte;
      const output = decoder.decompress(input);
      if (output !== null) assert.deepEqual(output, lz4Decompress(input, MAX_BYTES, 'test'));
    }),
    { numRuns: 300 },
  );
});

test('the native library decompresses between margins of any size, and the input is unchanged afterwards', async () => {
  const margins = fc.oneof(fc.nat(5000), fc.constantFrom(19, 20, 21, 274, 275, 276));
  await fc.assert(
    fc.property(texts, margins, (text, frontBytes) => {
      const bytes = Buffer.concat([Buffer.alloc(32, 7), lz4Compress(text), Buffer.alloc(8, 7)]);
      const before = Buffer.from(bytes);
      const output = lz4DecompressWithMargins(bytes, 32, bytes.length - 8, frontBytes);
      assert.deepEqual(output?.subarray(frontBytes, -LZ4_BACK_MARGIN_BYTES), text);
      assert.equal(lz4DecompressWithMargins(bytes, 32, bytes.length - 9, frontBytes), null);
      assert.equal(lz4DecompressWithMargins(bytes.subarray(30), 2, bytes.length - 38, frontBytes), null);
      assert.deepEqual(bytes, before);
    }),
    { numRuns: 300 },
  );
});

test('several inputs expand together to what they expand to alone, unless one of them is malformed', async () => {
  const hexOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');
  await fc.assert(
    fc.property(fc.array(texts, { minLength: 1 }), (all) => {
      const inputs = all.map((text) => lz4Compress(text));
      assert.deepEqual(lz4DecompressAll(inputs)?.map(hexOf), all.map(hexOf));
      inputs[0]![0]! ^= 1;
      assert.equal(lz4DecompressAll(inputs), null);
    }),
    { seed: 1 },
  );
});
