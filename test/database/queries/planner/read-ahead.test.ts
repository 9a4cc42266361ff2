import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { BLOCKED, type Engine } from '../../../../src/storage/engine/engine.ts';
import type { Lookup } from '../../../../src/storage/engine/lookup.ts';
import { LookupReadahead } from '../../../../src/storage/engine/lookup-readahead.ts';
import { keysOf, query, QueryWorld } from '../query-world.ts';
import { createIndexes, fill, ROOMY, valuesOf } from './indexed-world.ts';

/** Treats the chosen values as if their blocks were not in memory. Returns the batches, and the most reads in flight. */
function pretendOnDisk(t: TestContext, engine: Engine, isOnDisk: (lookup: Lookup) => boolean) {
  const seen = { batches: [] as number[], mostReads: 0 };
  const lookupMany = engine.lookupMany.bind(engine);
  t.mock.method(engine, 'lookupMany', (lookups: readonly Lookup[]) => {
    seen.batches.push(lookups.length);
    lookupMany(lookups);
    for (const lookup of lookups.filter(isOnDisk)) lookup.result = BLOCKED;
  });
  let reads = 0;
  t.mock.method(engine, 'readBlocked', ({ bytes, start, length, revision }: Lookup) => {
    seen.mostReads = Math.max(seen.mostReads, ++reads);
    return Promise.resolve({ record: bytes.slice(start, start + length), revision }).finally(() => reads--);
  });
  return seen;
}

/** Resolves with the world and the keys of the values, in the order of an index. */
async function indexed(count: number, valueOf: (n: number) => object): Promise<[QueryWorld, string[]]> {
  const world = await QueryWorld.start(1, { ...ROOMY, maxValueBytes: 64 << 10, blockCacheSizeBytes: 4 << 20 });
  await createIndexes(world, { n: { prefix: '', fields: ['n'] } });
  const values = valuesOf(count, (n) => ({ n: -n, ...valueOf(n) }));
  await fill(world, values, 1);
  return [world, values.map(([key]) => key).reverse()];
}

const SORTED = { prefix: '', sort: ['n'], index: 'n' };

test('values in memory are looked up in batches, and none beyond the page', async (t) => {
  const [world, keys] = await indexed(150, () => ({}));
  const { batches } = pretendOnDisk(t, world.nodes[0]!.engine, () => false);
  assert.deepEqual(keysOf(await world.run(query(world.service, { ...SORTED, limit: 100 }))), keys.slice(0, 100));
  assert.deepEqual(batches, [1, 32, 64, 3]);
});

test('a batch that meets the disk unexpectedly has at most 16 reads in flight', async (t) => {
  const [world, keys] = await indexed(150, () => ({}));
  let count = 0;
  const seen = pretendOnDisk(t, world.nodes[0]!.engine, () => ++count > 40);
  assert.deepEqual(keysOf(await world.run(query(world.service, { ...SORTED, limit: 150 }))), keys);
  assert.equal(seen.mostReads, 16);
});

test('large values that follow small values are not all copied while an earlier value is read', async (t) => {
  const [world, keys] = await indexed(32, (n) => ({ pad: 'x'.repeat(n < 30 ? 50_000 : 0) }));
  let count = 0;
  const { batches } = pretendOnDisk(t, world.nodes[0]!.engine, () => ++count === 2);
  assert.deepEqual(keysOf(await world.run(query(world.service, { ...SORTED, keysOnly: true }))), keys);
  assert.deepEqual(batches, [1, 31, 10]);
});

test('a filter that is slow to match ends its time slice within a batch', async (t) => {
  const [world, keys] = await indexed(20, () => ({ name: 'a' }));
  const { batches } = pretendOnDisk(t, world.nodes[0]!.engine, () => false);
  const { clock } = world.machines[0]!;
  const monotonicMs = clock.monotonicMs.bind(clock);
  let extraMs = 0;
  t.mock.method(clock, 'monotonicMs', () => monotonicMs() + (batches.length > 1 ? (extraMs += 2) : 0));
  const page = await world.run(query(world.service, { ...SORTED, filter: { name: { $regex: 'a' } } }));
  assert.deepEqual(keysOf(page), keys);
  assert.ok(batches[1] === 19 && batches.length > 10, batches.join());
});

test('`examined` depends neither on the rows of other prefixes nor on which values are on disk', async (t) => {
  const world = await QueryWorld.start(1, ROOMY);
  await createIndexes(world, { n: { prefix: '', fields: ['kind', 'n'] } });
  // The first range fills the page, and the second one replaces all its items.
  await fill(
    world,
    valuesOf(60, (n) => ({ kind: n < 30 ? 1 : 0, n }), 'mine:'),
  );
  const json = { prefix: 'mine:', filter: { kind: { $in: [0, 1] } }, sort: ['n'], limit: 5, index: 'n' };
  const examined = async (): Promise<unknown> => (await world.run(query(world.service, json))).plan.examined;
  assert.equal(await examined(), 10);

  const seen = pretendOnDisk(t, world.nodes[0]!.engine, () => true);
  assert.equal(await examined(), 10);
  assert.ok(seen.mostReads > 1);
  await fill(
    world,
    valuesOf(180, (n) => ({ kind: 1, n: n / 3 }), 'other:'),
  );
  assert.equal(await examined(), 10);
});

/** Reads values that are only on disk, and resolves with the number of look-ups that have waited. */
async function readFromDisk(t: TestContext, sort: string) {
  const [world] = await indexed(1500, () => ({ pad: 'x'.repeat(200) }));
  const { engine } = world.nodes[0]!;
  await world.run(engine.compact());
  const reads = t.mock.method(engine, 'readBlocked');
  const page = await world.run(query(world.service, { ...SORTED, sort: [sort], limit: 1500, keysOnly: true }));
  assert.equal(new Set(keysOf(page)).size, 1500);
  return reads.mock.callCount();
}

for (const sort of ['n', '-n']) {
  test(`values whose keys grow with the index are read ahead, sorted by ${sort}`, async (t) => {
    const waits = await readFromDisk(t, sort);
    t.mock.method(LookupReadahead.prototype, 'missed', () => {});
    assert.ok(waits < 0.75 * (await readFromDisk(t, sort)));
  });
}
