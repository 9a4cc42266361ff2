import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { attemptOfRecord, kindOfRecord, recordKey } from '../../src/transactions/records.js';

test('the key of a lock or decision is the text that earlier versions wrote, and is read again', () => {
  const whole = fc.oneof(fc.nat(1001), fc.maxSafeNat());
  const attempts = fc.record({ home: fc.nat(1023), term: whole, number: whole });
  fc.assert(
    fc.property(fc.constantFrom('lock', 'decision'), fc.nat(1023), attempts, (kind, partition, attempt) => {
      const { home, term, number } = attempt;
      const text = Buffer.from(recordKey(kind, partition, attempt).bytes).toString('latin1');
      assert.equal(text, `${kind}/${partition}/${home}.${term}.${number}`);
      const row = Buffer.from(`7d${text}7`);
      assert.equal(kindOfRecord(row, 2), kind);
      assert.deepEqual(attemptOfRecord(row, 2, text.length), { home, term, number });
    }),
  );
});
