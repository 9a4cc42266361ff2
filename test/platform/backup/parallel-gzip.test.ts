import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import test from 'node:test';
import { inflateRawSync } from 'node:zlib';
import { GzipCompressor } from '../../../src/platform/backup/compressor.js';
import { gzipInParallel } from '../../../src/platform/backup/parallel-gzip.js';

const MIB = 1 << 20;

test('pieces that were compressed in parallel are one gzip member, also for bytes that do not shrink', async () => {
  for (const bytes of [randomBytes(1), randomBytes(4 * MIB), Buffer.alloc(6 * MIB + 1, '{"key":"a","value":1}\n')]) {
    const packed = await gzipInParallel(bytes);
    assert.ok(inflateRawSync(packed.subarray(10, -8)).equals(bytes), 'one deflate stream has all bytes');
    assert.ok(bytes.equals(await new GzipCompressor().gunzip(packed)));
    assert.equal(spawnSync('gzip', ['--test'], { input: packed }).status, 0);
  }
});

test('a large file that shrinks keeps no large buffer', async () => {
  const compressor = new GzipCompressor();
  const bytes = Buffer.alloc(17 * MIB, 'text\n');
  const packed = await compressor.gzip(bytes);
  assert.ok(packed.buffer.byteLength < MIB);
  assert.ok(bytes.equals(await compressor.gunzip(packed)));
});
