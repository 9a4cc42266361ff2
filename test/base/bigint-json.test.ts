import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseWithBigints, stringifyWithBigints } from '../../src/base/bigint-json.ts';

test('an integer becomes a bigint exactly if a number would print other digits', () => {
  for (const digits of [
    '9007199254740993',
    '-9007199254740993',
    String(2n ** 60n),
    `1${'0'.repeat(21)}`,
    '7'.repeat(400),
  ]) {
    assert.equal(parseWithBigints(digits), BigInt(digits));
    assert.deepEqual(parseWithBigints(` { "a" : [ 1.5, ${digits}\n] }`), { a: [1.5, BigInt(digits)] });
  }
  for (const text of [
    '9007199254740992',
    '1234567890123456800',
    '-0',
    '1e30',
    '12345678901234567891.0',
    '1234567890123456789e1',
  ]) {
    assert.deepEqual(parseWithBigints(`[${text},9007199254740993]`), [JSON.parse(text), 9007199254740993n]);
  }
});

test('every number that JavaScript has written stays a number', () => {
  for (let number = 2 ** 52; number < 1e23; number *= 1.003) {
    const value = [number, -number, 1 / number, '12345678901234567891'];
    assert.deepEqual(parseWithBigints(JSON.stringify(value)), value);
  }
});

test('an integer keeps its digits, whether it comes back as a number or as a bigint', () => {
  for (let integer = 2n ** 53n - 3n; integer < 10n ** 23n; integer += integer / 300n) {
    for (const each of [integer, -integer, BigInt(Number(integer)), integer - (integer % 1000n)]) {
      const text = stringifyWithBigints({ id: each })!;
      assert.equal(text, `{"id":${each}}`);
      assert.equal(stringifyWithBigints(parseWithBigints(text)), text);
    }
  }
});

test('strings and names are never taken for a bigint', () => {
  const text = String.raw`{"bigint:1":"bigint:2","a":"\"bigint:bigint:3","__proto__":":12345678901234567891,","id":12345678901234567891}`;
  assert.equal(stringifyWithBigints(parseWithBigints(text)), text);
});

test('a bigint is found at any depth', () => {
  let value = parseWithBigints(`${'['.repeat(50_000)}9007199254740993${']'.repeat(50_000)}`);
  while (Array.isArray(value)) value = value[0];
  assert.equal(value, 9007199254740993n);
});
