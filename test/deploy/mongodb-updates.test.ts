// A real MongoDB is the oracle of updates. CAIRN_TEST_FIRST_SEED chooses other ones.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { Long, MongoBulkWriteError, type Db, type Document, type WriteError } from 'mongodb';
import { startMongo } from '../../bench/runner/mongodb.ts';
import { Prng } from '../../sim/prng.ts';
import { CairnError } from '../../src/base/errors.ts';
import { Update } from '../../src/encoding/json/update/update.ts';
import { afterwards, temporaryDirectory } from '../integration/data-directory.ts';
import { RandomUpdates, UPDATE_OPERATORS } from './random-updates.ts';
import { missing } from './tool.ts';

const SEED = Number(process.env['CAIRN_TEST_FIRST_SEED'] ?? 1);
const UPDATES = 10_000;
const MAX_BYTES = 1 << 20;
const GUIDE = 'docs/reference/http-api.md';
const REFUSED = 'refused';

/** A null value stands for an absent key. Every update is an upsert. */
interface Case {
  readonly value: Document | null;
  readonly update: Document;
}

type Result = Document | typeof REFUSED;

type Difference = readonly [value: Document, update: Document, mongo: unknown, cairn: unknown];

/** The rows of the guide's table, by their first column. */
const DIFFERENCES: Readonly<Record<string, readonly Difference[]>> = {
  'the order of new members': [[{}, { $set: { b: 1, a: 1 } }, { a: 1, b: 1 }, { b: 1, a: 1 }]],
  'equal objects': [
    [{ a: [{ b: 1, c: 1 }] }, { $pull: { a: { $eq: { c: 1, b: 1 } } } }, { a: [{ b: 1, c: 1 }] }, { a: [] }],
    [
      { a: [{ b: 1, c: 1 }] },
      { $addToSet: { a: { c: 1, b: 1 } } },
      {
        a: [
          { b: 1, c: 1 },
          { c: 1, b: 1 },
        ],
      },
      { a: [{ b: 1, c: 1 }] },
    ],
  ],
  '`$min` and `$max`': [
    [{ a: 1 }, { $max: { a: true } }, { a: true }, { a: 1 }],
    [{ a: 1 }, { $max: { a: [] } }, { a: [] }, REFUSED],
    [
      { a: '2030-01-01T00:00:00Z' },
      { $max: { a: '2030-01-01T01:00:00+02:00' } },
      { a: '2030-01-01T01:00:00+02:00' },
      { a: '2030-01-01T00:00:00Z' },
    ],
  ],
  'the condition of `$pull`': [
    [{ a: [{ b: [[1]] }] }, { $pull: { a: { 'b.0': 1 } } }, { a: [{ b: [[1]] }] }, { a: [] }],
    [{ a: [1, 2] }, { $pull: { a: { $not: { $gt: 1 } } } }, REFUSED, { a: [2] }],
  ],
  'the path `/a`': [[{}, { $set: { '/a': 1 } }, { '/a': 1 }, { a: 1 }]],
  '`tags.01`, `$position`, `$sort`': [
    [{ l: [1, 2] }, { $set: { 'l.01': 3 } }, { l: [1, 3] }, REFUSED],
    [{ a: [1] }, { $push: { a: { $each: [2], $position: 0 } } }, { a: [2, 1] }, REFUSED],
    [{ a: [2] }, { $push: { a: { $each: [1], $sort: 1 } } }, { a: [1, 2] }, REFUSED],
  ],
  '`tags[0]`, `$slice` without `$each`': [
    [{ a: [1] }, { $set: { 'a[0]': 2 } }, { a: [1], 'a[0]': 2 }, REFUSED],
    [{}, { $set: { 'a.-1': 2 } }, { a: { '-1': 2 } }, REFUSED],
    [{ a: [] }, { $push: { a: { $slice: 1 } } }, { a: [{ $slice: 1 }] }, REFUSED],
  ],
};

