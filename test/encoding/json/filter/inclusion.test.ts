import assert from 'node:assert/strict';
import { test } from 'node:test';
import { includes, filterShapeOf } from '../../../../src/encoding/json/filter/inclusion.ts';
import { Matcher } from '../../../../src/encoding/json/filter/matcher.ts';
import { parseFilterText } from '../../../../src/encoding/json/filter/parse-filter.ts';

const TIMES = ['2026-01-01T10:00:00Z', '2026-01-01T11:00:00Z', '2026-01-01T10:00:00.500Z', '2026-01-01T11:30:00+02:00'];
const BOUNDS = [
  '-1',
  '9',
  '10',
  '1e1',
  '9007199254740992',
  '9007199254740993',
  '"9"',
  '"10"',
  ...TIMES.map((time) => `"${time}"`),
];
const VALUES = BOUNDS.flatMap((bound) => [`{"a":${bound}}`, `{"a":[0,${bound}]}`]).map((text) => Buffer.from(text));
const FORMS = [
  '{"a":?}',
  '{"a":{"$lte":?}}',
  '{"a":{"$gt":?}}',
  '{"a":{"$not":{"$lt":?}}}',
  '{"a":{"$elemMatch":{"$gte":?}}}',
  '{"$or":[{"b":1},{"a":{"$lt":?}}]}',
];

test('a filter that includes another filter of its shape matches all values that the other matches', () => {
  const filters = FORMS.flatMap((form) => BOUNDS.map((bound) => parseFilterText(form.replace('?', bound))));
  for (const wide of filters) {
    for (const narrow of filters.filter((each) => filterShapeOf(each) === filterShapeOf(wide))) {
      assert.ok(includes(wide, narrow) || includes(narrow, wide));
      if (!includes(wide, narrow)) continue;
      for (const value of VALUES.filter((each) => new Matcher(narrow).matches(each, 0, each.length)))
        assert.ok(new Matcher(wide).matches(value, 0, value.length), JSON.stringify([wide, narrow, String(value)]));
    }
  }
});

test('the filters of workers at different times have one shape', () => {
  const shapeAt = (now: unknown): string => filterShapeOf(parseFilterText(JSON.stringify({ due: { $lte: now } })));
  assert.equal(shapeAt(1), shapeAt(20));
  assert.equal(shapeAt(new Date(1)), shapeAt(new Date(20)));
});
