import assert from 'node:assert/strict';
import { test } from 'node:test';
import { modelGroups } from '../../../../sim/checkers/queries/query-model.ts';
import { accumulated, groupsJson, type Grouping } from './aggregating.ts';

const TEA = { sku: 'tea', color: 'green', count: 1, tags: ['hot', 'leaf'], loc: [1, 2] };
const CUP = { sku: 'cup', color: 'white', count: 10, tags: ['hot'], loc: [3, 4] };
const ORDER = { items: [TEA, CUP], tags: ['gift', 'late'], scores: [5, 25], total: 11 };

const sumBy = (group: string, path: string): Grouping => ({ groupBy: [group], compute: { n: { $sum: path } } });

test('an aggregate is refused if a group would get the elements of another group', () => {
  for (const [grouping, value] of [
    [sumBy('items.sku', 'items.count'), ORDER],
    [sumBy('items.tags', '/items/count'), ORDER],
    [sumBy('$.items.loc[0]', '$.items.loc[1]'), ORDER],
    [sumBy('order.items.sku', 'order.items.count'), { order: ORDER }],
    [sumBy('sku', 'count'), [TEA, CUP]],
    [sumBy('years.2026', 'years.2027'), { years: [{ 2026: 1, 2027: 2 }, { 2026: 3 }] }],
    [sumBy('orders.0.items.sku', '$.orders[0].items.count'), { orders: [ORDER] }],
    [sumBy('items.sku', 'items.count'), { items: [TEA, { count: 3 }] }],
    [{ groupBy: [{ path: 'scores', step: 10 }], compute: { n: { $max: 'scores' } } }, ORDER],
    [{ groupBy: ['total', 'items.sku', 'items.color'] }, ORDER],
  ] satisfies [Grouping, unknown][]) {
    const refusal = { code: 'invalid_query', message: /lead into the same array.*unnest/ };
    assert.throws(() => accumulated(grouping, [JSON.stringify(value)]), refusal, JSON.stringify(grouping));
  }
});

test('arrays that do not mix up the groups are aggregated', () => {
  for (const [grouping, value] of [
    [sumBy('items.sku', 'total'), ORDER],
    [sumBy('tags', 'items.count'), ORDER],
    [sumBy('order.tags', 'order.items.count'), { order: ORDER }],
    [sumBy('$.items[0].tags', '$.items[1].count'), ORDER],
    [sumBy('items.sku', 'items.count'), { items: TEA }],
    [sumBy('items.tags', 'items.count'), { items: [TEA] }],
    [sumBy('items.sku', 'items.count'), { items: [TEA, TEA] }],
    [{ groupBy: ['items.sku', 'items.sku'] }, ORDER],
    [{ groupBy: ['items.sku', 'tags'] }, ORDER],
    [{ groupBy: ['items.sku', 'items.color'] }, { items: [TEA, { ...CUP, color: 'green' }] }],
  ] satisfies [Grouping, unknown][]) {
    const values = [JSON.stringify(value)];
    assert.equal(groupsJson(accumulated(grouping, values)), modelGroups(grouping, values));
  }
});

test('a number that selects one element shares no array with another path', () => {
  const values = [JSON.stringify(ORDER)];
  const expected = groupsJson(accumulated(sumBy('$.items[0].tags', '$.items[1].count'), values));
  const found = groupsJson(accumulated(sumBy('items.0.tags', 'items.1.count'), values));
  assert.equal(found, expected.replaceAll('$.items[0].tags', 'items.0.tags'));
});
