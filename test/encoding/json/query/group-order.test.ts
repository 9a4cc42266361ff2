import assert from 'node:assert/strict';
import test from 'node:test';
import type { GroupJson } from '../../../../src/base/query-json.ts';
import { MAX_GROUPS_WITH_LIMIT, type Accumulator } from '../../../../src/encoding/json/query/accumulator.ts';
import { accumulated, groupsJson, merged } from './aggregating.ts';

function orderOf(accumulator: Accumulator): unknown[] {
  return (JSON.parse(groupsJson(accumulator)) as GroupJson[]).map(({ by }) => by[0]);
}

test('a group that is second in every partial result can be first overall', () => {
  const pieces = ['1', '2'].map((first) => [first, first, first, '3', '3']);
  assert.deepEqual(orderOf(merged({ groupBy: [''], sort: ['-count'], limit: 1 }, pieces)), [3]);
});

test('groups are sorted by every digit, null is lowest, and ties are in the order of by', () => {
  const numbers = ['9007199254740992', 'null', '9007199254740993', '-1', '9007199254740992'];
  const values = numbers.map((n, id) => `{"id":${id},"n":${n}}`).reverse();
  const grouping = { groupBy: ['id'], compute: { sum: { $sum: 'n' } } };
  assert.deepEqual(orderOf(accumulated({ ...grouping, sort: ['sum'] }, values)), [1, 3, 0, 4, 2]);
  for (let limit = 1; limit <= 6; limit++) {
    const first = orderOf(accumulated({ ...grouping, sort: ['-sum'], limit }, values));
    assert.deepEqual(first, [2, 0, 4, 3, 1].slice(0, limit));
  }
});

test('a name in sort means a result before the count, and a pointer means the grouped path', () => {
  const values = ['{"count":1,"n":9}', '{"count":2}', '{"count":2}', '{"count":3}'];
  const top = { groupBy: ['count'], sort: ['-count'], limit: 1 };
  assert.deepEqual(orderOf(accumulated({ ...top, compute: { count: { $sum: 'n' } } }, values)), [1]);
  assert.deepEqual(orderOf(accumulated(top, values)), [2]);
  assert.deepEqual(orderOf(accumulated({ ...top, sort: ['-/count'] }, values)), [3]);
});

test('an aggregate with a limit may have 100,000 groups', () => {
  const top = { groupBy: [''], limit: 2 };
  const full = accumulated(
    top,
    Array.from({ length: MAX_GROUPS_WITH_LIMIT }, (_, i) => String(-i)),
  );
  assert.deepEqual(orderOf(full), [-99_999, -99_998]);
  const another = accumulated(top, ['1']).takePartial();
  assert.throws(() => full.merge(another), { code: 'too_large', message: /at most 100000 groups/ });
});