/** These are too rare among the random updates, or malformed. */
const CHOSEN: readonly Case[] = [
  { $set: {} },
  { $set: 1 },
  { $set: { 'a..b': 1 } },
  { $set: { 'a.': 1 } },
  { $set: { 'list.10': 1 }, $inc: { 'list.3': 1 } },
  { $set: { 'list.5.a': 1 }, $push: { 'list.3': 1 }, $unset: { 'list.4': 1 } },
  { $set: { 'new.0': 1 } },
  { $set: { n: 1 }, $setOnInsert: { n: 2 } },
  { $set: { n: 1 }, other: 2 },
  { $increment: { n: 1 } },
  { $inc: { n: '1' } },
  { $inc: { n: null } },
  { $push: { list: { $each: [3], $slice: null } } },
  { $push: { list: { $slice: 1, $each: [3] } } },
  { $push: { list: { $each: [3], other: 1 } } },
  { $addToSet: { list: { $each: [3], $slice: 1 } } },
  { $addToSet: { list: { $each: [3, 3, 1, [1]] } } },
  { $pull: { list: { $in: [[1, 2], 2] } } },
  { $pull: { list: [1, 2] } },
  { $pull: { list: { $unknown: 1 } } },
  { $pull: { list: { $gt: 1, a: 1 } } },
].flatMap((update) => [null, { n: 1, list: [1, 2] }].map((value) => ({ value, update })));

const CHOSEN_SELECTORS: readonly Case[] = (
  [
    [{ $set: { 'a.$.n': 1 } }],
    [{ $set: { '$[]': 1 } }],
    [{ $set: { 'a.$[I]': 1 } }, { I: 1 }],
    [{ $set: { 'a.$[i_1]': 1 } }, { i_1: 1 }],
    [{ $set: { 'a.$[lineNo2].n': 0 } }, { 'lineNo2.n': 2 }],
    [{ $set: { 'a.$[i]': 1 } }, {}],
    [{ $set: { 'a.$[i]': 1 } }, { i: 1, j: 1 }],
    [{ $set: { 'a.$[i]': 1 } }, { $or: [{ i: 1 }, { j: 1 }] }],
    [{ $set: { 'a.$[].n': 1, 'a.0.m': 1 } }],
    [{ $set: { 'a.$[].n': 1, 'a.$[i].m': 1 } }, { 'i.n': 2 }],
    [{ $inc: { 'a.$[i].n': 1, 'a.$[j].n': 5 } }, { 'i.n': 1 }, { 'j.n': 2 }],
    [{ $inc: { 'a.$[i].n': 1, 'a.$[j].n': 5 } }, { 'i.n': 1 }, { 'j.n': { $gt: 0 } }],
    [{ $unset: { 'a.$[i].x': 1, 'a.$[].x.y': 1 } }, { 'i.n': 1 }],
    [{ $set: { 'a.$[i].b.$[k]': 0, 'a.$[].b.$[k]': 0 } }, { 'i.n': 1 }, { k: 9 }],
    [{ $set: { 'a.$[i].b.$[k]': 0, 'a.$[].b.$[l]': 7 } }, { 'i.n': 1 }, { k: 1 }, { l: 2 }],
    [{ $set: { 'a.$[i].b.$[k]': 0, 'a.$[].b.$[]': 7 } }, { 'i.n': 1 }, { k: 1 }],
    [{ $set: { 'a.$[i].b.0': 0, 'a.$[].b.$[k]': 7 } }, { 'i.n': 1 }, { k: 2 }],
    [{ $max: { 'a.$[].n': 2 }, $min: { 'a.$[].b.$[]': 1 } }],
    [{ $setOnInsert: { a: [1] }, $inc: { 'a.$[]': 1 } }],
    [{ $setOnInsert: { 'none.$[]': 1 } }],
  ] as Document[][]
).flatMap(([update, ...$arrayFilters]) =>
  [
    null,
    {
      a: [
        { n: 1, b: [1, 2] },
        { n: 2, b: [2] },
      ],
    },
  ].map((value) => ({ value, update: { ...update, $arrayFilters } })),
);

function textOfCairn(value: string | null, update: string): string {
  try {
    const target = value === null ? null : Buffer.from(value);
    return Buffer.from(new Update(Buffer.from(update)).apply(target, MAX_BYTES)).toString();
  } catch (error) {
    if (error instanceof CairnError && ['invalid_request', 'patch_failed'].includes(error.code)) return REFUSED;
    throw error;
  }
}

function resultOfCairn({ value, update }: Case): Result {
  const text = textOfCairn(value && JSON.stringify(value), JSON.stringify(update));
  return text === REFUSED ? REFUSED : (JSON.parse(text) as Document);
}

async function resultsOfMongo(database: Db, cases: readonly Case[]): Promise<Result[]> {
  const values = database.collection<{ _id: number }>('values');
  await values.deleteMany({});
  await values.insertMany(cases.flatMap(({ value }, _id) => (value === null ? [] : { _id, ...value })));
  const updates = cases.map(({ update: { $arrayFilters: arrayFilters = [], ...update } }, _id) => ({
    updateOne: { filter: { _id }, update, arrayFilters, upsert: true },
  }));
  const refused = new Set<number>();
  await values.bulkWrite(updates, { ordered: false }).catch((error: unknown) => {
    if (!(error instanceof MongoBulkWriteError)) throw error;
    for (const { index } of error.writeErrors as WriteError[]) refused.add(index);
  });
  const stored = new Map((await values.find().toArray()).map(({ _id, ...value }) => [_id, value]));
  return cases.map((_, i) => (refused.has(i) ? REFUSED : stored.get(i)!));
}

