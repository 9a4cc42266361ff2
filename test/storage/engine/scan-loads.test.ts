import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { NodeScan } from '../../../src/database/reads/node-scan.ts';
import { collectItems } from '../../../src/database/reads/scan-items.ts';
import type { Engine } from '../../../src/storage/engine/engine.ts';
import type { Cursor } from '../../../src/storage/lsm/cursor.ts';
import { spaceOf, USER_DATA } from '../../../src/storage/lsm/row-key.ts';
import { Block } from '../../../src/storage/lsm/table/block.ts';
import { leadingGroup } from '../../replication/groups/leading-group.ts';
import { bytesOf, newDisk, openHarness, putRecord, StandingClock, write } from './engine-harness.ts';

const REPLICAS = Array.from({ length: 40 }, (_, i) => i + 1);

/** Each replica has the keys `a/ID` to `e/ID`, and each key has a block. No block is cached. */
async function openTables(t: TestContext): Promise<Engine> {
  const options = { memtableSizeBytes: 4 << 20, blockCacheSizeBytes: 0, concurrentReads: 1 };
  const { engine } = await openHarness(newDisk(), options);
  t.after(() => engine.close());
  for (const id of await engine.replicas.createAll(REPLICAS)) {
    for (const letter of 'abcde') write(engine, id, bytesOf(`${letter}/${id}`), 1, putRecord('x'.repeat(5000)));
  }
  await engine.flush();
  return engine;
}

async function seek(engine: Engine, replicas: readonly number[], start: string, end: string): Promise<Cursor> {
  const spaces = replicas.map((id) => spaceOf(id, USER_DATA));
  const cursor = engine.scan({ spaces, startKey: bytesOf(start), endKey: bytesOf(end), at: 1 });
  while (!cursor.seekToFirst()) await cursor.load();
  return cursor;
}

test('a running scan does not wait for all loads of a seek in many partitions', async (t) => {
  const engine = await openTables(t);
  const running = await seek(engine, [1], 'a', 'z');
  const finish = async (): Promise<Cursor> => {
    while (running.valid) if (!running.next()) await running.load();
    return running;
  };
  const scans = [seek(engine, REPLICAS.slice(2), 'a', 'z'), finish()];
  const first = await Promise.race(scans);
  for (const cursor of await Promise.all(scans)) cursor.close();
  assert.ok(first === running);
});

test('a scan pins no block of a partition that has no key in its range', async (t) => {
  const engine = await openTables(t);
  const pins = t.mock.method(Block.prototype, 'pin');
  const cursor = await seek(engine, REPLICAS, 'c/7', 'c/8');
  const pinned = pins.mock.calls.map((call) => call.this as Block).filter((block) => block.isPinned);
  const keys = new Set(pinned.map(({ bytes }) => /[a-e]\/\d+/.exec(Buffer.from(bytes).toString())?.[0]));
  cursor.close();
  assert.deepEqual([...keys], ['c/7']);
});

test('a scan does not repeat a slow seek for each page', async (t) => {
  const engine = await openTables(t);
  const clock = new StandingClock();
  let cursors = 0;
  const open = engine.scan.bind(engine);
  engine.scan = (range) => {
    cursors++;
    clock.nowMs += 10_000;
    return open(range);
  };
  const range = { startKey: bytesOf(''), endKey: null, reverse: false, keysOnly: false };
  const scan = new NodeScan({ engine, clock, groups: [leadingGroup(0, 1)], indexes: [0], scan: range, revision: 1 });
  while (!scan.done) await collectItems(scan, 1, 1 << 20);
  assert.equal(cursors, 1);
});

test('a scan yields within a page of a few large values', async (t) => {
  const engine = await openTables(t);
  const [id] = await engine.replicas.createAll([0]);
  for (const letter of 'abc') write(engine, id!, bytesOf(letter), 1, putRecord('x'.repeat(100_000)));
  const clock = new StandingClock();
  const turns = t.mock.method(clock, 'defer').mock;
  const range = { startKey: bytesOf(''), endKey: null, reverse: false, keysOnly: false };
  const scan = new NodeScan({ engine, clock, groups: [leadingGroup(0, id)], indexes: [0], scan: range, revision: 1 });
  await scan.read(3, 1 << 20, () => (clock.nowMs += 10));
  assert.equal(turns.callCount(), 3);
});
