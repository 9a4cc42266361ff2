import assert from 'node:assert/strict';
import { test } from 'node:test';
import { xxHash32 } from '../../../src/base/hash.ts';
import { Lookup } from '../../../src/storage/engine/lookup.ts';
import { LATEST, makeRowKey, spaceOf, USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import { TableReader } from '../../../src/storage/lsm/table/table-reader.ts';
import { bytesOf, newDisk, openHarness, putRecord, readAt, write } from './engine-harness.ts';

test('a batch asks the filters of newer tables, but not those of the last level', async (t) => {
  const { engine } = await openHarness(newDisk());
  const replicaId = await engine.replicas.create(1);
  for (const key of ['a', 'b', 'd', 'e']) write(engine, replicaId, bytesOf(key), 5, putRecord(key));
  await engine.compact();
  for (const key of ['a', 'e']) write(engine, replicaId, bytesOf(key), 6, putRecord(key));
  await engine.flush();
  const keys = ['a', 'b', 'c', 'd'].map(bytesOf);
  for (const key of keys) await readAt(engine, replicaId, key, LATEST);

  const { mock } = t.mock.method(TableReader.prototype, 'mayContainRow');
  const lookups = keys.map((key) => {
    const row = makeRowKey(spaceOf(replicaId, USER_DATA), key);
    return new Lookup(row, 0, row.length, xxHash32(key, 0, key.length), LATEST);
  });
  engine.lookupMany(lookups);
  assert.deepEqual(
    lookups.map(({ revision }) => revision),
    [6, 5, 0, 5],
  );
  assert.deepEqual(new Set(mock.calls.map((call) => call.this)), new Set([lookups[0]!.table]));
  await engine.close();
});
