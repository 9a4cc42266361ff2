import assert from 'node:assert/strict';
import test from 'node:test';
import { conjuncts, MATCH_ALL } from '../../../../src/encoding/json/filter/filter.ts';
import { parseFilterText } from '../../../../src/encoding/json/filter/parse-filter.ts';
import { parsePath } from '../../../../src/encoding/json/filter/path.ts';
import { invalidQueryAt } from '../invalid-query.ts';

const list = (count: number, item: (i: number) => string): string =>
  Array.from({ length: count }, (_, i) => item(i)).join();

test('a path with dots and its JSON pointer have one canonical form', () => {
  const canonical = (text: string): string => parsePath(text, '').canonical;
  assert.deepEqual(['a.b', '/a/b', '/a.b', 'a/b~', '', '/'].map(canonical), [
    '/a/b',
    '/a/b',
    '/a.b',
    '/a~1b~0',
    '',
    '/',
  ]);
});

test('the conditions that must all hold form one list, and numbers keep their digits', () => {
  const path = parsePath('a', '');
  assert.deepEqual(conjuncts(parseFilterText('{"$and":[{"a":{"$all":[1.10,"x"]}},{"$or":[{"a":{"$ne":null}}]}]}')), [
    { op: '$eq', path, operand: { number: '1.10' } },
    { op: '$eq', path, operand: 'x' },
    { op: '$not', child: { op: '$eq', path, operand: null } },
  ]);
  assert.deepEqual(parseFilterText(' {} '), MATCH_ALL);
});

test('a wrong filter is refused with its place and a remedy', () => {
  for (const [filter, path, message] of [
    ['{a:1}', '', /A filter is JSON/],
    ['[]', '', /expected a filter/],
    ['{"a":{"":1}}', '/a', /single quotes/],
    ['{"a":{"b":1,"$gt":2}}', '/a', /\$gt must follow a path.*use \$eq/],
    ['{"a":{"$all":[1,{"$elemMatch":{}}]}}', '/a/$all/1', /\$elemMatch must follow a path/],
    ['{"a":{"b":{"$gt":1}}}', '/a', /\$gt must follow a path/],
    ['{"a":{"$ne":[{"b":{"$in":[1]}}]}}', '/a/$ne', /\$in must follow a path/],
    ['{"a":{"$lt":[1]}}', '/a/$lt', /a number or a string/],
    ['{"a":{"$in":1}}', '/a/$in', /an array/],
    ['{"a":{"$gt":null}}', '/a/$gt', /a number or a string/],
    ['{"a":{"$gt":1,"b":2}}', '/a/b', /"\/a\/b"/],
    ['{"a":{"$regex":"x","$options":"i"}}', '/a/$options', /\(\?i\)/],
    ['{"a":{"$regex":"(?=x)"}}', '/a/$regex', /lookahead/],
    ['{"a":{"$regex":"("}}', '/a/$regex', /regular expression/],
    ['{"a":{"$size":1.5}}', '/a/$size', /whole number/],
    ['{"a":{"$exists":1}}', '/a/$exists', /true or false/],
    ['{"a":{"$not":1}}', '/a/$not', /operators/],
    ['{"a":{"$elemMatch":1}}', '/a/$elemMatch', /expected a filter/],
    ['{"a":{"$or":[]}}', '/a/$or', /before the paths/],
    ['{"$or":[]}', '/$or', /one or more/],
    ['{"$or":[{},{"$nor":[]}]}', '/$or/1/$nor', /\$nin/],
    ['{"$gt":1}', '/$gt', /follow a path/],
    ['{"a":1,"\\u0061":2}', '/a', /twice/],
    ['{"a..b":1}', '/a..b', /JSON pointer/],
    ['{"/a~":1}', '/~1a~0', /"~0"/],
    [`{"${'a.'.repeat(128)}a":1}`, `/${'a.'.repeat(128)}a`, /128 steps/],
  ] as const) {
    assert.throws(() => parseFilterText(filter), invalidQueryAt(`/filter${path}`, message));
  }
});

test('a filter may reach each limit, and not pass it', () => {
  for (const [limit, filterOf] of [
    [100, (count: number) => `{${list(count, (i) => `"a${i}":1`)}}`],
    [100, (count: number) => `{"$or":[${list(count, () => '{}')}]}`],
    [100, (count: number) => `{"a":{"$all":[${list(count, String)}]}}`],
    [64, (count: number) => `{"${'a'.repeat(1024)}":{"$all":[${list(count, String)}]}}`],
    [1000, (count: number) => `{"a":{"$nin":[${list(count, String)}]}}`],
    [65_536, (count: number) => '{}'.padEnd(count)],
    [3, (count: number) => `{${list(count, (i) => `"a${i}":{"$regex":"a{600}"}`)}}`],
  ] as const) {
    parseFilterText(filterOf(limit));
    assert.throws(() => parseFilterText(filterOf(limit + 1)), { code: 'too_large' });
  }
});

test('a pattern that would grow huge is refused before it is compiled', () => {
  for (const pattern of ['a{1000}'.repeat(5000), '((ab){30,}c){1,90}', `${'('.repeat(9000)}a${')'.repeat(9000)}`]) {
    assert.throws(() => parseFilterText(`{"a":{"$regex":"${pattern}"}}`), {
      code: 'too_large',
      message: /are expanded/,
    });
  }
});
