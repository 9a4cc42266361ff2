import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KvsWriter } from '../../../src/encoding/codec/etcd-kvs-writer.ts';
import { decodeEtcd, encodeEtcd } from '../../../src/encoding/codec/etcd-protocol.ts';

const kvs = [0n, 1n, 127n, 128n, 2n ** 63n, 2n ** 64n - 1n].flatMap((lease) =>
  [0, 1, 127, 128, 20_000, 300_000, 5, 40_000].map((size, version) => ({
    key: Buffer.from(`key ${size}`),
    createRevision: size,
    modRevision: Number.MAX_SAFE_INTEGER,
    version,
    value: Buffer.alloc(size, version),
    lease,
  })),
);

test('the chunks have whole fields and the bytes of the generated encoder, also after refused allocations', () => {
  let allocations = 0;
  const writer = new KvsWriter(() => ++allocations % 2 === 0);
  for (const each of kvs) assert.ok(writer.write(each, true) || writer.write(each, true));
  const chunks = writer.finish();
  assert.ok(Buffer.concat(chunks).equals(encodeEtcd('RangeResponse', { kvs })));
  assert.equal(chunks.flatMap((chunk) => decodeEtcd('RangeResponse', chunk).kvs).length, kvs.length);
  assert.ok(writer.allocatedBytes < 1.2 * writer.encodedBytes);
});

test('a large list lies mostly in allocations that malloc returns to the system, and has small chunks', () => {
  const writer = new KvsWriter(() => true);
  const each = { ...kvs[0]!, value: Buffer.alloc(100_000) };
  for (let i = 0; i < 500; i++) writer.write(each, true);
  const chunks = writer.finish();
  const scattered = chunks.filter(({ buffer }) => buffer.byteLength < 512 << 10);
  assert.ok(Buffer.concat(scattered).length < writer.encodedBytes / 5);
  assert.ok(chunks.every(({ length }) => length < 400_000));
  assert.ok(writer.allocatedBytes < 1.2 * writer.encodedBytes);
});
