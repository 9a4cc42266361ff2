// A real MongoDB is the oracle of filters, sorts and aggregates. CAIRN_TEST_FIRST_SEED chooses other ones.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { BSON, Decimal128, MongoServerError, type Collection, type Document } from 'mongodb';
import { startMongo } from '../../bench/runner/mongodb.ts';
import { Prng } from '../../sim/prng.ts';
import type { FilteredWriteStepJson } from '../../src/base/filtered-write-json.ts';
import type { GroupsJson, IndexJson } from '../../src/base/query-json.ts';
import type { QueryPageJson } from '../../sim/checkers/queries/request-json.ts';
import { sameNumber } from '../../src/encoding/json/decimal.ts';
import { runCli } from '../cli/run-cli.ts';
import { afterwards, inParallel, temporaryDirectory, until } from '../integration/data-directory.ts';
import { call, keepAliveAgent } from '../integration/http-call.ts';
import { startInProcess } from '../integration/node-in-process.ts';
import { PATH_INDEXES, RandomPaths, type PathQuestion } from './random-paths.ts';
import { RandomQuestions, type JsonObject } from './random-questions.ts';
import { missing } from './tool.ts';

const SEED = Number(process.env['CAIRN_TEST_FIRST_SEED'] ?? 1);
const VALUES = 300;
const FILTERS = 3000;
const SORTS = 1000;
const AGGREGATES = 200;
const PROJECTIONS = 100;
const TOP_GROUPS = 60;
const FILTERED_WRITES = 30;
const UNIONS = 100;
const POSITIONS = 150;
const PATH_VALUES = 150;
const PATH_FILTERS = 1000;
const PATH_SORTS = 400;
const AT_ONCE = 8;
const INDEXES = [
  ['a'],
  ['a[]', 'n'],
  ['b.a[]'],
  ['c[]'],
  ['n', 's'],
  ['mixed'],
  ['s', '$.pair[1]'],
  ['flag', 'inner.n'],
];

const REJECTED = 'rejected';

interface Difference {
  readonly row: string;
  readonly values: readonly object[];
  readonly filter?: object;
  readonly sort?: readonly string[];
  readonly cairn: readonly number[] | typeof REJECTED;
  readonly mongo: readonly number[] | typeof REJECTED;
}