test('the updates of Cairn and MongoDB', { skip: missing('mongod') }, async (t) => {
  const mongo = await startMongo(temporaryDirectory(t));
  afterwards(t, () => mongo.stop());

  /** The order of members does not count. Resolves with MongoDB's results. */
  async function compare(cases: readonly Case[]): Promise<Result[]> {
    const expected = await resultsOfMongo(mongo.database, cases);
    const mismatches = cases
      .map((each, i) => ({ ...each, cairn: resultOfCairn(each), mongo: expected[i] }))
      .filter((each) => !isDeepStrictEqual(each.cairn, each.mongo))
      .map((each) => JSON.stringify(each))
      .sort((a, b) => a.length - b.length);
    assert.ok(
      mismatches.length === 0,
      `seed ${SEED}: ${mismatches.length} differ:\n${mismatches.slice(0, 25).join('\n')}`,
    );
    return expected;
  }

  await t.test('have the same results and refusals for random values', async () => {
    const prng = new Prng(SEED);
    const random = new RandomUpdates(prng);
    const cases = Array.from({ length: UPDATES }, (): Case => {
      const value = prng.chance(0.1) ? null : random.value();
      return { value, update: random.update(value) };
    });
    const results = await compare(cases);
    const changing = cases.filter(({ value }, i) => results[i] !== REFUSED && !isDeepStrictEqual(results[i], value));
    assert.ok(changing.length > UPDATES / 3 && results.filter((result) => result === REFUSED).length > UPDATES / 10);
    for (const operator of UPDATE_OPERATORS)
      assert.ok(
        changing.some(({ update }) => Object.keys(update).join() === operator),
        operator,
      );
  });

  await t.test('select the same elements with $[] and $[name]', async () => {
    const prng = new Prng(SEED);
    const random = new RandomUpdates(prng);
    const cases = Array.from({ length: UPDATES / 2 }, (): Case => {
      const value = prng.chance(0.02) ? null : random.value();
      return { value, update: random.selectingUpdate(value) };
    });
    const results = await compare([...cases, ...CHOSEN_SELECTORS]);
    const changing = cases.filter(({ value }, i) => results[i] !== REFUSED && !isDeepStrictEqual(results[i], value));
    const counts = [/\$\[\]/, /\$\[[ij]\]/, /\$\[\w?\][^"]*\$\[/].map(
      (step) => changing.filter(({ update }) => step.test(JSON.stringify(update))).length,
    );
    assert.ok(Math.min(...counts) >= 10, counts.join());
  });

  await t.test('agree on malformed updates and on gaps in arrays', async () => void (await compare(CHOSEN)));

  await t.test('have the same sums of 64-bit integers, and refuse the same overflows', async () => {
    const numbers = [0n, 1n, 2n ** 31n, 2n ** 53n + 1n, 2n ** 62n, 2n ** 63n - 1n].flatMap((n) => [n, -n - 1n]);
    const pairs = numbers.flatMap((a) => numbers.map((b) => [a, b] as const));
    const cases = pairs.map(([a, b]) => ({
      value: { n: Long.fromBigInt(a) },
      update: { $inc: { n: Long.fromBigInt(b) } },
    }));
    const expected = await resultsOfMongo(mongo.database, cases);
    assert.deepEqual(
      pairs.map(([a, b]) => textOfCairn(`{"n":${a}}`, `{"$inc":{"n":${b}}}`)),
      expected.map((result) => (result === REFUSED ? REFUSED : `{"n":${String(result['n'])}}`)),
    );
  });

  await t.test('differ as the guide says', async () => {
    const guide = readFileSync(GUIDE, 'utf8');
    for (const [row, differences] of Object.entries(DIFFERENCES)) {
      for (const [value, update, ...expected] of differences) {
        const [ofMongo] = await resultsOfMongo(mongo.database, [{ value, update }]);
        // The texts also show the order of members.
        assert.equal(JSON.stringify([ofMongo, resultOfCairn({ value, update })]), JSON.stringify(expected), row);
      }
      assert.ok(guide.includes(`| ${row} |`), `expected a row "${row}" in ${GUIDE}`);
    }
  });
});
