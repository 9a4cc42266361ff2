import assert from 'node:assert/strict';
import test from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { bytesOf, newDisk, openHarness, putRecord, readAt, write } from '../engine-harness.ts';

test('later writes fill the enlarged memtable of a large entry only up to the configured size', async (t) => {
  const { engine } = await openHarness(newDisk(), { memtableSizeBytes: 1 << 20 });
  t.after(() => engine.close());
  const [id] = await engine.replicas.createAll([1]);
  const put = (revision: number) => write(engine, id!, bytesOf('key'), revision, putRecord('x'.repeat(300_000)));
  put(1);
  engine.prepare(8 << 20, 1);
  const enlarged = engine.activeMemtable;
  for (const revision of [2, 3, 4]) put(revision);
  assert.equal(engine.activeMemtable, enlarged);
  for (const revision of [5, 6]) put(revision);
  assert.equal(engine.activeMemtable, enlarged + 1);
});

test('a node keeps neither spare memtables beside an enlarged one, nor the flushed memtable of its last read', async (t) => {
  const { engine } = await openHarness(newDisk(), { memtableSizeBytes: 1 << 20 });
  t.after(() => engine.close());
  const id = await engine.replicas.create(1);
  write(engine, id, bytesOf('key'), 1, putRecord('1'));
  await readAt(engine, id, bytesOf('key'), 1);
  assert.ok(engine.hit.bytes.length > 0);
  await engine.flush();
  assert.equal(engine.hit.bytes.length, 0);
  await setImmediate();
  write(engine, id, bytesOf('key'), 2, putRecord('2'));
  engine.prepare(8 << 20, 1);
  // The frozen memtable, and the enlarged memtable with its index.
  assert.equal(Math.floor(engine.stats().memtableArenaBytes / 2 ** 20), 1 + 8);
});
