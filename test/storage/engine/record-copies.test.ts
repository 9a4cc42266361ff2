import assert from 'node:assert/strict';
import test from 'node:test';
import { RecordCopies } from '../../../src/storage/engine/record-copies.ts';

test('many reads of a large record in one turn share a copy, but never that of other bytes', () => {
  const copies = new RecordCopies({ defer: () => undefined });
  const record = new Uint8Array(1 << 20);
  const read = (): Uint8Array => copies.copy(7, record, 0, record.length);
  const earlier = Array.from({ length: 100 }, read);
  assert.equal(new Set(earlier).size, 3);
  record[5] = 1;
  assert.equal(read()[5], 1);
  assert.ok(earlier.every((copy) => copy[5] === 0));
});
