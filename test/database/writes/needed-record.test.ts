import assert from 'node:assert/strict';
import { test } from 'node:test';
import { userKeyOf } from '../../../src/database/commands/etcd/layout.ts';
import { systemKey } from '../../../src/database/commands/key.ts';
import { neededRecord } from '../../../src/database/writes/fetched.ts';
import { COMPARE_TARGET, type TxnRequest } from '../../../src/encoding/codec/etcd-messages.ts';
import { withDefaults, type Fields } from '../../../src/encoding/codec/etcd-protocol.ts';
import { USER_DATA } from '../../../src/storage/lsm/row-key.ts';

test('an etcd Txn holds only as much of a fetched value as the Txn uses', () => {
  const key = Buffer.from('a');
  const found = { record: new Uint8Array(5000), revision: 1 };
  const heldBytes = (txn: Fields<TxnRequest>): number => {
    const command = { kind: 'etcd', partition: 0, write: { txn: withDefaults('TxnRequest', txn) } } as const;
    return neededRecord(command, systemKey(userKeyOf(key)), USER_DATA, found)!.record.length;
  };
  const headerBytes = heldBytes({ compare: [{ key }], success: [{ requestPut: { key } }] });
  const compare = [{ key, target: COMPARE_TARGET.value, value: Buffer.from('abc') }];
  assert.equal(heldBytes({ compare }), headerBytes + 4);
  assert.equal(heldBytes({ compare, failure: [{ requestRange: { key } }] }), 5000);
});
