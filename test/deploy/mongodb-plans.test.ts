// With the same indexes, no query of a shop may examine ten times as many keys as MongoDB's `explain` reports.
// CAIRN_TEST_FIRST_SEED chooses other values and queries.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startMongo } from '../../bench/runner/mongodb.ts';
import type { QueryJson } from '../../sim/checkers/queries/request-json.ts';
import { Prng } from '../../sim/prng.ts';
import type { Filter } from '../../src/base/query-json.ts';
import { createIndexes, fill, ROOMY, valuesOf } from '../database/queries/planner/indexed-world.ts';
import { query, QueryWorld } from '../database/queries/query-world.ts';
import { afterwards, temporaryDirectory } from '../integration/data-directory.ts';
import { missing } from './tool.ts';

const SEED = Number(process.env['CAIRN_TEST_FIRST_SEED'] ?? 1);
const ORDERS = 6000;
const QUERIES = 200;
const MAX_RATIO = 10;
/** So few keys cost about as much as planning. MongoDB also counts no seek that leaves its range. */
const FEW_KEYS = 50;
const INDEXES = [
  ['customer', 'createdAt'],
  ['createdAt'],
  ['email'],
  ['status', 'cents'],
  ['items.sku[]'],
  ['tags[]', 'createdAt'],
  ['city', 'scores[]'],
  ['coupon'],
];
const SORTS = [[], [], [], ['-createdAt'], ['createdAt'], ['-cents'], ['email']];

const timeOf = (n: number): string => new Date(Date.UTC(2026, 0, 1) + n * 3_600_000).toISOString();

function orderOf(prng: Prng, n: number): object {
  const some = <T>(most: number, make: () => T): T[] => Array.from({ length: prng.between(0, most) }, make);
  return {
    customer: `c${prng.below(300)}`,
    email: `buyer${n}@example.com`,
    status: prng.chance(0.97) ? 'closed' : prng.pick(['open', 'paid', 'sent']),
    createdAt: timeOf(n),
    city: `city${prng.below(100)}`,
    cents: prng.below(100_000),
    tags: [...(prng.chance(0.7) ? ['web'] : []), ...some(2, () => `tag${prng.below(200)}`)],
    scores: some(3, () => prng.below(1000)),
    items: some(4, () => ({ sku: `sku${1000 + prng.below(2000)}`, count: prng.between(1, 5) })),
    ...(prng.chance(0.01) && { coupon: `save${prng.below(20)}` }),
  };
}

function conditionsOf(prng: Prng): Record<string, Filter> {
  const [n, score, sku] = [prng.below(ORDERS), prng.below(1000), 1000 + prng.below(1990)];
  const [customer, city, tag] = [`c${prng.below(300)}`, `city${prng.below(100)}`, `tag${prng.below(200)}`];
  return {
    equality: prng.pick<Filter>([{ customer }, { email: `buyer${n}@example.com` }, { status: 'open' }]),
    'common value': prng.pick<Filter>([{ status: 'closed' }, { tags: 'web' }, { coupon: null }]),
    list: { customer: { $in: Array.from({ length: prng.pick([3, 30]) }, () => `c${prng.below(300)}`) } },
    range: { createdAt: prng.pick([{ $gte: timeOf(n), $lt: timeOf(n + 48) }, { $gt: timeOf(n) }]) },
    'later field': { cents: { $gte: 100 * score } },
    exclusion: prng.pick<Filter>([{ status: { $ne: 'closed' } }, { status: { $nin: ['closed', 'sent'] } }]),
    presence: { coupon: prng.pick([{ $ne: null }, { $exists: true }]) },
    'negated range': { createdAt: { $not: { $gte: timeOf(score >> 3) } } },
    prefix: { email: { $regex: `^buyer${score}${prng.pick(['', '.*com$', '[0-4]', '@example\\.com$'])}` } },
    'prefix of times': { createdAt: { $regex: `^${timeOf(n).slice(0, 10)}` } },
    element: prng.pick<Filter>([{ tags: tag }, { 'items.sku': `sku${sku}` }, { tags: { $in: [tag, 'tag0'] } }]),
    'all elements': { tags: { $all: ['web', tag] } },
    'prefix of elements': { 'items.sku': { $regex: `^sku${Math.floor(sku / 10)}` } },
    'open range of elements': { 'items.sku': { $gte: 'sku1', $lt: `sku${1000 + (score >> 5)}` } },
    'one element': { items: { $elemMatch: { sku: `sku${sku}`, count: { $gte: 2 } } } },
    'range of one element': prng.pick<Filter>([
      { items: { $elemMatch: { sku: { $gte: `sku${sku}`, $lte: `sku${sku + 5}` } } } },
      { city, scores: { $elemMatch: { $gte: score, $lt: score + 100 } } },
    ]),
    'field before an array': { city },
    'whole array': { tags: ['web', tag] },
    alternatives: { $or: [{ customer }, prng.pick<Filter>([{ tags: tag }, { email: { $regex: `^buyer${score}` } }])] },
    'alternatives of one element': { items: { $elemMatch: { $or: [{ sku: `sku${sku}` }, { sku: `sku${sku + 1}` }] } } },
  };
}

