import assert from 'node:assert/strict';
import { test } from 'node:test';
import { bufferPool, POISON } from '../../../src/base/pooled-buffer.ts';
import { WriterPool } from '../../../src/server/api/writer-pool.ts';

test('a writer is poisoned when it is given back, even if its buffer is too large to keep', async (t) => {
  const { poisonsBuffers } = bufferPool;
  bufferPool.poisonsBuffers = true;
  t.after(() => void (bufferPool.poisonsBuffers = poisonsBuffers));
  for (const length of [100, 1 << 20]) {
    const view = await new WriterPool().use((writer) => {
      writer.ascii('a'.repeat(length));
      return writer.view();
    });
    assert.ok(Buffer.alloc(length, POISON).equals(view), `${length} bytes`);
  }
});
