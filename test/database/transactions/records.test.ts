import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { attemptOfRecord, kindOfRecord, recordKey } from '../../../src/database/transactions/records.ts';

test('the key of an intent or commit record is the text that releases write, and is read again', async () => {
  const prefixes = { intent: 'lock', 'commit-record': 'decision' };
  const whole = fc.oneof(fc.nat(1001), fc.maxSafeNat());
  const attempts = fc.record({ primary: fc.nat(1023), term: whole, number: whole });
  await fc.assert(
    fc.property(fc.constantFrom('intent', 'commit-record'), fc.nat(1023), attempts, (kind, partition, attempt) => {
      const { primary, term, number } = attempt;
      const text = Buffer.from(recordKey(kind, partition, attempt).bytes).toString('latin1');
      assert.equal(text, `${prefixes[kind]}/${partition}/${primary}.${term}.${number}`);
      const row = Buffer.from(`7d${text}7`);
      assert.equal(kindOfRecord(row, 2), kind);
      assert.deepEqual(attemptOfRecord(row, 2, text.length), { primary, term, number });
    }),
  );
});
