import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { QueryJson } from '../../../../sim/checkers/queries/request-json.ts';
import { SimRandom } from '../../../../sim/ports/sim-random.ts';
import type { Filter, PlanJson } from '../../../../src/base/query-json.ts';
import { query, QueryWorld } from '../query-world.ts';
import { createIndexes, explain, fill, ROOMY, valuesOf } from './indexed-world.ts';

const FIRST_SEED = Number(process.env['CAIRN_TEST_FIRST_SEED'] ?? 1);
const SEEDS = Number(process.env['CAIRN_TEST_SEEDS'] ?? 1);
const ORDERS = 12_000;
const PAGES = 2;
const LIMITS = [20, 100, 300];
const SORTS = [['-at'], ['at'], ['-at', 'percent']];
/** The planner weighs a lookup as several keys of a scan, and a read that gives up its index has wasted some rows. */
const MAX_RATIO = 3;
/** A read compares itself with a scan only once for this many rows. */
const SLACK_ROWS = 256;
/** All keys under this prefix are in one partition. */
const ONE_PARTITION = 't:{one}:';
/** Each tenant's share of the later orders. The tenant `idle` has all of the oldest tenth. */
const SHARES = { half: 0.5, fifth: 0.2, small: 0.05, tiny: 0.005 };
const KINDS = ['paid', 'paid', 'paid', 'paid', 'paid', 'paid', 'open', 'open', 'late', 'void'];
const FILTERS: readonly Filter[] = [
  { kind: 'paid' },
  { kind: 'open' },
  { kind: { $in: ['open', 'late'] } },
  { $or: [{ kind: 'late' }, { at: { $gt: 0.95 * ORDERS } }] },
  { at: { $gt: 0.4 * ORDERS, $lt: 0.6 * ORDERS } },
  { at: { $in: Array.from({ length: 200 }, (_, i) => (i * ORDERS) / 200) } },
  { percent: { $lt: 50 } },
  { percent: { $lt: 10 } },
  { percent: 0 },
];

/** The values stay in the memtable, because a read also weighs its waits for the disk, which are not rows. */
async function indexedWorld(prefix: string): Promise<QueryWorld> {
  const world = await QueryWorld.start(1, { ...ROOMY, memtableSizeBytes: 16 << 20 });
  await createIndexes(world, { at: { prefix, fields: ['at'] }, kind: { prefix, fields: ['kind', 'at'] } });
  return world;
}

function ordersOf(prefix: string, random: SimRandom): [string, string][] {
  return Array.from({ length: ORDERS }, (_, at) => {
    let rest = random.unit();
    const active = Object.entries(SHARES).find(([, share]) => (rest -= share) < 0)?.[0] ?? 'other';
    const value = { at, kind: KINDS[random.below(KINDS.length)], percent: random.below(100) };
    return [`${prefix}${at < ORDERS / 10 ? 'idle' : active}:${String(at).padStart(5, '0')}`, JSON.stringify(value)];
  });
}

function rowsOf({ examined, indexRows = 0 }: PlanJson): number {
  return examined! + indexRows;
}

async function planOf(world: QueryWorld, request: QueryJson): Promise<PlanJson> {
  return (await world.run(query(world.service, request))).plan;
}

/** Compares the first pages with both forced plans. A scan for a sort reads all `keys` of the prefix. */
async function assertNearBetterPlan(world: QueryWorld, first: QueryJson, keys: number): Promise<void> {
  for (let page = 0, request = first; page < PAGES; page++) {
    const { plan, cursor } = await world.run(query(world.service, request));
    // The planner prices the rest of a result as a full page.
    if (page > 0 && cursor === undefined) return;
    const byScan = request.sort === undefined ? rowsOf(await planOf(world, { ...request, index: false })) : keys;
    const byIndex = rowsOf((await explain(world, { ...request, index: true })).plan);
    const text = JSON.stringify({ plan, byScan, byIndex, page, request });
    assert.ok(rowsOf(plan) <= MAX_RATIO * Math.min(byScan, byIndex) + SLACK_ROWS, text);
    if (cursor === undefined) return;
    request = { ...request, cursor };
  }
}

