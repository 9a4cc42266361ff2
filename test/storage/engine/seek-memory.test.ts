import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { Prng } from '../../../sim/prng.ts';
import { NodeScan, type NodeScanOptions } from '../../../src/database/reads/node-scan.ts';
import type { Engine } from '../../../src/storage/engine/engine.ts';
import { seekLimits } from '../../../src/storage/engine/seek-memory.ts';
import { keysOf, orderKey, query, QueryWorld } from '../../database/queries/query-world.ts';
import { leadingGroup } from '../../replication/groups/leading-group.ts';
import { bytesOf, newDisk, openHarness, putRecord, StandingClock, write } from './engine-harness.ts';

const REPLICAS = Array.from({ length: 16 }, (_, i) => i + 1);
const LARGE_BYTES = 70_000;
const QUERY = { kind: 'query' } as const;

/** Each prefix has values of this size, in this number in each replica. The limit has room for no large seek. */
async function openTables(
  t: TestContext,
  prefixes: Record<string, readonly [number, number]>,
  blockCacheSizeBytes = 0,
): Promise<Engine> {
  const options = {
    memtableSizeBytes: 32 << 20,
    blockCacheSizeBytes,
    targetTableSizeBytes: 32 << 20,
    seeks: seekLimits(0),
  };
  const { engine } = await openHarness(newDisk(), { ...options, clock: new StandingClock(), nowRevision: () => 2 });
  t.after(() => engine.close());
  const prng = new Prng(1);
  const incompressible = Uint8Array.from({ length: LARGE_BYTES }, () => prng.between(32, 126));
  for (const id of await engine.replicas.createAll(REPLICAS)) {
    for (const [prefix, [valueBytes, count]] of Object.entries(prefixes)) {
      const record = putRecord(Buffer.from(incompressible.subarray(0, valueBytes)).toString());
      for (let i = 0; i < count; i++) write(engine, id, bytesOf(`${prefix}/${i}/${id}`), 1, record);
    }
  }
  await engine.flush();
  return engine;
}

function lettersOf(t: TestContext, valueBytes: number): Promise<Engine> {
  return openTables(t, { a: [valueBytes, 2], b: [valueBytes, 2], c: [valueBytes, 2] });
}

function scanOf(engine: Engine, prefix: string, options: Partial<NodeScanOptions> = {}, reverse = false): NodeScan {
  const groups = REPLICAS.map((id) => leadingGroup(id - 1, id));
  const scan = { startKey: bytesOf(prefix), endKey: bytesOf(`${prefix}0`), reverse, keysOnly: false };
  const indexes = groups.map(() => 0);
  return new NodeScan({ engine, clock: new StandingClock(), groups, indexes, revision: 2, scan, ...options });
}

function read(scan: NodeScan, items = 1): Promise<void> {
  return scan.read(items, Infinity, () => undefined);
}

/** Reads one item from each start key at once, and closes no scan before all have read. */
async function peakOfSeeks(t: TestContext, engine: Engine, starts: string, reverse = false): Promise<number> {
  const opened = t.mock.method(engine, 'scan').mock;
  const scans = Array.from(starts, (start) => scanOf(engine, start, {}, reverse));
  let finished = 0;
  let peak = 0;
  const take = (): number => (peak = Math.max(peak, opened.callCount() - finished++));
  await Promise.all(scans.map((scan) => scan.read(1, 1, take)));
  for (const scan of scans) scan.close();
  assert.equal(finished, starts.length);
  return peak;
}

interface Cursors {
  readonly open: Set<unknown>;
  most: number;
  opened: number;
  /** A cursor waits for this before each load. */
  beforeLoad?: () => Promise<void>;
}

function countCursors(engine: Engine): Cursors {
  const cursors: Cursors = { open: new Set(), most: 0, opened: 0 };
  const scan = engine.scan.bind(engine);
  engine.scan = (range) => {
    const cursor = scan(range);
    const close = cursor.close.bind(cursor);
    const load = cursor.load.bind(cursor);
    cursors.opened++;
    cursors.most = Math.max(cursors.most, cursors.open.add(cursor).size);
    cursor.close = () => void (cursors.open.delete(cursor) && close());
    cursor.load = () => cursors.beforeLoad?.().then(load) ?? load();
    return cursor;
  };
  return cursors;
}

