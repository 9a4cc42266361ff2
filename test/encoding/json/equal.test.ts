import assert from 'node:assert/strict';
import test from 'node:test';
import { JsonText } from '../../../src/encoding/json/json-text.ts';
import { TextValue } from '../../../src/encoding/json/draft.ts';
import { equalValues, fingerprintOf } from '../../../src/encoding/json/equal.ts';

function value(text: string): TextValue {
  return new TextValue(new JsonText(Buffer.from(text)), 0);
}

function check(a: string, b: string, expected: boolean): void {
  assert.equal(equalValues(value(a), value(b)), expected, `${a} and ${b}`);
  assert.equal(equalValues(value(b), value(a)), expected, `${b} and ${a}`);
}

const EQUAL: readonly (readonly [string, string])[] = [
  ['1', '1.0'],
  ['100', '1e2'],
  ['100', '1000E-1'],
  ['0.001', '1e-3'],
  ['0', '-0.0e5'],
  ['0', '0e-99999999999999999999'],
  ['9007199254740993', '9007199254740993.0'],
  ['"\\u00e9\\/"', '"é/"'],
  ['"\\ud83d\\ude00"', '"😀"'],
  ['"\\ud800"', '"\\uD800"'],
  ['[1, [2]]', '[1.0,[2]]'],
  ['{"a":1,"b":[],"c":3}', '{"c":3,"a":1.0,"\\u0062":[ ]}'],
  ['{"a":1,"a":2}', '{ "a":1, "a":2 }'],
];
for (const [a, b] of EQUAL) test(`${a} equals ${b}`, () => check(a, b, true));

test('equal values have the same fingerprint', () => {
  for (const [a, b] of EQUAL) assert.equal(fingerprintOf(value(a).text, 0), fingerprintOf(value(b).text, 0), a);
});

const DIFFERENT: readonly (readonly [string, string])[] = [
  ['1', '-1'],
  ['10', '1'],
  ['1', '"1"'],
  ['9007199254740993', '9007199254740992'],
  ['0.1', '0.1000000000000000055511151231257827'],
  ['1e-9007199254740993', '10e-9007199254740995'],
  ['true', 'false'],
  ['null', '0'],
  ['"\\ud800"', '"\\ud801"'],
  ['"a"', '"a "'],
  ['[]', '{}'],
  ['[1]', '[1,1]'],
  ['[]', '[1]'],
  ['{"a":1}', '{"a":1,"b":1}'],
  ['{"a":1,"b":1}', '{"a":1,"c":1}'],
  ['{"a":1,"b":2}', '{"b":1,"a":2}'],
  ['{"a":1,"b":2}', '{"a":1,"a":1}'],
  ['{"b":1,"a":1,"c":1}', '{"a":1,"a":1,"b":1}'],
];
for (const [a, b] of DIFFERENT) test(`${a} differs from ${b}`, () => check(a, b, false));
