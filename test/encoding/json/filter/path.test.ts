import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parsePath } from '../../../../src/encoding/json/filter/path.js';
import { positionWarning } from '../../../../src/encoding/json/filter/position-warnings.js';

const warningsOf = (...texts: string[]): string[] =>
  texts.flatMap((text) => positionWarning([parsePath(text, '')]) ?? []);

test('only a path that begins with $ has array positions', () => {
  const paths = ['$.a[0]', 'a.0', 'a[0]', 'a.~[0]', '$[1][20]["b.\\"]"].c'].map((text) => parsePath(text, ''));
  assert.deepEqual(
    paths.map(({ steps }) => steps),
    [['a', 0], ['a', '0'], ['a[0]'], ['a', '~[0]'], [1, 20, 'b."]', 'c']],
  );
  assert.equal(new Set(paths.map(({ canonical }) => canonical)).size, paths.length);
  assert.equal(parsePath('$.a["0"]', '').canonical, parsePath('a.0', '').canonical);
});

test('the other parts of JSONPath are rejected', () => {
  const texts = '$ $. $..a $.* $.a[*] $.a[-1] $.a[01] $.a[0:2] $.a[0]b $.a[ $["\\x"] $[1000000000]'.split(' ');
  for (const text of [...texts, `$${'[0]'.repeat(129)}`]) {
    assert.throws(() => parsePath(text, ''), { code: 'invalid_query' }, text);
  }
});

test('a name that looks like a position gets a warning, and neither suggested path does', () => {
  for (const text of ['a.0.b', 'a[0].b', '/a/0/b', '$.a.0.b', 'a.[0].b']) {
    const [, position, name] = /Write (\S+) for the position, or (\S+) for/.exec(warningsOf(text)[0]!)!;
    assert.equal(position, '$.a[0].b');
    assert.deepEqual(parsePath(name!, '').steps, parsePath(text, '').steps);
    assert.deepEqual(warningsOf(position, name!), []);
  }
  assert.deepEqual(warningsOf('years.2026', 'codes.404', 'months.01', 'line1', ''), []);
});
