// A query is right, or it is refused. The partitions are spread over three nodes, so ranks and errors cross nodes.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { modelCompare } from '../../../sim/checkers/queries/filter-model.ts';
import { collectorOf, type PageCollector } from '../../../src/database/queries/collector.ts';
import { scanPlanOf } from '../../../src/database/queries/plan.ts';
import { encodeQueryCursor } from '../../../src/database/queries/query-cursor.ts';
import { operandKey } from '../../../src/encoding/json/filter/order-key.ts';
import { parseQuery } from '../../../src/encoding/json/query/parse-request.ts';
import { createIndexes, fill, ROOMY, valuesOf } from './planner/indexed-world.ts';
import { aggregate, keysOf, query, QueryWorld, TINY } from './query-world.ts';

const prefix = 'order:';
const STEM = 'x'.repeat(256);

async function worldWith(values: readonly (readonly [string, string])[], fields = ['a', 'n']): Promise<QueryWorld> {
  const world = await QueryWorld.start(3, { ...ROOMY, replicationFactor: 1, tuning: { ...ROOMY.tuning, ...TINY } });
  await createIndexes(world, { fields: { prefix, fields } });
  await fill(world, values, 4);
  return world;
}

test('long strings and numbers sort by all their bytes, with and without an index, across pages', async () => {
  const strings = ['c', '', 'b', 'é', 'a'.repeat(3000), 'b', `a${'z'.repeat(9000)}`].map((end) => `"${STEM}${end}"`);
  const numbers = ['3', '', '1'].flatMap((end) => [`0.${'7'.repeat(256)}${end}`, `-0.${'7'.repeat(256)}${end}`]);
  const rows = [...strings, `"${STEM}\\u0061"`, '"x"', '"y"', ...numbers]
    .flatMap((a) => [a, a])
    .map((a, i) => ({ key: `${prefix}${10 + i}`, a, n: (i * 5) % 3 }));
  const world = await worldWith(rows.map(({ key, a, n }) => [key, `{"a":${a},"n":${n}}`]));
  for (const [sort, aSign, nSign] of [
    [['a'], 1, 0],
    [['-a'], -1, 0],
    [['a', 'n'], 1, 1],
    [['-a', '-n'], -1, -1],
    [['a', '-n'], 1, -1],
  ] as const) {
    const expected = rows.toSorted(
      (x, y) => aSign * modelCompare(x.a, y.a) || nSign * (x.n - y.n) || (nSign || aSign) * (x.key < y.key ? -1 : 1),
    );
    for (const [index, limit] of [
      [false, 1],
      [false, 100],
      [true, 1],
      [true, 5],
    ]) {
      const request = JSON.stringify({ prefix, sort, index, limit, keysOnly: true });
      assert.deepEqual(
        (await world.pages(request)).flatMap(keysOf),
        expected.map(({ key }) => key),
        request,
      );
    }
  }
});

test('groups, $min and $max tell long strings apart', async () => {
  const world = await worldWith(valuesOf(3, (n) => ({ a: STEM + 'cab'[n]! })));
  const compute = { min: { $min: 'a' }, max: { $max: 'a' } };
  for (const index of [false, true]) {
    const selection = { prefix, index, filter: { a: { $gte: STEM } } };
    const { groups } = await world.run(aggregate(world.service, { ...selection, groupBy: ['a'], sort: ['-a'] }));
    assert.deepEqual(
      groups.map(({ by }) => by[0]),
      [`${STEM}c`, `${STEM}b`, `${STEM}a`],
    );
    const whole = await world.run(aggregate(world.service, { ...selection, compute }));
    assert.deepEqual(whole.groups[0]!.values, { min: `${STEM}a`, max: `${STEM}c` });
  }
});

test('a sort is refused if two strings differ only beyond what a cursor can carry', async () => {
  const world = await worldWith(valuesOf(2, (n) => ({ a: 'x'.repeat(5000) + n })));
  for (const index of [false, true]) {
    const sorting = query(world.service, { prefix, sort: ['a'], limit: 1, index });
    await assert.rejects(world.run(sorting), { code: 'too_large', message: /cannot be sorted/ });
  }
  const unsorted = await world.run(query(world.service, { prefix, filter: { a: { $gt: '' } }, index: true }));
  assert.equal(unsorted.items.length, 2);
});

