import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TOMBSTONE_RECORD } from '../../../../src/storage/lsm/record.ts';
import { LATEST } from '../../../../src/storage/lsm/row-key.ts';
import { GarbageSample } from '../../../../src/storage/lsm/table/garbage-sample.ts';
import { decodeProperties, encodeProperties } from '../../../../src/storage/lsm/table/properties.ts';
import { TableBuilder } from '../../../../src/storage/lsm/table/table-builder.ts';

function quarterOf(count: number, entry: (i: number) => readonly [bytes: number, garbageFrom: number]): number {
  const sample = new GarbageSample();
  for (let i = 0; i < count; i++) sample.add(...entry(i));
  return sample.quarterRevision;
}

test('of entries that expire one by one, it finds when about a quarter has', () => {
  for (const count of [100, 3000, 100_000]) {
    const share = quarterOf(count, (i) => [64, i]) / count;
    assert.ok(Math.abs(share - 0.25) < 0.03, `${count} entries: ${share}`);
  }
});

test('a table of an earlier version has no estimate', () => {
  const builder = new TableBuilder(1, {}, null, () => undefined);
  builder.add(Uint8Array.of(0, 0, 1, 0, 7), 0, 5, 9, TOMBSTONE_RECORD, 0, 1);
  const bytes = Buffer.from(encodeProperties(builder.finish()));
  assert.equal(decodeProperties(bytes, 'table').quarterGarbageRevision, 9);
  const at = bytes.indexOf(Uint8Array.of(12, 1, 9));
  const earlier = Buffer.concat([bytes.subarray(0, at), bytes.subarray(at + 3)]);
  assert.equal(decodeProperties(earlier, 'table').quarterGarbageRevision, LATEST);
});

test('bytes count, not entries', () => {
  assert.equal(
    quarterOf(10_000, (i) => (i === 7000 ? [1 << 20, 5] : [30, LATEST])),
    5,
  );
  assert.equal(
    quarterOf(10_000, (i) => (i === 7000 ? [1 << 20, LATEST] : [10, 5])),
    LATEST,
  );
});

test('garbage that comes in a regular pattern is neither missed nor overrated', () => {
  for (const first of [0, 1]) {
    assert.equal(
      quarterOf(65_536, (i) => [64, i % 2 === first ? 5 : LATEST]),
      5,
    );
    assert.equal(
      quarterOf(65_536, (i) => [64, i % 16 === first ? 5 : LATEST]),
      LATEST,
    );
  }
});
