import assert from 'node:assert/strict';
import { before, test } from 'node:test';
import type { Filter } from '../../../../src/base/query-json.ts';
import type { QueryJson } from '../../../../sim/checkers/queries/request-json.ts';
import { SimRandom } from '../../../../sim/ports/sim-random.ts';
import { aggregate, keysOf, query, QueryWorld } from '../query-world.ts';
import { createIndexes, explain, fill, ROOMY, valuesOf } from './indexed-world.ts';

const prefix = 'order:';
const COUNT = 2400;
const order = (n: number): unknown => ({
  n,
  status: n % 10 === 0 ? 'open' : 'done',
  user: n % 200,
  tags: [`t${n % 50}`, 'all'],
  total: (n * 37) % 1000,
});

let world: QueryWorld;

before(async () => {
  world = await QueryWorld.start(1, ROOMY);
  await fill(world, valuesOf(COUNT, order));
  await createIndexes(world, {
    status: { prefix, fields: ['status', 'n'] },
    user: { prefix, fields: ['user'] },
    n: { prefix, fields: ['n'] },
    tags: { prefix, fields: ['tags[]'] },
    narrow: { prefix: 'order:001', fields: ['total'] },
    secret: { prefix: 'secret:', fields: ['user'] },
  });
});

const planOf = async (json: Omit<QueryJson, 'prefix'>): Promise<unknown[]> => {
  const { index, sortsInMemory, examined } = (await world.run(query(world.service, { prefix, ...json }))).plan;
  return [index, sortsInMemory, examined];
};

test('an index that has the order reads only the page, in both directions and on later pages', async () => {
  for (const sort of [['n'], ['-n'], ['status', '-n']]) {
    const pages = await world.pages(JSON.stringify({ prefix, filter: { status: 'open' }, sort, limit: 100 }));
    const plans = pages.map(({ plan }) => plan);
    assert.deepEqual(
      plans,
      [100, 100, 40].map((examined) => ({ index: 'status', sortsInMemory: false, examined })),
    );
  }
  assert.deepEqual(await planOf({ sort: ['-n'], limit: 3 }), ['n', false, 3]);
});

test('the ranges of an $in end as soon as the page is full of better items', async () => {
  const filter = { status: { $in: ['done', 'open'] } };
  assert.deepEqual(await planOf({ filter, sort: ['-n'], limit: 20, index: 'status' }), ['status', false, 38]);
});

test('an index with the first path of the order reads only the ties beyond the page', async () => {
  assert.deepEqual(await planOf({ sort: ['user', 'total'], limit: 13 }), ['user', true, 24]);
});

test('the index with the fewest rows wins, and a scan where the filter keeps most keys', async () => {
  assert.deepEqual(await planOf({ filter: { status: 'open', user: 10 } }), ['user', false, 12]);
  assert.deepEqual(await planOf({ filter: { user: 7, n: 7 } }), ['n', false, 1]);
  assert.deepEqual(await planOf({ filter: { tags: 't7' } }), ['tags', false, 48]);
  assert.deepEqual(await planOf({ filter: { n: { $gte: COUNT - 200 } } }), ['n', false, 100]);
  assert.equal((await planOf({ filter: { status: 'done' } }))[0], null);
  assert.equal((await planOf({ filter: { tags: 'all' } }))[0], null);
  const countBy = async (filter: Filter): Promise<unknown> =>
    (await world.run(aggregate(world.service, { prefix, filter }))).plan;
  assert.deepEqual(await countBy({ status: 'open' }), { index: 'status', examined: 240 });
  assert.deepEqual(await countBy({ n: { $gt: 300 }, total: { $ne: -1 } }), { index: null, examined: COUNT });
});

test('an index wins with any number of rows if an aggregate needs no value', async () => {
  const planBy = async (filter: Filter, ...groupBy: string[]): Promise<unknown> =>
    (await world.run(aggregate(world.service, { prefix, filter, groupBy }))).plan;
  assert.deepEqual(await planBy({ n: { $gt: 300 } }), { index: 'n', examined: COUNT - 301 });
  assert.deepEqual(await planBy({ tags: 'all' }), { index: 'tags', examined: COUNT });
  assert.deepEqual(await planBy({}, 'status', 'n'), { index: 'status', examined: COUNT });
  assert.deepEqual(await planBy({ n: { $gt: 300 } }, 'user'), { index: null, examined: COUNT });
});

test('an only index wins with few rows even if all keys match, and loses with many', async () => {
  const planUnder = async (start: string): Promise<unknown[]> => {
    const { plan } = await world.run(query(world.service, { prefix: start, filter: { tags: 'all' } }));
    return [plan.index, plan.examined];
  };
  assert.deepEqual(await planUnder('order:0000'), ['tags', 10]);
  assert.deepEqual(await planUnder('order:000'), [null, 100]);
});

