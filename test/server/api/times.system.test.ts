// The calls that test one value order times as instants, as queries do.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { CairnClient, Filter } from '../../../src/client/index.ts';
import { WatchedNode } from '../node/watched-node.ts';

/** A stored time, and its order relative to each of `BOUNDS`. */
const TIMES = [
  ['2027-01-09T18:59:59+09:00', -1],
  ['2027-01-09t09:00:00z', -1],
  ['2027-01-09T09:59:59.999999999Z', -1],
  ['2027-01-09T10:00:00.000Z', 0],
  ['2027-01-09T06:30:00-03:30', 0],
  ['2027-01-09T10:00:00.000000001Z', 1],
  ['2027-01-09T10:00:00.5Z', 1],
  ['2027-01-09 11:00:00+00:00', 1],
] as const;
/** These are spellings of one instant. */
const BOUNDS = ['2027-01-09T10:00:00Z', '2027-01-09T19:00:00+09:00', '2027-01-09 01:00:00.000000-09:00'];
const OPERATORS = [
  ['<', '$lt', (order: number) => order < 0],
  ['<=', '$lte', (order: number) => order <= 0],
  ['>', '$gt', (order: number) => order > 0],
  ['>=', '$gte', (order: number) => order >= 0],
] as const;

const node = await WatchedNode.shared();

/** The values that a watch delivers for puts of all times. A last value, which always matches, ends the watch. */
async function watchedTimes(cairn: CairnClient, prefix: string, filter: Filter): Promise<string[]> {
  const { revision } = await cairn.put(`before:${prefix}`, 0);
  for (const [i, [at]] of TIMES.entries()) await cairn.put(prefix + i, { at });
  await cairn.put(`${prefix}last`, { isLast: true });
  const times: string[] = [];
  for await (const event of cairn.watch({ prefix, since: revision, filter: { $or: [filter, { isLast: true }] } })) {
    if (event.type !== 'put') continue;
    const { at } = event.value as { at?: string };
    if (at === undefined) break;
    times.push(at);
  }
  return times;
}

test("a watch's filter orders times as instants", async (t) => {
  const cairn = node.client(t);
  for (const [i, bound] of BOUNDS.entries()) {
    for (const [, operator, holds] of OPERATORS) {
      const expected = TIMES.filter(([, order]) => holds(order)).map(([at]) => at);
      const found = await watchedTimes(cairn, `{watch}${i}${operator}:`, { at: { [operator]: bound } });
      assert.deepEqual(found, expected, `${operator} ${bound}`);
    }
  }
});

test("a transaction's comparisons order times as instants, with an operator and with a filter", async (t) => {
  const cairn = node.client(t);
  const key = 'compared';
  for (const [at, order] of TIMES) {
    await cairn.put(key, { at });
    for (const value of BOUNDS) {
      for (const [op, operator, holds] of OPERATORS) {
        const byPath = await cairn.txn({ compare: [{ key, path: '/at', op, value }] });
        const byFilter = await cairn.txn({ compare: [{ key, filter: { at: { [operator]: value } } }] });
        assert.deepEqual([byPath.succeeded, byFilter.succeeded], [holds(order), holds(order)], `${at} ${op} ${value}`);
      }
    }
  }
});

test('equality stays that of the text in a watch and in a comparison', async (t) => {
  const cairn = node.client(t);
  const [at] = TIMES.find(([, order]) => order === 0)!;
  assert.deepEqual(await watchedTimes(cairn, '{watch}equal:', { at }), [at]);
  const key = 'equal';
  await cairn.put(key, { at });
  for (const value of [at, ...BOUNDS]) {
    for (const compare of [
      { key, path: '/at', value },
      { key, filter: { at: value } },
    ])
      assert.equal((await cairn.txn({ compare: [compare] })).succeeded, value === at, value);
  }
});
