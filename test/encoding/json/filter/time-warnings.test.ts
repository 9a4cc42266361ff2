import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseFilterText } from '../../../../src/encoding/json/filter/parse-filter.js';
import { timeWarning, timeWarningOfText } from '../../../../src/encoding/json/filter/time-warnings.js';

/** The spelling that the node and the client both suggest. */
function suggestionFor(filter: object): string | undefined {
  const text = JSON.stringify(filter);
  const warning = timeWarning(parseFilterText(text));
  assert.equal(timeWarningOfText(text), warning);
  return warning?.match(/write "(.*)"$/)?.[1];
}

test('the warning about a time with an offset gives the same instant in UTC', () => {
  for (const [bound, utc] of [
    ['2027-01-01T09:00:00+09:00', '2027-01-01T00:00:00.000Z'],
    ['2026-12-31T23:45:00.5-00:30', '2027-01-01T00:15:00.500Z'],
    ['2027-01-01 09:00:00.123456+09', '2027-01-01T00:00:00.123456Z'],
    ['2027-01-01 05:30:00 +0530', '2027-01-01T00:00:00.000Z'],
    ['2027-01-01T09:00+09:00[Asia/Tokyo]', '2027-01-01T00:00:00.000Z'],
  ]) {
    for (const op of ['$gt', '$gte', '$lt', '$lte']) assert.equal(suggestionFor({ at: { [op]: bound } }), utc);
    assert.equal(suggestionFor({ $or: [{ n: 1 }, { a: { $elemMatch: { at: { $not: { $gt: bound } } } } }] }), utc);
  }
});

test('equalities, times in UTC and other strings get no warning', () => {
  assert.equal(suggestionFor({ at: '2027-01-01T09:00:00+09:00' }), undefined);
  const bounds = ['2027-01-01T00:00:00Z', '2027-01-01T00:00:00+00:00', '2027-01-01', '2027-13-01T09:00:00+09:00', 5];
  for (const bound of bounds) assert.equal(suggestionFor({ at: { $lt: bound } }), undefined);
});