test('an index for the order loses where few keys match', async () => {
  assert.deepEqual(await planOf({ filter: { user: 7 }, sort: ['n'], limit: 10 }), ['user', true, 12]);
  assert.deepEqual(await planOf({ filter: { total: -1 }, sort: ['n'] }), [null, true, COUNT]);
  assert.equal((await planOf({ filter: { total: { $gt: 100 } }, sort: ['n'], limit: 10 }))[0], 'n');
});

test('a condition on a later field seeks over the rows that it refuses', async () => {
  const [index, , examined] = await planOf({ filter: { status: { $gt: 'a' }, n: 1005 }, index: 'status' });
  assert.ok(index === 'status' && Number(examined) < 30, `${Number(examined)} keys`);
});

test('the cost of an $in grows with its values, and not with the rows between them', async () => {
  for (const length of [16, 17, 100]) {
    const $in = Array.from({ length }, (_, i) => Math.floor((i * COUNT) / length));
    for (const sort of [[], ['n'], ['-n']]) {
      const page = await world.run(query(world.service, { prefix, filter: { n: { $in } }, sort }));
      assert.deepEqual([page.plan.index, page.items.length], ['n', length]);
      assert.ok(page.plan.examined! <= 5 * length, `${page.plan.examined} keys for ${length} values`);
      assert.equal(page.plan.examined! > length, length > 16, 'rows that were stepped over count as examined');
    }
  }
});

test('a long $in with a sort by the next field reads little more than each page', async () => {
  const $in = ['done', 'open', ...Array.from({ length: 20 }, (_, i) => `other${i}`)];
  for (const sort of [['n'], ['-n']]) {
    const request = { prefix, filter: { status: { $in } }, sort, limit: 200 };
    const pages = await world.pages(JSON.stringify({ ...request, index: 'status' }));
    const keys = valuesOf(COUNT, order).map(([key]) => key);
    assert.deepEqual(pages.flatMap(keysOf), sort[0] === 'n' ? keys : keys.reverse());
    for (const { plan } of pages) assert.ok(!plan.sortsInMemory && plan.examined! < 450, JSON.stringify(plan));
  }
});

test('the narrowest condition on the elements of an array is read', async () => {
  assert.deepEqual(await planOf({ filter: { tags: { $all: ['all', 't7'] } } }), ['tags', false, 48]);
  assert.deepEqual(await planOf({ filter: { tags: { $gt: 'a', $gte: 't9' } } }), ['tags', true, 48]);
  assert.deepEqual(await planOf({ filter: { tags: { $elemMatch: { $gt: 't47', $lt: 't49' } } } }), ['tags', true, 48]);
  assert.deepEqual(await planOf({ filter: { tags: { $regex: '^t48' } } }), ['tags', true, 48]);
});

test('a prefix and an exclusion read only their rows', async () => {
  assert.deepEqual(await planOf({ filter: { status: { $regex: '^op' } }, limit: 7 }), ['status', false, 7]);
  assert.deepEqual(await planOf({ filter: { n: { $not: { $gte: 5 } } }, sort: ['n'], limit: 5 }), ['n', false, 5]);
  const [index, , examined] = await planOf({ filter: { status: { $ne: 'done' } }, limit: 1000 });
  assert.ok(index === 'status' && Number(examined) < 250, `${Number(examined)} keys`);
});

test('an index is suggested for the elements that $elemMatch tests', async () => {
  const own = await QueryWorld.start(1, ROOMY);
  await own.fill(valuesOf(240, (n) => ({ items: [{ sku: `s${n}`, 'a.b': n }] })));
  for (const [$elemMatch, field] of [
    [{ sku: 's7', count: { $ne: 0 } }, 'items.sku[]'],
    [{ sku: { $regex: '^s23' } }, 'items.sku[]'],
    [{ '/a.b': { $gt: 100, $lt: 105 } }, '/items/a.b[]'],
  ] as const) {
    const { suggestedIndex } = await explain(own, { prefix, filter: { items: { $elemMatch } } });
    assert.deepEqual(suggestedIndex, { prefix, fields: [field] });
  }
});

