import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Matcher } from '../../../../src/encoding/json/filter/matcher.ts';
import { parseFilterText } from '../../../../src/encoding/json/filter/parse-filter.ts';
import { foreignSyntaxOfSchema } from '../../../../src/encoding/json/schema/foreign-syntax.ts';

const filterOf = ($regex: string): string => JSON.stringify({ tag: { $not: { $regex } } });
const pathIn = (schema: object): string | undefined => foreignSyntaxOfSchema(JSON.stringify(schema))?.path;

test('syntax that JavaScript would read as plain characters is refused, unless the filter is stored', () => {
  const patterns = String.raw`\Qv2.0\E \Av2 v2\z v2\Z (?i)\Av2 \pL+ [\PN] \x{41} \012 \a \e \h \R \U0001F600
    [[:alpha:]] [^a[:^digit:]] \[[^]]*\] []a] \\\A /^open/i /\.png$/ /^a|b$/`;
  for (const pattern of patterns.split(/\s+/)) {
    const refusal = { code: 'invalid_query', message: /^\/filter\/tag\/\$not\/\$regex: .*syntax of JavaScript\. \w/ };
    assert.throws(() => parseFilterText(filterOf(pattern)), refusal, pattern);
    parseFilterText(filterOf(pattern), true);
    assert.equal(pathIn({ pattern }), '/pattern');
  }
});

test('counts, classes and escapes of Python, Ruby, Java and Perl are refused, and a stored pattern keeps its meaning', () => {
  const storedMatches = [
    ['^a{,5}$', 'a{,5}'],
    ['^a{,}$', 'a{,}'],
    ['^a{1, 5}$', 'a{1, 5}'],
    ['^a{ 2 }$', 'a{ 2 }'],
    ['^a{02}$', 'a{02}'],
    ['^a{1,05}$', 'a{1,05}'],
    ['^[a-z&&[^aeiou]]$', '&]'],
    ['^[a-f&&d-z]$', '&'],
    ['^[a-d[m-p]]$', 'a]'],
    ['^[[a-d][m-p]]$', 'am]'],
    [String.raw`^\x9$`, 'x9'],
    [String.raw`^\o{101}$`, 'o'.repeat(101)],
    [String.raw`^\M-a$`, 'M-a'],
    [String.raw`^\u{61 62}$`, 'u{61 62}'],
    [String.raw`^a\b{g}$`, 'a{g}'],
    ['^(?s:.)$', 'a'],
  ] as const;
  for (const [pattern, text] of storedMatches) {
    assert.throws(() => parseFilterText(filterOf(pattern)), { message: /no special meaning.*\. \w/ }, pattern);
    assert.equal(pathIn({ pattern }), '/pattern');
    const value = Buffer.from(JSON.stringify({ tag: text }));
    const stored = new Matcher(parseFilterText(JSON.stringify({ tag: { $regex: pattern } }), true));
    assert.ok(stored.matches(value, 0, value.length), pattern);
  }
});

test('needless escapes and look-alikes are accepted', () => {
  const patterns = String.raw`^\_\-\:\@\/\#\é$ C:\\Apps\\zip [a-z\A-\Z] \p{L}\P{Lu}\p{Greek} \x41\u0041\u{41}\0\cA
    [^]* [] [[] [:a:] [[:] [\[:a:\]] a] \[a] \d\D\w\W\s\S\b\B\t\n\v\f\r /api/v1/ /img/i ^/a/$ /a/$ /\$/ /[$/] /[^/]+/a
    a{0}b{0,5}c{10,}d{1,100} \{,5} a{,5\} [{,5}] {} {a,b} \u{0041} [\u{0041}] a&&b [a&] [&\&] \[[^[\]]*] \[[^[]*] [[(]a[)\]]
    (?i:a) (?i-s:.) \(?s: \\x9 [\b{]`;
  for (const pattern of patterns.split(/\s+/)) {
    parseFilterText(filterOf(pattern));
    assert.equal(pathIn({ pattern }), undefined, pattern);
  }
});

test('every pattern of a schema is checked, but no data that looks like a pattern', () => {
  const bad = { pattern: '\\Aa' };
  assert.equal(pathIn({ properties: { default: { anyOf: [true, bad] } } }), '/properties/default/anyOf/1/pattern');
  assert.equal(pathIn({ patternProperties: { 'a\\z': true } }), '/patternProperties/a\\z');
  assert.equal(pathIn({ $ref: '#/components/id', components: { id: bad } }), '/components/id/pattern');
  assert.equal(pathIn({ const: bad, enum: [bad], default: bad, examples: [bad], errorMessage: bad }), undefined);
  assert.equal(pathIn({ properties: { pattern: { title: '\\A' }, patternProperties: { '\\A': 1 } } }), undefined);
});
