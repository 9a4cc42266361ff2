import assert from 'node:assert/strict';
import { test } from 'node:test';
import { xxHash32 } from '../../../src/base/hash.ts';
import { LATEST, spaceOf, USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import type { TableMeta } from '../../../src/storage/lsm/table/table-meta.ts';
import { bytesOf, newDisk, openHarness, putRecord, write } from './engine-harness.ts';

const KEY = bytesOf('key');
const SPACE = spaceOf(1, USER_DATA);
const RANGE = { spaces: [SPACE], startKey: KEY, endKey: null, at: LATEST };

async function openWithTable() {
  const errors: unknown[] = [];
  const { engine } = await openHarness(newDisk(), { onError: (error) => void errors.push(error) });
  await engine.replicas.createAll([1]);
  write(engine, 1, KEY, 1, putRecord('first'));
  await engine.flush();
  return { engine, errors };
}

test('a point read that needs a block of a closed engine fails with shutting_down', async () => {
  const { engine } = await openWithTable();
  await engine.close();
  await assert.rejects(engine.read(SPACE, KEY, xxHash32(KEY, 0, KEY.length), LATEST), { code: 'shutting_down' });
});

test('a scan that outlasts the engine fails with shutting_down, and can release its obsolete tables', async () => {
  const { engine, errors } = await openWithTable();
  const cursor = engine.scan(RANGE);
  write(engine, 1, KEY, 2, putRecord('second'));
  await engine.flush();
  await engine.compact();
  await engine.close();
  assert.equal(cursor.seekToFirst(), false);
  await assert.rejects(cursor.load(), { code: 'shutting_down' });
  cursor.close();
  await engine.settled();
  assert.deepEqual(errors, []);
});

test('the next engine takes over the indexes of the tables, and reads their rows', async () => {
  const [disk, tableMetas] = [newDisk(), new Map<number, TableMeta>()];
  const { engine: first } = await openHarness(disk, { tableMetas });
  await first.replicas.createAll([1]);
  write(first, 1, KEY, 1, putRecord('first'));
  await first.flush();
  await first.close();
  const [meta] = tableMetas.values();
  const { engine: next } = await openHarness(disk, { tableMetas });
  assert.equal(tableMetas.size, 0);
  assert.notEqual(await next.read(SPACE, KEY, xxHash32(KEY, 0, KEY.length), LATEST), null);
  await next.close();
  assert.equal(tableMetas.get(meta!.fileNumber), meta);
});