test('explain gives a reason for each other index over the keys, and none of other prefixes', async () => {
  const { plan, rejected } = await explain(world, { prefix, filter: { user: 10, status: 'done' } });
  assert.deepEqual(plan, { index: 'user', sortsInMemory: false });
  const reasons = [
    /^n: the filter has no equality, range or prefix on its first field "n" outside of \$or$/,
    /^narrow: it has only the keys that begin with "order:001"/,
    /^status: it would read too many keys: index "user" is cheaper/,
    /^tags: .* must test "tags" with an equality, a range or a prefix$/,
  ];
  assert.equal(rejected.length, reasons.length);
  rejected.forEach(({ index, reason }, i) => assert.match(`${index}: ${reason}`, reasons[i]!));
});

test('a demanded index that is unknown or hidden is not found, and one that does not fit is refused', async () => {
  const demand = (index: string | boolean, maySee = true): Promise<unknown> =>
    world.run(query(world.service, { prefix, filter: { user: { $size: 1 } }, index }, { maySee: () => maySee }));
  await assert.rejects(demand('nothing'), { code: 'index_not_found' });
  await assert.rejects(demand('secret', false), { code: 'index_not_found' });
  await assert.rejects(demand('secret'), { code: 'index_refused', message: /only the keys that begin with "secret:"/ });
  await assert.rejects(demand('user'), { code: 'index_refused', message: /first field "user" outside of \$or/ });
  await assert.rejects(demand(true), { code: 'index_refused', message: /^no index can serve(?!.*secret)/ });
});

test('no index is suggested where none would help, or where it exists', async () => {
  const requests = [
    {},
    { filter: { total: { $gte: 100 } } },
    { filter: { total: { $ne: 5 } } },
    { filter: { $or: [{ total: 1 }, { total: 2 }] } },
    { filter: { status: 'open' } },
    { filter: { user: 3 }, index: false },
    { sort: ['tags'] },
  ];
  for (const request of requests) {
    assert.equal((await explain(world, { prefix, ...request })).suggestedIndex, undefined, JSON.stringify(request));
  }
});

test('the planner chooses a suggested index once it exists, and then suggests none', async () => {
  const random = new SimRandom(7);
  const pick = <T>(items: readonly T[]): T => items[random.below(items.length)]!;
  const conditions: Filter[] = [
    ...[{ status: 'open' }, { status: 'done' }, { user: 3 }, { user: { $in: [1, 2, 30] } }, { missing: null }],
    ...[{ tags: 't3' }, { tags: { $all: ['t3', 'all'] } }, { tags: { $gt: 't4' } }],
    ...[{ total: { $lt: 100 } }, { total: { $gt: 100 } }, { n: { $gte: 20, $lt: 60 } }],
  ];
  const own = await QueryWorld.start(1, ROOMY);
  await own.fill(valuesOf(240, order));
  await createIndexes(own, { wide: { prefix: '', fields: ['status'] } });
  let suggested = 0;
  for (let round = 0; round < 24; round++) {
    const filter = { $and: Array.from({ length: pick([1, 2, 3]) }, () => pick(conditions)) };
    const sort = pick([[], [], ['-n'], ['total', 'n'], ['user', '-n']]);
    const request = round % 4 === 0 ? { prefix, filter, compute: {} } : { prefix, filter, sort, limit: pick([1, 100]) };
    const { suggestedIndex } = await explain(own, request);
    if (suggestedIndex === undefined) continue;
    suggested++;
    await createIndexes(own, { suggested: suggestedIndex });
    const after = await explain(own, request);
    assert.deepEqual([after.plan.index, after.suggestedIndex], ['suggested', undefined], JSON.stringify(request));
    await own.run(own.nodes[0]!.indexes.remove('suggested'));
  }
  assert.ok(suggested >= 12, `only ${suggested} indexes were suggested`);
});

test('the keys of other prefixes under a wider index change no plan, count or reason', async () => {
  const own = await QueryWorld.start(1, ROOMY);
  await own.fill(valuesOf(100, order));
  await createIndexes(own, { user: { prefix: '', fields: ['user'] }, status: { prefix: '', fields: ['status', 'n'] } });
  const requests = [
    { filter: { user: 10, status: 'open' } },
    { filter: { status: 'open' }, sort: ['n'], limit: 3 },
    { sort: ['-user'], limit: 3 },
  ];
  const user = { isAdmin: () => false };
  const answers = async (): Promise<unknown[]> => {
    const all = [];
    for (const request of requests) {
      const page = await own.run(query(own.service, { prefix, ...request }, user));
      assert.notEqual(page.plan.index, null);
      all.push([keysOf(page), page.plan, await explain(own, { prefix, ...request }, user)]);
    }
    return all;
  };
  const alone = await answers();
  await own.fill(
    valuesOf(300, (n) => ({ n: 0, status: 'open', user: n % 3 === 0 ? [10] : 10 + (n % 3) * 99 }), 'other:'),
  );
  assert.deepEqual(await answers(), alone);
});