for (const reverse of [false, true]) {
  test(`Rule cursors-are-budgeted: ${reverse ? 'reverse' : 'forward'} seeks among large values take turns`, async (t) => {
    assert.equal(await peakOfSeeks(t, await lettersOf(t, LARGE_BYTES), 'abc', reverse), 1);
  });
}

test('scans that wait for the same seek run together', async (t) => {
  assert.equal(await peakOfSeeks(t, await lettersOf(t, LARGE_BYTES), 'abbbb'), 4);
});

test('seeks among small values do not wait', async (t) => {
  assert.equal(await peakOfSeeks(t, await lettersOf(t, 5000), 'abc'), 3);
});

test('a seek that fails returns its memory', async (t) => {
  const engine = await lettersOf(t, LARGE_BYTES);
  const failing = t.mock.method(engine, 'scan', () => assert.fail('no cursor'));
  await assert.rejects(peakOfSeeks(t, engine, 'a'), /no cursor/);
  failing.mock.restore();
  assert.equal(await peakOfSeeks(t, engine, 'b'), 1);
});

test('in a table of mostly small values, only seeks among its large values take turns', async (t) => {
  const engine = await openTables(t, { a: [LARGE_BYTES, 1], b: [LARGE_BYTES, 1], s: [2000, 40], t: [2000, 40] });
  assert.equal(await peakOfSeeks(t, engine, 'ab'), 1);
  assert.equal(await peakOfSeeks(t, engine, 'st'), 2);
});

test('Rule cursors-are-budgeted: the first paused scan keeps its cursor, and the others neither keep one nor wait', async (t) => {
  const engine = await lettersOf(t, LARGE_BYTES);
  const cursors = countCursors(engine);
  const scans = Array.from('abbc', (prefix) => scanOf(engine, prefix));
  for (let page = 0; page < 3; page++) {
    await Promise.all(scans.map((scan) => read(scan)));
    assert.equal(cursors.open.size, 1);
  }
  assert.equal(cursors.opened, 1 + 3 * 3);
  scans[0]!.close();
  await read(scans[3]!);
  assert.equal(cursors.open.size, 1, 'another scan keeps its cursor');
  for (const scan of scans) scan.close();
});

test('Rule cursors-are-budgeted: a scan that waits for an intent delays no other scan', async (t) => {
  const engine = await lettersOf(t, LARGE_BYTES);
  const blocked = scanOf(engine, 'a', { gate: { pass: () => new Promise(() => undefined) } });
  void read(blocked);
  assert.equal(await peakOfSeeks(t, engine, 'b'), 1);
});

test('a scan whose replica is replaced while it waits for memory checks the intents again', async (t) => {
  const engine = await lettersOf(t, LARGE_BYTES);
  const pass = t.mock.fn(() => null);
  const groups = REPLICAS.map((id) => leadingGroup(id - 1, id));
  const scans = [scanOf(engine, 'a'), scanOf(engine, 'b', { groups, gate: { pass } })];
  const reads = scans.map((scan) => read(scan));
  groups[0] = leadingGroup(0, await engine.replicas.create(1));
  await Promise.all(reads);
  assert.equal(pass.mock.callCount(), 2);
  for (const scan of scans) scan.close();
});

test('a long wait for memory does not count against the age of the cursor', async (t) => {
  const engine = await openTables(t, { b: [LARGE_BYTES, 1] }, 32 << 20);
  await read(scanOf(engine, 'b'), 100);
  const cursors = countCursors(engine);
  const clock = new StandingClock();
  let nowMs = 0;
  clock.monotonicMs = () => nowMs;
  const scan = scanOf(engine, 'b', { clock });
  const reservation = engine.seekMemory.budgets.pages.share('response');
  reservation.tryGrow(100 << 20);
  const reading = read(scan, 10);
  nowMs += 30_000;
  reservation.release();
  await reading;
  assert.equal(cursors.opened, 1);
  scan.close();
});

