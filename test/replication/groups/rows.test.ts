import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { CorruptionError } from '../../../src/base/errors.ts';
import { PayloadSlabs } from '../../../src/base/payload-slabs.ts';
import { MANY_KEYS, RowReader, RowWriter } from '../../../src/replication/groups/rows.ts';

const bytes = (maxLength: number): fc.Arbitrary<Uint8Array> => fc.uint8Array({ minLength: 1, maxLength });
const row = fc.record(
  {
    namespace: fc.integer({ min: 0, max: 255 }),
    key: bytes(30),
    value: fc.option(bytes(60)),
    /** 0: the revision of the entry. */
    revision: fc.constantFrom(0, 5, 2 ** 52),
  },
  { noNullPrototype: true },
);
type Row = typeof row extends fc.Arbitrary<infer T> ? T : never;

function written(slabs: PayloadSlabs, rows: readonly Row[]): Uint8Array {
  const writer = new RowWriter().open(slabs);
  rows.forEach(({ namespace, key, value, revision }, i) => {
    const rowKey = { bytes: key, hash: i + 1 };
    if (value === null) writer.delete(namespace, rowKey, revision);
    else writer.put(namespace, rowKey, value, 0, '', revision);
  });
  assert.equal(writer.keyHash, rows.length === 1 ? 1 : MANY_KEYS);
  const { payload } = writer;
  slabs.take(payload.length);
  return payload;
}

function read(payload: Uint8Array): Row[] {
  const reader = new RowReader().open(payload, 0, payload.length, 77);
  const rows: Row[] = [];
  while (reader.next()) {
    const { namespace, keyStart, keyLength, recordStart, recordLength, revision } = reader;
    const record = payload.slice(recordStart, recordStart + recordLength);
    rows.push({
      namespace,
      key: payload.slice(keyStart, keyStart + keyLength),
      value: record[0] === 0 ? record.slice(1) : null,
      revision: revision === 77 ? 0 : revision,
    });
  }
  return rows;
}

test('rows are read back as they were written, and entries that follow share no bytes', async () => {
  await fc.assert(
    fc.property(fc.array(fc.array(row, { minLength: 1, maxLength: 12 }), { maxLength: 20 }), (entries) => {
      const slabs = new PayloadSlabs(256);
      const payloads = entries.map((rows) => written(slabs, rows));
      assert.deepEqual(payloads.map(read), entries);
    }),
  );
});

test('a payload that is cut off is a CorruptionError, or ends between two rows', () => {
  const rows: Row[] = [
    { namespace: 0, key: Uint8Array.of(1), value: Uint8Array.of(2, 3), revision: 0 },
    { namespace: 1, key: Uint8Array.of(4, 5), value: null, revision: 9 },
  ];
  const payload = written(new PayloadSlabs(0), rows);
  const whole = new Set([0, written(new PayloadSlabs(0), rows.slice(0, 1)).length, payload.length]);
  for (let length = 0; length <= payload.length; length++) {
    if (whole.has(length)) read(payload.slice(0, length));
    else assert.throws(() => read(payload.slice(0, length)), CorruptionError, `${length} bytes`);
  }
});

test('an entry that grows row by row is copied only a few times, and keeps little spare room', (t) => {
  const slabs = new PayloadSlabs(4096);
  const reserve = t.mock.method(slabs, 'reserve');
  const writer = new RowWriter().open(slabs);
  const key = new Uint8Array(1000);
  while (writer.length < 4 << 20) writer.deleteDerived(1, key, 0, key.length, 0);
  const allocatedBytes = reserve.mock.calls.reduce((sum, call) => sum + call.arguments[0], 0);
  assert.ok(allocatedBytes < 7 * writer.length, `${allocatedBytes} bytes were allocated`);
  assert.ok(slabs.bytes.length <= 1.25 * writer.length);
});

test('a small row behind a large value does not move the value, also if room was reserved for the value alone', () => {
  const [key, value] = [{ bytes: Buffer.from('key'), hash: 1 }, new Uint8Array(200_000)];
  for (const reservedBytes of [0, value.length + 20]) {
    const writer = new RowWriter().open(new PayloadSlabs(1 << 16));
    writer.reserve(reservedBytes);
    writer.put(0, key, value, 0, '');
    const { buffer } = writer.payload;
    writer.put(1, key, new Uint8Array(150), 5, '');
    assert.ok(writer.payload.buffer === buffer);
  }
});
