import assert from 'node:assert/strict';
import { test } from 'node:test';
import { compareSpecOf, holds } from '../../../../src/database/commands/compare.ts';
import { hashKey } from '../../../../src/database/commands/key.ts';
import { Matcher } from '../../../../src/encoding/json/filter/matcher.ts';
import { parseFilterText } from '../../../../src/encoding/json/filter/parse-filter.ts';
import { Update } from '../../../../src/encoding/json/update/update.ts';

function comparisonOf(operator: '<' | '=', bound: unknown) {
  const [key, value] = [hashKey(Buffer.from('k'), 1), Buffer.from(JSON.stringify(bound))];
  return { target: 'value', key, operator, value, path: '' } as const;
}

function comparisonProblem(operator: '<' | '=', bound: unknown) {
  const compare = comparisonOf(operator, bound);
  return compareSpecOf(compare).validate(compare, { maxValueBytes: 1000, maxEntryBytes: 1000 });
}

const updateOf = (op: string, bound: unknown) => new Update(Buffer.from(JSON.stringify({ [op]: { at: bound } })));

test('every call refuses a bound with an offset or a weekday that is not in RFC 3339, but a stored filter keeps it', () => {
  const message = /is not in RFC 3339/;
  for (const bound of [
    '2027-01-01T09:00:00+0900',
    '2026-12-31T23:45:00.5-0030',
    '2027-01-01 09:00:00.123456+09',
    '2027-01-01 05:30:00 +0530',
    '2027-01-01 09:00:00 +0900 JST',
    '2027-01-01T09:00+09:00[Asia/Tokyo]',
    'Fri, 01 Jan 2021 00:00:00 GMT',
    'Fri, 1 Jan 2021 09:00:00 +0900',
    'Fri Jan 01 2021 09:00:00 GMT+0900 (Japan Standard Time)',
  ]) {
    const nested = { $or: [{ n: 1 }, { a: { $elemMatch: { at: { $not: { $gt: bound } } } } }] };
    for (const filter of [...['$gt', '$gte', '$lt', '$lte'].map((op) => ({ at: { [op]: bound } })), nested]) {
      const text = JSON.stringify(filter);
      assert.throws(() => parseFilterText(text), { code: 'invalid_query', message });
      parseFilterText(text, true);
    }
    for (const op of ['$min', '$max']) assert.throws(() => updateOf(op, bound), { code: 'invalid_request', message });
    assert.match(comparisonProblem('<', bound)?.message ?? '', message);
    parseFilterText(JSON.stringify({ at: bound }));
    assert.equal(comparisonProblem('=', bound), null);
  }
});

test('every call accepts times in RFC 3339, times in UTC, times without a zone and other strings', () => {
  const times = ['2027-01-01T09:00:00+09:00', '2027-01-01 00:00:00+00', '2027-01-01T09:00:00', '2027-01-01'];
  const others = ['2027-01-01T09:00:00-0001', '2027-01-01 09:00-17:00', 'Fri', 'Sun, 1 Jan', 5];
  for (const bound of [...times, ...others]) {
    parseFilterText(JSON.stringify({ at: { $lt: bound } }));
    updateOf('$max', bound);
    assert.equal(comparisonProblem('<', bound), null);
  }
});

test('a foreign bound in UTC is compared with a time by its instant, and with any other string as text', () => {
  const ends = ['T10:00:00+0000', 'T10:00Z', 'T10:00:00+00:00[UTC]', 'T10:00:00,0Z', ' 10:00:00 UTC', ' 10:00:00+00'];
  for (const bound of ends.map((end) => `2027-01-09${end}`)) {
    const matcher = new Matcher(parseFilterText(JSON.stringify({ '': { $lt: bound } })));
    for (const [stored, isEarlier] of [
      ['2027-01-09T18:00:00+09:00', true],
      ['2027-01-09T06:00:00-05:00', false],
      ['2027-01-09 23:30:00+00:00', false],
      ['2027-01-09T10:00:30Z', false],
      [bound.replace('10:', '09:'), true],
      [bound, false],
    ] as const) {
      const value = Buffer.from(JSON.stringify(stored));
      assert.equal(matcher.matches(value, 0, value.length), isEarlier, `${stored} < ${bound}`);
      const found = { value, contentType: '', revision: 1, expiresAt: 0, expiry: null };
      assert.equal(holds(comparisonOf('<', bound), found), isEarlier, `${stored} < ${bound}`);
    }
  }
});
