import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { HttpContext } from '../../../../../src/server/api/http/context.ts';
import { readPuts } from '../../../../../src/server/api/http/request/batch-body.ts';
import { JsonScanner } from '../../../../../src/encoding/codec/json-scan.ts';

test('the puts of a batch do not keep a body that is mostly white space', () => {
  const context = { scanner: new JsonScanner(), limits: { maxValueBytes: 1 << 20 }, partitionCount: 64 } as HttpContext;
  const [padded] = readPuts(context, Buffer.from(`{"a":[1]${' '.repeat(1 << 20)}}`)).operations;
  const [plain] = readPuts(context, Buffer.from('{"a":[1]}')).operations;
  assert.ok(padded?.kind === 'put' && plain?.kind === 'put');
  assert.deepEqual([{ ...padded.key }, padded.value], [{ ...plain.key }, plain.value]);
  assert.ok(padded.key.bytes.buffer.byteLength + padded.value.buffer.byteLength < 64 << 10);
});
