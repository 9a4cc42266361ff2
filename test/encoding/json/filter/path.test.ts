import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parsePath } from '../../../../src/encoding/json/filter/path.ts';

test('only a JSONPath has steps that are nothing but a position', () => {
  const paths = ['$.a[0]', 'a.0', '/a[0]', '/a/~0[0]', '$[1][20]["b.\\"]"].c'].map((text) => parsePath(text, ''));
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
