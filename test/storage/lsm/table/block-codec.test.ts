import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { writeUint32 } from '../../../../src/base/bytes.ts';
import { CorruptionError } from '../../../../src/base/errors.ts';
import { BlockEncoder, decodeBlock, locationChecksum } from '../../../../src/storage/lsm/table/block-codec.ts';
import { COMPRESSION_LZ4, COMPRESSION_NONE } from '../../../../src/storage/lsm/table/format.ts';
import { RUNS } from '../table-fixtures.ts';

const encoder = new BlockEncoder(1, null);
const table = { fileNumber: 1, cipher: null };

function compressionOf(stored: Uint8Array): number {
  return stored[stored.length - 5]!;
}

function seal(stored: Uint8Array, fileNumber: number, offset: number): Uint8Array {
  const end = stored.length - 4;
  writeUint32(stored, end, locationChecksum(fileNumber, offset, stored.subarray(0, end)));
  return stored;
}

test('what was encoded comes back, for any place beyond 4 GiB too', async () => {
  await fc.assert(
    fc.property(
      fc.uint8Array({ minLength: 1, maxLength: 300 }),
      fc.nat(400),
      fc.boolean(),
      fc.maxSafeNat(),
      fc.maxSafeNat(),
      (noise, repeats, compress, fileNumber, offset) => {
        const raw = new Uint8Array(noise.length + repeats).fill(7);
        raw.set(noise);
        const stored = new BlockEncoder(fileNumber, null).encode(
          offset,
          raw,
          compress ? COMPRESSION_LZ4 : COMPRESSION_NONE,
        );
        assert.deepEqual(Buffer.from(decodeBlock({ fileNumber, cipher: null }, offset, stored)), Buffer.from(raw));
      },
    ),
    { numRuns: RUNS * 5 },
  );
});

test('a block that LZ4 shrinks by less than an eighth is stored as it is', () => {
  const noise = new Uint8Array(2000);
  for (let i = 0, state = 1; i < noise.length; i++) {
    state = (Math.imul(state, 1664525) + 1013904223) | 0;
    noise[i] = state >>> 24;
  }
  assert.equal(compressionOf(encoder.encode(0, noise, COMPRESSION_LZ4)), COMPRESSION_NONE);
  assert.equal(compressionOf(encoder.encode(0, new Uint8Array(2000), COMPRESSION_LZ4)), COMPRESSION_LZ4);
  assert.equal(compressionOf(encoder.encode(0, new Uint8Array(2000), COMPRESSION_NONE)), COMPRESSION_NONE);
});

test('Rule checksum-before-decompressing: a block with a wrong checksum is refused before it is decompressed', () => {
  const stored = encoder.encode(0, new Uint8Array(2000), COMPRESSION_LZ4);
  // A declared size that the decompressor would refuse with another message.
  writeUint32(stored, 0, 0xffff_ffff);
  assert.throws(
    () => decodeBlock(table, 0, stored),
    (error) => error instanceof CorruptionError && /CRC32C/.test(error.message),
  );
});

test('Rule checksum-before-decompressing: a declared size above the cap, or not what comes out, is refused', () => {
  for (const declared of [0, 1, 1999, 2001, 2500, 0x7fff_ffff, 0xffff_ffff]) {
    const stored = encoder.encode(0, new Uint8Array(2000), COMPRESSION_LZ4);
    writeUint32(stored, 0, declared);
    seal(stored, 1, 0);
    assert.throws(() => decodeBlock(table, 0, stored), CorruptionError, `declared ${declared}`);
  }
});

test('an unknown compression is refused', () => {
  const stored = encoder.encode(0, new Uint8Array(50), COMPRESSION_NONE);
  stored[50] = 9;
  assert.throws(() => decodeBlock(table, 0, seal(stored, 1, 0)), /known compression/);
});

test('Rule checksum-before-decompressing: random bytes under a good checksum never pass as a compressed block of another size', async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ minLength: 5, maxLength: 80 }), fc.nat(2000), (payload, declared) => {
      const stored = new Uint8Array(payload.length + 9);
      writeUint32(stored, 0, declared);
      stored.set(payload, 4);
      stored[payload.length + 4] = COMPRESSION_LZ4;
      seal(stored, 3, 4);
      try {
        assert.equal(decodeBlock({ fileNumber: 3, cipher: null }, 4, stored).length, declared);
      } catch (error) {
        assert.ok(error instanceof CorruptionError);
      }
    }),
    { numRuns: RUNS * 10 },
  );
});