/** The rows of the guide's table, by their first column. `cairn` and `mongo` are the places of the values found. */
const DIFFERENCES: readonly Difference[] = [
  { row: 'the order of types', values: [{ a: 1 }, { a: true }], sort: ['a'], cairn: [1, 0], mongo: [0, 1] },
  { row: 'sorting by an empty array', values: [{ a: null }, { a: [] }], sort: ['a'], cairn: [0, 1], mongo: [1, 0] },
  {
    row: 'sorting by an object, or by an array within an array',
    values: [{ a: [[2]] }, { a: [[1]] }],
    sort: ['a'],
    cairn: [0, 1],
    mongo: [1, 0],
  },
  {
    row: 'sorting by two paths with arrays',
    values: [{ a: [1], b: [1] }],
    sort: ['a', 'b'],
    cairn: [0],
    mongo: REJECTED,
  },
  {
    row: 'sorting by two paths with arrays',
    values: [
      { a: [{ b: 1, c: 2 }] },
      {
        a: [
          { b: 1, c: 3 },
          { b: 2, c: 1 },
        ],
      },
    ],
    sort: ['a.b', 'a.c'],
    cairn: [1, 0],
    mongo: [0, 1],
  },
  {
    row: 'sorting by an object, or by an array within an array',
    values: [{ a: { b: 2 } }, { a: { b: 1 } }],
    sort: ['a'],
    cairn: [0, 1],
    mongo: [1, 0],
  },
  ...['a.1', '$.a[1]'].flatMap((path) => [
    {
      row: 'a position beyond the end of an array',
      values: [{ a: [1] }],
      filter: { [path]: null },
      cairn: [0],
      mongo: [],
    },
    {
      row: 'a position beyond the end of an array',
      values: [{ a: [1, 2] }],
      filter: { [`${path}.b`]: null },
      cairn: [0],
      mongo: [],
    },
    {
      row: 'a position in an array of objects',
      values: [{ a: [1, { b: 1 }] }],
      filter: { [`${path}.b`]: null },
      cairn: [],
      mongo: [0],
    },
    { row: 'an array at a position', values: [{ a: [0, [1]] }], filter: { [path]: 1 }, cairn: [0], mongo: [] },
    {
      row: 'an array at a position',
      values: [{ a: [0, 2] }, { a: [0, [1]] }],
      sort: [path],
      cairn: [1, 0],
      mongo: [0, 1],
    },
  ]),
  {
    row: 'a position in an array of objects',
    values: [{ a: [{ 0: 1 }] }],
    filter: { 'a.0.0': 1 },
    cairn: [],
    mongo: [0],
  },
  { row: 'a position in an array of objects', values: [{ a: [{ 0: 1 }] }], sort: ['a.0'], cairn: [0], mongo: REJECTED },
  {
    row: 'a position in an array of objects',
    values: [{ a: [[{ 0: 1 }]] }],
    filter: { a: { $elemMatch: { 0: 1 } } },
    cairn: [0],
    mongo: [],
  },
  {
    row: 'a time as a string',
    values: [{ a: '2027-01-09T10:00:00Z' }, { a: '2027-01-09T10:00:00.5Z' }],
    sort: ['a'],
    cairn: [0, 1],
    mongo: [1, 0],
  },
  { row: 'equal objects', values: [{ a: { b: 1, c: 1 } }], filter: { a: { c: 1, b: 1 } }, cairn: [0], mongo: [] },
  { row: 'operands', values: [{ a: [2] }], filter: { a: { $gt: [1] } }, cairn: REJECTED, mongo: [0] },
  { row: 'operands', values: [{ a: true }], filter: { a: { $gt: false } }, cairn: REJECTED, mongo: [0] },
  { row: '`$regex`', values: [{ a: 'aa' }], filter: { a: { $regex: '(a)\\1' } }, cairn: REJECTED, mongo: [0] },
];

type Item = { readonly key: string; readonly value?: object };
type Values = Collection<{ _id: string }>;