test('later paths order the keys whose long strings are equal, wherever those strings end', async () => {
  const lengths = [300, 3320, 3321, 3322, 3578, 3579, 3580, 3833, 3835, 3836, 3837, 3840, 3842, 5000];
  const rows = lengths.flatMap((length, kind) =>
    [2, 0, 1].map((n) => ({ a: 'abcdefghijklmn'[kind]!.repeat(length), b: String(n % 2).repeat(5000), n })),
  );
  const world = await worldWith(valuesOf(rows.length, (i) => rows[i]!));
  const keys = valuesOf(rows.length, () => null).map(([key]) => key);
  for (const [sort, ns] of [
    [
      ['a', '-n'],
      [2, 1, 0],
    ],
    [
      ['a', 'b', 'n'],
      [0, 2, 1],
    ],
    [
      ['a', '-b', '-n'],
      [1, 2, 0],
    ],
  ] as const) {
    const expected = lengths.flatMap((_, kind) => ns.map((n) => keys[3 * kind + ((n + 1) % 3)]));
    for (const index of [false, true]) {
      const request = JSON.stringify({ prefix, sort, index, limit: 7, keysOnly: true, filter: { a: { $gt: '' } } });
      assert.deepEqual((await world.pages(request)).flatMap(keysOf), expected, request);
    }
  }
});

test('a sort is refused if a later long string differs only beyond what a cursor can carry', async () => {
  const world = await worldWith(valuesOf(2, (n) => ({ a: 'x'.repeat(5000), b: 'y'.repeat(5000) + n })));
  await assert.rejects(world.run(query(world.service, { prefix, sort: ['a', 'b'] })), { code: 'too_large' });
});

test('a cursor of an earlier release is refused if it ends at a long string', async () => {
  const world = await worldWith(valuesOf(2, (n) => ({ a: STEM + n })));
  const json = { prefix, sort: ['a'] };
  const request = parseQuery(Buffer.from(JSON.stringify(json)));
  const { revision } = await world.run(query(world.service, json));
  const pageAfter = (text: string): Promise<string[]> => {
    const after = { fields: operandKey(text, true), key: Buffer.from('order:00000') };
    const cursor = encodeQueryCursor({ revision, order: request.sort, after }, request);
    return world.run(query(world.service, { ...json, cursor })).then(keysOf);
  };
  assert.equal((await pageAfter('a')).length, 2);
  await assert.rejects(pageAfter(STEM), { code: 'invalid_cursor', message: /start at the first page/ });
});

test('long sort fields count towards the size of a page', () => {
  const request = parseQuery(Buffer.from('{"prefix":"","sort":[""],"keysOnly":true,"limit":10000}'));
  const page = collectorOf({ request, plan: scanPlanOf(request.sort), after: null }) as PageCollector;
  for (let i = 1000; i < 3000; i++) {
    const [key, bytes] = [Buffer.from(String(i)), Buffer.from(`"${i}${'x'.repeat(4000)}"`)];
    const value = { bytes, start: 0, length: bytes.length, revision: 1, expiresAtMs: 0, contentType: '' };
    page.offer({ key, keyStart: 0, keyLength: key.length, ...value });
  }
  assert.ok(page.bytes < 5 << 20 && page.bound !== null);
});

test('every node reports why an aggregate over one array is refused', async () => {
  const world = await worldWith(
    valuesOf(1, () => ({
      items: [
        { sku: 'a', n: 1 },
        { sku: 'b', n: 2 },
      ],
    })),
  );
  for (const { service } of world.nodes) {
    const summing = aggregate(service, { prefix, groupBy: ['items.sku'], compute: { n: { $sum: 'items.n' } } });
    await assert.rejects(world.run(summing), { code: 'invalid_query', message: /same array/ });
  }
});

test('a name that looks like a position or a wildcard selects the member that has it', async () => {
  const values = [
    { stars: { 5: 1 }, 'tags[]': ['a'], list: [{ 0: 1 }] },
    { stars: [], list: [{ 0: 2 }] },
    { loc: [1] },
  ];
  const world = await worldWith(valuesOf(3, (n) => values[n]));
  for (const filter of [{ 'stars.5': 1 }, { '/tags[]': 'a' }, { 'list.0': 1 }, { 'stars.5': 1, '$.loc["0"]': null }]) {
    assert.deepEqual(keysOf(await world.run(query(world.service, { prefix, filter }))), ['order:00000']);
  }
});