test('a scan that is closed while it waits returns its memory', async (t) => {
  const engine = await lettersOf(t, LARGE_BYTES);
  const scans = Array.from('ab', (prefix) => scanOf(engine, prefix));
  const reads = scans.map((scan) => read(scan));
  for (const scan of scans) scan.close();
  await Promise.all(reads);
  assert.equal(await peakOfSeeks(t, engine, 'c'), 1);
});

test('queries of large values take turns of 256 items, and a range and a query of small values pass them', async (t) => {
  const engine = await openTables(t, { a: [40_000, 20], b: [40_000, 2], s: [2000, 8] });
  const cursors = countCursors(engine);
  const [first, second] = [scanOf(engine, 'a', QUERY), scanOf(engine, 'b', QUERY)];
  await read(first);
  const waiting = read(second);
  for (const passing of [scanOf(engine, 's/4', QUERY), scanOf(engine, 'b')]) {
    await read(passing);
    passing.close();
  }
  await read(first, 254);
  await setImmediate();
  assert.equal(cursors.opened, 3, 'the second query waits');
  await read(first);
  await waiting;
  second.close();
  await read(first, 10);
  await read(first, 10);
  assert.deepEqual([cursors.opened, cursors.open.size], [5, 1]);
  first.close();
});

test('a query keeps its cursor beyond 256 items while no other query waits', async (t) => {
  const engine = await openTables(t, { a: [40_000, 20] });
  const cursors = countCursors(engine);
  const scan = scanOf(engine, 'a', QUERY);
  while (!scan.done) await read(scan, 30);
  assert.equal(cursors.opened, 1);
});

test('a range whose values have become small needs no reservation any more', async (t) => {
  const engine = await openTables(t, { a: [LARGE_BYTES, 2] });
  const holder = scanOf(engine, 'a', QUERY);
  await read(holder);
  for (const id of REPLICAS) {
    for (let i = 0; i < 2; i++) write(engine, id, bytesOf(`a/${i}/${id}`), 2, putRecord('1'));
  }
  await engine.compact();
  const small = scanOf(engine, 'a', QUERY);
  await read(small, 100);
  assert.ok(small.done);
  holder.close();
});

test('a cursor that reaches large values from small ones is replaced by one with a reservation', async (t) => {
  const engine = await openTables(t, { a: [2000, 8], b: [LARGE_BYTES, 3] });
  const cursors = countCursors(engine);
  const reserved = t.mock.method(engine.seekMemory, 'reserve').mock;
  const scan = scanOf(engine, '', { scan: { startKey: bytesOf('a'), endKey: null, reverse: false, keysOnly: false } });
  while (!scan.done) await read(scan, 10);
  assert.equal(cursors.opened, 2);
  assert.deepEqual(
    reserved.calls.map(({ result }) => result !== null),
    [false, true],
  );
});

async function worldOfLargeValues(): Promise<{ world: QueryWorld; cursors: Cursors }> {
  const valueBytes = 150_000;
  const world = await QueryWorld.start(1, {
    maxValueBytes: valueBytes + 1000,
    maxEntryBytes: valueBytes + 3000,
    memtableSizeBytes: 8 << 20,
    blockCacheSizeBytes: 0,
    logSegmentSizeBytes: 2 << 20,
    tuning: { ringBytes: 4 << 20 },
  });
  const { engine } = world.nodes[0]!;
  for (let n = 0; n < 16; n++) await world.fill([[orderKey(n), JSON.stringify({ n, text: 'x'.repeat(valueBytes) })]]);
  await world.run(engine.flush());
  return { world, cursors: countCursors(engine) };
}

// Without a sort, reads begin with one item.
const SIXTH = { prefix: 'order:', filter: { n: 5 }, limit: 1, keysOnly: true };

test('of many queries of large values only a few hold a cursor, and those that end release their memory', async () => {
  const { world, cursors } = await worldOfLargeValues();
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
  const { world, cursors } = await worldOfLargeValues();
  cursors.beforeLoad = () => new Promise((resolve) => world.scheduler.schedule(1000, resolve));
  const slow = { ...SIXTH, index: false, timeout: 100 };
  const answers = await world.run(Promise.all(Array.from({ length: 12 }, () => query(world.service, slow))));
  assert.deepEqual(new Set(answers.flatMap(keysOf)), new Set([orderKey(5)]));
  assert.equal(cursors.opened, 12);
});