/** Rewrites each path such as `$.a[0].b` to MongoDB's `a.0.b`. */
function withDottedPositions<T>(json: T): T {
  const dotted = (_: string, path: string): string => path.replaceAll(/\[(\d+)\]/g, '.$1');
  return JSON.parse(JSON.stringify(json).replaceAll(/\$\.([^"]+)/g, dotted)) as T;
}

async function keysOfMongo(values: Values, filter: Document, sort: readonly string[] = []): Promise<string[]> {
  const order = withDottedPositions(sort).map(
    (path) => [path.replace(/^-/, ''), path.startsWith('-') ? -1 : 1] as [string, 1 | -1],
  );
  const cursor = values.find(withDottedPositions(filter), { projection: { _id: 1 }, batchSize: VALUES + 1 });
  return (await cursor.sort([...order, ['_id', order.at(-1)?.[1] ?? 1]]).toArray()).map(({ _id }) => _id);
}

test('Cairn and MongoDB', { skip: missing('mongod') }, async (t) => {
  const mongo = await startMongo(temporaryDirectory(t));
  afterwards(t, () => mongo.stop());
  const node = await startInProcess(temporaryDirectory(t), ['--partitions', '8']);
  afterwards(t, () => node.stop());
  const agent = keepAliveAgent();
  afterwards(t, () => agent.destroy());
  const send = (method: string, path: string, body?: unknown) =>
    call(agent, node.httpPort, method, `/api/v1/${path}`, JSON.stringify(body));

  async function ask<T>(method: string, path: string, request?: unknown): Promise<T> {
    const { status, body } = await send(method, path, request);
    assert.ok(status < 300, `${JSON.stringify(request)}: ${body}`);
    return JSON.parse(body) as T;
  }

  async function store(prefix: string, values: readonly object[]): Promise<Values> {
    await ask('POST', 'kv/batch', Object.fromEntries(values.map((value, i) => [`${prefix}${i}`, value])));
    const collection: Values = mongo.database.collection(prefix);
    await collection.insertMany(values.map((value, i) => ({ _id: `${prefix}${i}`, ...value })));
    return collection;
  }

  async function itemsOfCairn(query: object): Promise<Item[]> {
    const items: Item[] = [];
    let cursor: string | undefined;
    do {
      const page = await ask<QueryPageJson<Item>>('POST', 'query', { ...query, cursor });
      items.push(...page.items);
      cursor = page.cursor;
    } while (cursor !== undefined);
    return items;
  }

  async function keysOfCairn(query: object): Promise<string[]> {
    return (await itemsOfCairn({ ...query, keysOnly: true })).map(({ key }) => key);
  }

  const questions = new RandomQuestions(new Prng(SEED));
  const values = await store(
    'v:',
    Array.from({ length: VALUES }, () => questions.value()),
  );
  const paths = new RandomPaths(new Prng(SEED), PATH_VALUES);
  const nested = await store('p:', paths.values);
  for (const [i, fields] of PATH_INDEXES.entries()) await ask('PUT', `indexes/p${i}`, { prefix: 'p:', fields });
  for (const [i, fields] of INDEXES.entries()) await ask('PUT', `indexes/i${i}`, { prefix: 'v:', fields });
  await until('the indexes are ready', async () =>
    (await ask<{ items: IndexJson[] }>('GET', 'indexes')).items.every(({ state }) => state === 'ready'),
  );

  /** Asks by a scan, and by an index if one fits. Without `sort` the order does not count. */
  async function compare(
    filter: JsonObject,
    sort?: string[],
  ): Promise<{ found: number; hasIndex: boolean; isUnion: boolean }> {
    const query = { prefix: 'v:', filter, sort, limit: sort === undefined ? VALUES : 70 };
    const [expected, explained] = await Promise.all([
      keysOfMongo(values, filter, sort),
      send('POST', 'query', { ...query, index: true, explain: true }),
    ]);
    const hasIndex = explained.status === 200 && !explained.body.includes('"index":null');
    for (const index of hasIndex ? [false, true] : [false]) {
      const found = await keysOfCairn({ ...query, index });
      if (sort === undefined) found.sort();
      assert.deepEqual(found, expected, `seed ${SEED}: ${JSON.stringify({ ...query, index })}`);
    }
    return { found: expected.length, hasIndex, isUnion: explained.body.includes('"indexes":') };
  }

  await t.test('find the same keys for random filters, by a scan and by an index', async () => {
    const results: { found: number; hasIndex: boolean }[] = [];
    await inParallel(FILTERS, AT_ONCE, async () => void results.push(await compare(questions.filter())));
    assert.ok(results.filter(({ found }) => found > 0 && found < VALUES).length > FILTERS / 2);
    assert.ok(results.filter(({ found, hasIndex }) => hasIndex && found > 0).length > FILTERS / 20);
  });

  await t.test('give the same order for random sorts, over several pages', async () => {
    let byIndex = 0;
    await inParallel(SORTS, AT_ONCE, async (i) => {
      if ((await compare(i % 4 === 0 ? {} : questions.filter(), questions.sort())).hasIndex) byIndex++;
    });
    assert.ok(byIndex > SORTS / 10);
  });

  await t.test('give the same groups, counts, sums, minimums and maximums', async () => {
    const compute = { sum: { $sum: 'cents' }, min: { $min: 'mixed' }, max: { $max: 'mixed' } };
    for (let i = 0; i < AGGREGATES; i++) {
      const filter = questions.filter();
      const by = questions.sort()[0]!.replace(/^-/, '');
      const group = {
        _id: `$${by}`,
        count: { $sum: 1 },
        sum: { $sum: '$cents' },
        min: { $min: '$mixed' },
        max: { $max: '$mixed' },
      };
      const expected = await values.aggregate([{ $match: filter }, { $group: group }, { $sort: { _id: 1 } }]).toArray();
      const { groups } = await ask<GroupsJson>('POST', 'aggregate', { prefix: 'v:', filter, groupBy: [by], compute });
      // A sum of no numbers is null in Cairn.
      const found = groups.map((each) => ({
        _id: each.by[0],
        count: each.count,
        ...each.values,
        sum: each.values['sum'] ?? 0,
      }));
      assert.deepEqual(found, expected, `seed ${SEED}: ${JSON.stringify({ filter, by })}`);
    }
  });

  await t.test('project the same members in the same order, by a scan and by an index', async () => {
    await inParallel(PROJECTIONS, AT_ONCE, async (i) => {
      const fields = questions.fields();
      // A sorted scan, a sorted index read, and an equality that an index row proves.
      const { filter, sort, index } = [
        { filter: questions.filter(), sort: questions.sort(), index: false },
        { filter: {}, sort: ['-n', '-s'], index: true },
        { filter: { n: 1, s: 'a' }, sort: [], index: 'i4' },
      ][i % 3]!;
      const projection = Object.fromEntries(fields.map((path) => [path, 1]));
      const projected = await values.find(filter, { projection }).toArray();
      const texts = new Map(projected.map(({ _id, ...value }) => [_id, JSON.stringify(value)]));
      const query = { prefix: 'v:', filter, sort, index, fields, limit: 120 };
      assert.deepEqual(
        (await itemsOfCairn(query)).map(({ key, value }) => [key, JSON.stringify(value)]),
        (await keysOfMongo(values, filter, sort)).map((key) => [key, texts.get(key)]),
        `seed ${SEED}: ${JSON.stringify(query)}`,
      );
    });
  });

  await t.test('give the same first groups', async () => {
    const compute = { mean: { $avg: 'cents' }, max: { $max: 'mixed' } };
    const group = {
      _id: { n: { $ifNull: ['$n', null] }, s: { $ifNull: ['$s', null] } },
      count: { $sum: 1 },
      mean: { $avg: '$cents' },
      max: { $max: '$mixed' },
    };
    const orders = [
      { sort: ['-count'], $sort: { count: -1, _id: 1 } },
      { sort: ['mean'], $sort: { mean: 1, _id: 1 } },
      { sort: ['-max', 'count', '-mean'], $sort: { max: -1, count: 1, mean: -1, _id: 1 } },
      { sort: ['-s', 'max'], $sort: { '_id.s': -1, max: 1, _id: 1 } },
      { sort: [], $sort: { _id: 1 } },
    ];
    await inParallel(TOP_GROUPS, AT_ONCE, async (i) => {
      const { sort, $sort } = orders[i % orders.length]!;
      const request = { prefix: 'v:', filter: questions.filter(), groupBy: ['n', 's'], compute, sort, limit: i + 1 };
      const pipeline = [{ $match: request.filter }, { $group: group }, { $sort }, { $limit: request.limit }];
      const { groups } = await ask<GroupsJson>('POST', 'aggregate', request);
      assert.deepEqual(
        groups.map(({ by: [n, s], count, values: results }) => ({ _id: { n, s }, count, ...results })),
        await values.aggregate(pipeline).toArray(),
        `seed ${SEED}: ${JSON.stringify(request)}`,
      );
    });
  });

  await t.test('have the same values after patches and deletes by random filters', async () => {
    const prefix = 'w:';
    await ask('PUT', 'indexes/written', { prefix, fields: ['n'] });
    let total = 0;
    for (let round = 0; round < FILTERED_WRITES; round++) {
      const collection = await store(
        prefix,
        Array.from({ length: 40 }, () => questions.value()),
      );
      // Cairn rejects a delete without any condition.
      const [toPatch, toDelete] = [questions.filter(), { $and: [questions.filter(), { absent: null }] }];
      const what = `seed ${SEED}: ${JSON.stringify({ toPatch, toDelete })}`;
      const patch = { n: round, s: null, added: { round } };
      const patched = await ask<FilteredWriteStepJson>('POST', 'query/patch', { prefix, filter: toPatch, patch });
      const deleted = await ask<FilteredWriteStepJson>('POST', 'query/delete', { prefix, filter: toDelete });
      const { matchedCount } = await collection.updateMany(toPatch, {
        $set: { n: round, 'added.round': round },
        $unset: { s: '' },
      });
      const { deletedCount } = await collection.deleteMany(toDelete);
      assert.deepEqual([patched.changed, deleted.changed], [matchedCount, deletedCount], what);
      const { items } = await ask<QueryPageJson<{ key: string; value: object }>>('POST', 'query', {
        prefix,
        index: false,
      });
      const expected: unknown = JSON.parse(JSON.stringify(await collection.find().sort('_id').toArray()));
      assert.deepEqual(
        items.map(({ key, value }) => ({ _id: key, ...value })),
        expected,
        what,
      );
      await collection.deleteMany({});
      total += Math.min(matchedCount, deletedCount);
    }
    assert.ok(total > 0);
  });

  await t.test('agree on ranges of dates and sums of decimals after an import of Extended JSON', async () => {
    // The relaxed form omits zero milliseconds, and writes a date before 1970 as a number.
    const dates = [-1e12, -1000, 0, 1e11, 1.7e12].flatMap((ms) => [0, 1, 500, -1].map((more) => new Date(ms + more)));
    const totals = ['0.10', '0.20', '-19.99', '12345678901234567890.01', '1.5E+3', '1E-7'];
    const orders = mongo.database.collection('orders');
    await orders.insertMany(dates.map((at, i) => ({ at, total: Decimal128.fromString(totals[i % totals.length]!) })));
    const cairn = async (words: readonly string[], input?: string): Promise<string> => {
      const { code, out, err } = await runCli([...words, '--endpoints', `127.0.0.1:${node.clientPort}`], input);
      assert.equal(code, 0, err);
      return out.trim();
    };
    for (const relaxed of [true, false]) {
      const prefix = relaxed ? 'relaxed:' : 'canonical:';
      const lines = (await orders.find().toArray()).map((order) => BSON.EJSON.stringify(order, { relaxed }));
      await cairn(['import', '--key', `${prefix}{_id}`, '--extended-json', 'unwrap'], lines.join('\n'));
      for (const from of [0, 5, 8, 11, 14, 16].map((i) => dates[i]!)) {
        const $match = { at: { $gt: from, $lte: dates[17]! } };
        const found = await orders.find($match).sort('at').toArray();
        const keys = found.map(({ _id }) => prefix + _id.toHexString());
        assert.deepEqual(await keysOfCairn({ prefix, filter: $match, sort: ['at'] }), keys);
        const group = await orders.aggregate([{ $match }, { $group: { _id: null, sum: { $sum: '$total' } } }]).next();
        const filter = `{at: {$gt: '${from.toISOString()}', $lte: '${dates[17]!.toISOString()}'}}`;
        const sum = (await cairn(['aggregate', prefix, filter, '--sum', 'total', '-o', 'raw'])).split('\t').at(-1)!;
        assert.ok(sameNumber(sum, String(group!['sum'])), `${filter}: ${sum} and ${group!['sum']}`);
      }
    }
  });

  await t.test('find the same keys in the same order for an $or with an index for each branch', async () => {
    let byUnion = 0;
    await inParallel(UNIONS, AT_ONCE, async (i) => {
      const filter = questions.union(['a', 'n', 's', 'mixed']);
      const { found, isUnion } = await compare(filter, i % 2 === 0 ? undefined : questions.sort());
      if (isUnion && found > 0) byUnion++;
    });
    assert.ok(byUnion > UNIONS / 2);
  });

  await t.test('find the same keys in the same order by array positions', async () => {
    await inParallel(POSITIONS, AT_ONCE, async (i) => {
      await compare(questions.positionFilter(), [undefined, ['$.pair[0]'], ['-$.pair[1]', 'n']][i % 3]);
    });
  });

  /** Compares a scan with MongoDB on the comparable values, and an index with the scan on all values. */
  async function compareByPaths(count: number, next: () => PathQuestion): Promise<void> {
    let [compared, selective, byIndex] = [0, 0, 0];
    await inParallel(count, AT_ONCE, async () => {
      const { filter, sort, isComparable } = next();
      const query = { prefix: 'p:', filter, sort, limit: sort === undefined ? PATH_VALUES : 60 };
      const comparable = new Set(paths.values.flatMap((value, i) => (isComparable(value) ? `p:${i}` : [])));
      const inOrder = (keys: string[]): string[] => (sort === undefined ? keys.sort() : keys);
      const [expected, scanned, explained] = await Promise.all([
        keysOfMongo(nested, { ...filter, _id: { $in: [...comparable] } }, sort),
        keysOfCairn({ ...query, index: false }).then(inOrder),
        send('POST', 'query', { ...query, index: true, explain: true }),
      ]);
      const found = scanned.filter((key) => comparable.has(key));
      const place = (found.length < expected.length ? expected : found).findIndex((_, i) => found[i] !== expected[i]);
      const differing = [found[place], expected[place]].map((key) => key && paths.values[Number(key.slice(2))]);
      const what = `seed ${SEED}: ${JSON.stringify(query)}`;
      assert.deepEqual(found, expected, `${what}: Cairn and MongoDB continue with ${JSON.stringify(differing)}`);
      compared += comparable.size;
      if (found.length > 0 && (sort !== undefined || found.length < comparable.size)) selective++;
      if (explained.status !== 200 || explained.body.includes('"index":null')) return;
      assert.deepEqual(inOrder(await keysOfCairn({ ...query, index: true })), scanned, what);
      byIndex++;
    });
    t.diagnostic(`${count} questions compared ${compared} values: ${selective} selective, ${byIndex} by an index`);
    assert.ok(compared > (count * PATH_VALUES) / 3 && selective > count / 3 && byIndex > count / 20);
  }

  await t.test('find the same keys for numbers in paths, and for objects and arrays as operands', () =>
    compareByPaths(PATH_FILTERS, () => paths.filter()),
  );

  await t.test('give the same order for sorts through arrays and by numbers in paths, in both directions', () =>
    compareByPaths(PATH_SORTS, () => paths.sort()),
  );

  await t.test('differ as the guide says', async () => {
    const guide = readFileSync('docs/guides/queries.md', 'utf8');
    for (const [i, { row, filter = {}, sort, ...expected }] of DIFFERENCES.entries()) {
      const prefix = `d${i}:`;
      const keysAt = (places: readonly number[]) => places.map((place) => `${prefix}${place}`);
      const collection = await store(prefix, expected.values);
      if (expected.mongo === REJECTED)
        await assert.rejects(keysOfMongo(collection, filter, sort), MongoServerError, row);
      else assert.deepEqual(await keysOfMongo(collection, filter, sort), keysAt(expected.mongo), row);
      const query = { prefix, filter, sort };
      if (expected.cairn === REJECTED) assert.equal((await send('POST', 'query', query)).status, 400, row);
      else assert.deepEqual(await keysOfCairn(query), keysAt(expected.cairn), row);
      assert.ok(guide.includes(`| ${row} |`), `expected a row "${row}" in docs/guides/queries.md`);
    }
  });
});
