import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hashKey, systemKey } from '../../../../src/database/commands/key.ts';
import { firstWriteKeyOf, firstWritePartitionOf } from '../../../../src/database/writes/idempotency/row-placement.ts';

// These keys are on disk. Another MAX_PARTITIONS would change the meaning of their second byte.
test('the stored key of a first-write row is fixed, and names the partition of the user key', () => {
  for (const [name, stored] of [
    ['user:1', '777d736c6f74'],
    ['order:{ann}:7', '7798736c6f74'],
  ] as const) {
    for (const partitionCount of [1, 8, 256]) {
      const key = hashKey(Buffer.from(name), partitionCount);
      assert.equal(Buffer.from(firstWriteKeyOf(key, systemKey(Buffer.from('slot'))).bytes).toString('hex'), stored);
      assert.equal(firstWritePartitionOf(Buffer.from(stored, 'hex'), 0, { partitionCount }), key.partition);
    }
  }
});
