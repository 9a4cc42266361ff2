import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CursorSeats } from '../../src/queries/cursor-seats.js';
import { keysOf, orderKey, query, QueryWorld } from './query-world.js';

const MIB = 1 << 20;

test('scans of large values take turns, and one of small values passes them', async () => {
  const seats = new CursorSeats();
  const large = Array.from({ length: 5 }, () => seats.seat());
  const kept = large.map((seat) => seat.take() ?? seat.keeps(1, MIB));
  assert.deepEqual(kept, [true, true, true, true, false]);
  const waiting = large[4]!.take();
  assert.notEqual(waiting, null);
  for (let i = 0; i < 10; i++) {
    const small = seats.seat();
    assert.equal(small.take() ?? small.keeps(1000, MIB), true);
  }
  assert.equal(large[0]!.keeps(100, 100 * MIB), true);
  assert.equal(large[0]!.keeps(200, 200 * MIB), false);
  large[0]!.leave();
  await waiting;
  assert.equal(large[4]!.keeps(1000, 1000 * MIB), true, 'nobody waits');
});

test('of many queries of large values only a few hold a cursor, and those that end give their seats back', async () => {
  const world = await QueryWorld.start(1, {
    maxValueBytes: 20 << 10,
    maxEntryBytes: 22 << 10,
    blockCacheSizeBytes: 0,
    logSegmentSizeBytes: 256 << 10,
    tuning: { ringBytes: 1 << 20 },
  });
  const { engine } = world.nodes[0]!;
  for (let n = 0; n < 6; n++) await world.fill([[orderKey(n), JSON.stringify({ n, text: 'x'.repeat(17_000) })]]);
  await world.run(engine.flush());
  const open = new Set<unknown>();
  let most = 0;
  const scan = engine.scan.bind(engine);
  engine.scan = (range) => {
    const cursor = scan(range);
    const close = cursor.close.bind(cursor);
    most = Math.max(most, open.add(cursor).size);
    cursor.close = () => void (open.delete(cursor) && close());
    return cursor;
  };
  // Without a sort, reads begin with one item.
  const last = { prefix: 'order:', filter: { n: 5 }, limit: 1, keysOnly: true };
  for (const timeout of [0.001, 10]) {
    const answers = await world.run(
      Promise.allSettled(Array.from({ length: 30 }, () => query(world.service, { ...last, timeout }))),
    );
    const found = answers.flatMap((answer) => (answer.status === 'fulfilled' ? keysOf(answer.value) : []));
    if (timeout === 10)
      assert.deepEqual(
        found,
        Array.from(answers, () => orderKey(5)),
      );
  }
  assert.ok(most > 4 && most <= 8, `${most} cursors were open at once`);
  assert.equal(open.size, 0);
});
