import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import test from 'node:test';
import { inflateRawSync } from 'node:zlib';
import { GzipCompressor } from '../../../src/platform/backup/compressor.ts';
import { gzipInParallel, gzipThreads } from '../../../src/platform/backup/parallel-gzip.ts';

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

test('the threads that compress leave a core of a CPU quota to the main thread, and need memory', () => {
  const threadsOf = (hasQuota: boolean, memoryBytes = 1024 * MIB): number[] =>
    [1, 2, 3, 64].map((cores) => gzipThreads({ cores, hasQuota, memoryBytes }));
  assert.deepEqual(threadsOf(false, 512 * MIB), [1, 1, 1, 1]);
  assert.deepEqual(threadsOf(false), [1, 2, 3, 3]);
  assert.deepEqual(threadsOf(true), [1, 1, 2, 3]);
});
