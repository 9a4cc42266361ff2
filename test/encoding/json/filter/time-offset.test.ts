import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseFilterText } from '../../../../src/encoding/json/filter/parse-filter.js';

test('a bound with an offset or a weekday is refused with the same instant in UTC, unless the filter is stored', () => {
  for (const [bound, utc] of [
    ['2027-01-01T09:00:00+09:00', '2027-01-01T00:00:00.000Z'],
    ['2026-12-31T23:45:00.5-00:30', '2027-01-01T00:15:00.500Z'],
    ['2027-01-01 09:00:00.123456+09', '2027-01-01T00:00:00.123456Z'],
    ['2027-01-01 05:30:00 +0530', '2027-01-01T00:00:00.000Z'],
    ['2027-01-01 09:00:00 +0900 JST', '2027-01-01T00:00:00.000Z'],
    ['2027-01-01T09:00+09:00[Asia/Tokyo]', '2027-01-01T00:00:00.000Z'],
    ['2027-01-01 01:00:00 +0100 MEZ', '2027-01-01T00:00:00.000Z'],
    ['Fri, 01 Jan 2021 00:00:00 GMT', '2021-01-01T00:00:00.000Z'],
    ['Fri, 1 Jan 2021 09:00:00 +0900', '2021-01-01T00:00:00.000Z'],
    ['Fri Jan 01 2021 09:00:00 GMT+0900 (Japan Standard Time)', '2021-01-01T00:00:00.000Z'],
  ] as const) {
    const nested = { $or: [{ n: 1 }, { a: { $elemMatch: { at: { $not: { $gt: bound } } } } }] };
    for (const filter of [...['$gt', '$gte', '$lt', '$lte'].map((op) => ({ at: { [op]: bound } })), nested]) {
      const text = JSON.stringify(filter);
      assert.throws(() => parseFilterText(text), { code: 'invalid_query', message: RegExp(`write "${utc}"`) });
      parseFilterText(text, true);
    }
  }
});

test('equalities, times in UTC, times without a zone and other strings are accepted', () => {
  parseFilterText('{"at":"2027-01-01T09:00:00+09:00"}');
  parseFilterText('{"at":"Fri, 01 Jan 2021 00:00:00 GMT"}');
  const times = ['2027-01-01T00:00:00Z', '2027-01-01T00:00:00+00:00', '2027-01-01T09:00:00', '2027-01-01'];
  const others = [
    '2027-13-01T09:00:00+09:00',
    '2027-01-01T09:00:00-0001',
    '2027-01-01 09:00-17:00',
    'Fri',
    'Sun, 1 Jan',
    5,
  ];
  for (const bound of [...times, ...others]) parseFilterText(JSON.stringify({ at: { $lt: bound } }));
});
