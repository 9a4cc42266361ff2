import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import { createGzip, gunzipSync, type Gzip } from 'node:zlib';
import { GzipCompressor } from '../../../src/platform/backup/compressor.ts';

const compressor = new GzipCompressor();

test('compressed bytes are gzip and come back as they were', async () => {
  for (const bytes of [Buffer.alloc(0), Buffer.from('{"key":"a"}\n'.repeat(1000)), randomBytes(1_000_000)]) {
    const packed = await compressor.gzip(bytes);
    assert.ok(gunzipSync(packed).equals(bytes));
    assert.deepEqual(Buffer.from(await compressor.gunzip(packed)), bytes);
  }
  assert.ok((await compressor.gzip(Buffer.alloc(1_000_000))).length < 10_000);
});

test('bytes that are damaged, cut off or no gzip at all are corruption', async () => {
  const packed = Buffer.from(await compressor.gzip(randomBytes(10_000)));
  const damaged = Buffer.from(packed);
  damaged[5000]! ^= 1;
  const wrong = [Buffer.alloc(0), packed.subarray(0, 5), packed.subarray(0, -1), damaged, Buffer.from('{"key":1}')];
  for (const bytes of wrong) await assert.rejects(compressor.gunzip(bytes), { code: 'corruption' });
});

test('a large file is compressed in one chunk, because each chunk waits for the event loop', async (t) => {
  const push = t.mock.method(Object.getPrototypeOf(createGzip().destroy()) as Gzip, 'push');
  await compressor.gzip(randomBytes(2 << 20));
  // The end of the stream may add a second chunk.
  assert.ok(push.mock.calls.filter((call) => call.arguments[0] !== null).length <= 2);
});
