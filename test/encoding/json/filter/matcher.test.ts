import assert from 'node:assert/strict';
import test from 'node:test';
import { Matcher } from '../../../../src/encoding/json/filter/matcher.ts';
import { operandKey } from '../../../../src/encoding/json/filter/order-key.ts';
import { parseFilterText } from '../../../../src/encoding/json/filter/parse-filter.ts';
import { COSTLY_PATTERN, irregularText } from '../costly-pattern.ts';

function matches(filter: string, value: string): boolean {
  const bytes = Buffer.from(value);
  return new Matcher(parseFilterText(filter)).matches(bytes, 0, bytes.length);
}

test('a member equals null where an object lacks it, and not where a path skips an element', () => {
  for (const value of ['{}', '1', '{"a":1}', '{"a":[{"b":1},{}]}', '{"a":{"b":[null]}}', '{"a":{"b":1},"a":{}}'])
    assert.equal(matches('{"a.b":null}', value), true, value);
  for (const value of ['{"a":[]}', '{"a":[1]}', '{"a":[[{}]]}', '{"a":{"b":[]}}', '{"a":[{}],"a":{"b":1}}'])
    assert.equal(matches('{"a.b":null}', value), false, value);
});

test('numbers that are one double differ', () => {
  assert.equal(matches('{"":{"$gt":9007199254740992}}', '9007199254740993'), true);
  assert.equal(matches('{"":{"$in":[0]}}', '1e-400'), false);
});

test('a string that a filter demands is found at every offset, in each spelling', () => {
  for (const [operand, spellings] of [
    ['x', ['x', '\\u0078']],
    ['a long/one é', ['a long/one é', 'a long\\/one é', 'a long/one \\u00e9']],
    ['\\n', ['\\n', '\\u000a']],
  ] as const) {
    for (let before = 0; before < 20; before++) {
      for (let after = 0; after < 20; after++) {
        const among = (string: string): string => `${' '.repeat(before)}"${string}"${' '.repeat(after)}`;
        for (const spelling of spellings) assert.ok(matches(`{"":"${operand}"}`, among(spelling)), among(spelling));
      }
    }
  }
});

test('the text that a pattern or an element demands is found at every offset, in each spelling', () => {
  const filters = ['b/é\\"', '(b/é|xy)\\".', '^.*b/é'].map((pattern) => `{"":{"$regex":"${pattern}"}}`);
  for (const before of [...Array(20).keys(), 5000]) {
    for (let after = 1; after < 20; after++) {
      for (const spelling of ['b/é\\"', 'b\\/é\\"', '\\u0062/é\\"', 'b/\\u00e9\\"', 'b/é\\u0022']) {
        const string = `"${'b'.repeat(before)}${spelling}${'z'.repeat(after)}"`;
        const plain = JSON.stringify(JSON.parse(string));
        for (const filter of filters) assert.ok(matches(filter, string), `${filter} on ${string}`);
        assert.ok(matches(`{"":{"$elemMatch":{"a":{"$in":["q",${plain}]}}}}`, `[{"a":${string}}]`), string);
      }
    }
  }
});

test('a repeated name wins in each spelling, however far behind the first one it is', () => {
  for (const again of ['"a/b"', '"a\\/b"', '"\\u0061/b"']) {
    for (const gap of [...Array.from({ length: 40 }, (_, i) => 100 + i), 5000]) {
      const valueWith = (rest: string): string => `{"a/b":1,"c":1,"d":"${'x'.repeat(gap)}"${rest}}`;
      assert.equal(matches('{"a/b":1,"c":1}', valueWith(`,"e":{${again}:2}`)), true);
      assert.equal(matches('{"a/b":1}', valueWith(`,${again} :2`)), false);
      assert.equal(matches('{"c":1,"a/b":2}', valueWith(`,${again}:2`)), true);
    }
  }
});

test('the search for a long literal takes linear time in repetitive text', () => {
  // A quadratic search would need 30 billion comparisons.
  const literal = `${'a'.repeat(30_000)}b${'a'.repeat(30_000)}`;
  assert.equal(matches(`{"b":{"$regex":"${literal}"}}`, `{"a":"${'a'.repeat(1_000_000)}"}`), false);
});

test('a value that lacks a demanded string exceeds no limit, whatever values came before it', () => {
  const matcher = new Matcher(parseFilterText(`{"text":{"$regex":"${COSTLY_PATTERN}"},"kind":"report"}`));
  const usual = Buffer.from('{"kind":"report"}');
  const costly = Buffer.from(`{"text":"${irregularText(20_000)}"}`);
  for (let i = 0; i < 20; i++) matcher.matches(usual, 0, usual.length);
  assert.equal(matcher.matches(costly, 0, costly.length), false);
});

test('a path reaches the deepest value', () => {
  const value = `${'{"a":'.repeat(128)}1${'}'.repeat(128)}`;
  assert.equal(matches(`{"${'/a'.repeat(128)}":1}`, value), true);
});

test('the steps of patterns count for each value, and plain text takes none', () => {
  const anyOf = (count: number): string => JSON.stringify({ $or: Array(count).fill({ '': { $regex: '[ab]+\\d' } }) });
  const matcher = new Matcher(parseFilterText(anyOf(8)));
  const value = Buffer.from(`"${'c'.repeat(1_000_000)}"`);
  for (let i = 0; i < 2; i++) assert.equal(matcher.matches(value, 0, value.length), false);
  assert.throws(() => matches(anyOf(10), value.toString()), { code: 'query_too_slow' });
  const costly = `{"":{"$regex":"${COSTLY_PATTERN}"}}`;
  assert.throws(() => matches(costly, `"${irregularText(20_000)}"`), { code: 'query_too_slow' });
  for (const pattern of ['a\\\\.b', '^ccc', 'a\\\\.b$'])
    assert.equal(matches(`{"":{"$regex":"${pattern}"}}`, `"${'c'.repeat(500_000)}\\u0061.b"`), true);
});

test('ordinary patterns work on the largest values, in one string or in many', () => {
  const text = `${'many words of a löng report,\n'.repeat(33_000)}Invoice ann@example.org 2026-10-30`;
  const patterns = ['(?i)invoice', '\\b(Receipt|Invoice)\\b', '[\\w.]+@\\w+\\.[a-z]{2,}', '\\d{4}-\\d\\d-\\d\\d$'];
  for (const value of [text, text.slice(250_000).split(' ')].map((each) => JSON.stringify(each))) {
    for (const $regex of patterns) assert.equal(matches(JSON.stringify({ '': { $regex } }), value), true, $regex);
  }
  assert.equal(matches('{"":{"$regex":"(?i)^invoice"}}', JSON.stringify(text.repeat(10))), false);
});

test('many conditions on a huge array are too slow, and a few are not', () => {
  const value = `[${'1,'.repeat(500_000)}1]`;
  const anyOf = (count: number): string => `{"$or":[${Array.from({ length: count }, () => '{"":true}').join()}]}`;
  assert.equal(matches(anyOf(9), value), false);
  assert.throws(() => matches(anyOf(100), value), { code: 'query_too_slow', message: /comparisons/ });
});

test('order keys have the bytes that index rows on disk have', () => {
  const numbers = ['-12.5', '0', '12', '0.001', '1e200', '1e-200'].map((number) => ({ number }));
  assert.deepEqual(
    [null, false, true, ...numbers, 'a\0é'].map((operand) => Buffer.from(operandKey(operand, true)).toString('hex')),
    '10 20 21 307ddc9f 31 32822300 327e20 32ff080000000000c920 320107ffffffffff3920 406201c4aa00'.split(' '),
  );
});