test('queries examine about as many keys as in MongoDB', { skip: missing('mongod') }, async (t) => {
  const mongo = await startMongo(temporaryDirectory(t));
  afterwards(t, () => mongo.stop());
  const prng = new Prng(SEED);
  const values = valuesOf(ORDERS, (n) => orderOf(prng, n));
  const orders = mongo.database.collection<{ _id: string }>('orders');
  await orders.insertMany(values.map(([_id, json]) => ({ _id, ...(JSON.parse(json) as object) })));
  await orders.createIndexes(
    INDEXES.map((fields) => ({ key: Object.fromEntries(fields.map((field) => [field.replace('[]', ''), 1])) })),
  );
  const world = await QueryWorld.start(1, { ...ROOMY, memtableSizeBytes: 32 << 20 });
  await fill(world, values, 200);
  await createIndexes(world, Object.fromEntries(INDEXES.map((fields, i) => [`i${i}`, { prefix: 'order:', fields }])));

  const worse: string[] = [];
  for (let i = 0; i < QUERIES; i++) {
    const conditions = Object.entries(conditionsOf(prng));
    const chosen = [conditions[i % conditions.length]!, ...(prng.chance(0.4) ? [prng.pick(conditions)] : [])];
    const filter = { $and: chosen.map(([, each]) => each) };
    const [sort, limit] = [prng.pick(SORTS), prng.pick([10, 100, 1000])];
    const order = sort.map((path): [string, 1 | -1] => [path.replace('-', ''), path.startsWith('-') ? -1 : 1]);
    const explained = await orders
      .find(filter as object)
      .sort(order)
      .limit(limit)
      .explain('executionStats');
    const { nReturned, totalKeysExamined, totalDocsExamined } = explained['executionStats'] as Record<string, number>;
    const request: QueryJson = { prefix: 'order:', filter, sort, limit, keysOnly: true };
    const { items, plan } = await world.run(query(world.service, request));
    const theirs = Math.max(totalKeysExamined!, totalDocsExamined!);
    const text = `${chosen.map(([kind]) => kind).join(' and ')}: ${JSON.stringify({ plan, theirs, request })}`;
    assert.equal(items.length, nReturned, text);
    // A range of elements has no order that a cursor could continue, so its first matches cannot end the read.
    const endsEarly = sort.length === 0 && nReturned === limit && /(?:range|prefix) of (?:one )?element/.test(text);
    if (!endsEarly && plan.examined! >= MAX_RATIO * Math.max(theirs, FEW_KEYS)) worse.push(text);
  }
  assert.ok(worse.length === 0, `seed ${SEED}:\n${worse.join('\n')}`);
});
