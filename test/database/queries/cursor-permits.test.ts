import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CursorPermits } from '../../../src/database/queries/cursor-permits.js';
import { keysOf, orderKey, query, QueryWorld } from './query-world.js';

const MIB = 1 << 20;

test('scans of large values take turns, and one of small values passes them', async () => {
  const permits = new CursorPermits();
  const large = Array.from({ length: 5 }, () => permits.forScan());
  const kept = large.map((permit) => permit.acquire() ?? permit.renew(1, MIB));
  assert.deepEqual(kept, [true, true, true, true, false]);
  const waiting = large[4]!.acquire();
  assert.notEqual(waiting, null);
  for (let i = 0; i < 10; i++) {
    const small = permits.forScan();
    assert.equal(small.acquire() ?? small.renew(1000, MIB), true);
  }
  assert.equal(large[0]!.renew(100, 100 * MIB), true);
  assert.equal(large[0]!.renew(200, 200 * MIB), false);
  large[0]!.release();
  await waiting;
  assert.equal(large[4]!.renew(1000, 1000 * MIB), true, 'nobody waits');
});

interface Cursors {
  readonly open: Set<unknown>;
  most: number;
  opened: number;
  /** How long a cursor waits for each block. */
  loadMs: number;
}

async function worldOfLargeValues(count: number): Promise<{ world: QueryWorld; cursors: Cursors }> {
  const world = await QueryWorld.start(1, {
    maxValueBytes: 20 << 10,
    maxEntryBytes: 22 << 10,
    blockCacheSizeBytes: 0,
    logSegmentSizeBytes: 256 << 10,
    tuning: { ringBytes: 1 << 20 },
  });
  const { engine } = world.nodes[0]!;
  for (let n = 0; n < count; n++) await world.fill([[orderKey(n), JSON.stringify({ n, text: 'x'.repeat(17_000) })]]);
  await world.run(engine.flush());
  const cursors: Cursors = { open: new Set(), most: 0, opened: 0, loadMs: 0 };
  const scan = engine.scan.bind(engine);
  engine.scan = (range) => {
    const cursor = scan(range);
    const close = cursor.close.bind(cursor);
    const load = cursor.load.bind(cursor);
    cursors.opened++;
    cursors.most = Math.max(cursors.most, cursors.open.add(cursor).size);
    cursor.close = () => void (cursors.open.delete(cursor) && close());
    cursor.load = async () => {
      if (cursors.loadMs > 0) await new Promise<void>((resolve) => world.scheduler.schedule(cursors.loadMs, resolve));
      return load();
    };
    return cursor;
  };
  return { world, cursors };
}

// Without a sort, reads begin with one item.
const SIXTH = { prefix: 'order:', filter: { n: 5 }, limit: 1, keysOnly: true };

test('of many queries of large values only a few hold a cursor, and those that end give their permits back', async () => {
  const { world, cursors } = await worldOfLargeValues(6);
  for (const timeout of [0.001, 10]) {
    const answers = await world.run(
      Promise.allSettled(Array.from({ length: 30 }, () => query(world.service, { ...SIXTH, timeout }))),
    );
    const found = answers.flatMap((answer) => (answer.status === 'fulfilled' ? keysOf(answer.value) : []));
    if (timeout === 10)
      assert.deepEqual(
        found,
        Array.from(answers, () => orderKey(5)),
      );
  }
  assert.ok(cursors.most >= 4 && cursors.most <= 8, `${cursors.most} cursors were open at once`);
  assert.equal(cursors.open.size, 0);
});

test('each of many queries of large values opens one cursor, even if that takes seconds', async () => {
  const { world, cursors } = await worldOfLargeValues(16);
  cursors.loadMs = 1000;
  const slow = { ...SIXTH, index: false, timeout: 100 };
  const answers = await world.run(Promise.all(Array.from({ length: 12 }, () => query(world.service, slow))));
  assert.deepEqual(new Set(answers.flatMap(keysOf)), new Set([orderKey(5)]));
  assert.equal(cursors.opened, 12);
});

test('a range whose values have become small needs no permit for large ones any more', async () => {
  const permits = new CursorPermits();
  const range = { startKey: Buffer.from('a'), endKey: Buffer.from('b') };
  const large = Array.from({ length: 4 }, () => permits.forScan());
  for (const permit of large) assert.equal(permit.acquire(range) ?? permit.renew(1, MIB), true);
  const other = permits.forScan();
  assert.equal(other.acquire({ ...range, endKey: null }) ?? other.renew(1, 1), true);
  const small = permits.forScan();
  const waiting = small.acquire(range);
  assert.notEqual(waiting, null);
  large[0]!.release();
  await waiting;
  small.renew(1, 1);
  assert.equal(large[0]!.acquire(), null);
  assert.equal(permits.forScan().acquire(range), null);
});