for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++) {
  for (const root of [ONE_PARTITION, 't:']) {
    test(`a tenant's page reads about the rows of the better forced plan: seed ${seed}, ${root}`, async () => {
      const random = new SimRandom(seed);
      const pick = <T>(items: readonly T[]): T => items[random.below(items.length)]!;
      const world = await indexedWorld(root);
      await fill(world, ordersOf(root, random));
      for (const tenant of [...Object.keys(SHARES), 'idle']) {
        const prefix = `${root}${tenant}:`;
        const keys = rowsOf(await planOf(world, { prefix, sort: ['at'], index: false }));
        for (const limit of LIMITS) {
          for (const filter of [{}, pick(FILTERS), pick(FILTERS)]) {
            await assertNearBetterPlan(world, { prefix, filter, sort: pick(SORTS), limit }, keys);
          }
        }
        // Without a sort, only a filter that matches most keys has such a bound.
        await assertNearBetterPlan(world, { prefix, filter: { kind: 'paid' }, limit: pick(LIMITS) }, keys);
      }
    });
  }
}

test('a read keeps a shared index that fills the page for less than a scan, with or without a sort', async () => {
  const world = await indexedWorld(ONE_PARTITION);
  const prefix = `${ONE_PARTITION}own:`;
  const own = valuesOf(2000, (n) => ({ at: 5 * n, kind: n % 5 }), prefix);
  await fill(world, [...own, ...valuesOf(10_000, (at) => ({ at, kind: 0 }), `${ONE_PARTITION}other:`)]);
  const sorted = await planOf(world, { prefix, sort: ['-at'], limit: 200 });
  assert.deepEqual([sorted.index, sorted.examined], ['at', 200]);
  const unsorted = await planOf(world, { prefix, filter: { at: { $gte: 2000 } }, limit: 200 });
  assert.deepEqual([unsorted.index, unsorted.examined], ['at', 200]);
});

test('a read keeps a shared index in which it seeks over most rows', async () => {
  const world = await indexedWorld(ONE_PARTITION);
  const prefix = `${ONE_PARTITION}own:`;
  const own = valuesOf(2000, (n) => ({ at: 5 * n }), prefix);
  await fill(world, [...own, ...valuesOf(10_000, (at) => ({ at }), `${ONE_PARTITION}other:`)]);
  const filter = { at: { $in: Array.from({ length: 200 }, (_, i) => 50 * i) } };
  const { index, abandonedIndex } = await planOf(world, { prefix, filter, sort: ['id'], limit: 1000 });
  assert.deepEqual([index, abandonedIndex], ['at', undefined]);
});

test('a read gives up a shared index if its page nearly fills at once, and then stops filling', async () => {
  const world = await indexedWorld(ONE_PARTITION);
  const prefix = `${ONE_PARTITION}own:`;
  const own = valuesOf(500, (n) => ({ at: n < 481 ? -n : 10_000 + n }), prefix);
  await fill(world, [...own, ...valuesOf(10_000, (at) => ({ at }), `${ONE_PARTITION}other:`)]);
  const plan = await planOf(world, { prefix, sort: ['-at'], limit: 20 });
  assert.ok(plan.abandonedIndex === 'at' && plan.indexRows! <= 1024, JSON.stringify(plan));
});

test("an index of the query's own prefix serves a filtered sort if the prefix has enough keys", async () => {
  const world = await indexedWorld(ONE_PARTITION);
  const values = valuesOf(6000, (at) => ({ at, kind: at % 4, digit: at % 10 }), ONE_PARTITION);
  const request = { prefix: ONE_PARTITION, filter: { digit: 3 }, sort: ['-at'], limit: 50 };
  await fill(world, values.slice(0, 1000));
  assert.equal((await planOf(world, request)).index, null);
  await fill(world, values.slice(1000));
  assert.deepEqual(await planOf(world, request), { index: 'at', sortsInMemory: false, examined: 497 });
  assert.equal((await planOf(world, { ...request, filter: { digit: 11 } })).index, null);
});

test('a tiny tenant keeps its shared index for a $regex anywhere in the filter, but not for that text', async () => {
  const world = await indexedWorld(ONE_PARTITION);
  const prefix = `${ONE_PARTITION}own:`;
  await fill(
    world,
    valuesOf(20, (at) => ({ at, kind: at }), prefix),
  );
  const indexFor = async (filter: Filter): Promise<string | null> =>
    (await planOf(world, { prefix, filter: { kind: 3, ...filter } })).index;
  assert.equal(await indexFor({ $or: [{ a: 1 }, { tags: { $not: { $elemMatch: { $regex: 'x' } } } }] }), 'kind');
  assert.equal(await indexFor({ note: '$regex' }), null);
  assert.equal(await indexFor({ note: { $in: ['{"$regex":"x"}'] } }), null);
  assert.equal(await indexFor({ 'note.$regex': 1 }), null);
  assert.equal(await indexFor({ 'a"$regex': 1 }), null);
});
