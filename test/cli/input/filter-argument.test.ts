import assert from 'node:assert/strict';
import { test } from 'node:test';
import { filterArgument } from '../../../src/cli/input/filter-argument.ts';

test('an error in a filter has its position in the typed text, and the likely cause', () => {
  for (const [typed, message] of [
    ['{größe: 1,\n ö: paid}', /^the filter:2:5: .*A string needs quotes/],
    ['{age: {: 3}}', /^the filter:1:8: .*single quotes/],
    ['{at: ISODate("2026-01-01")}', /a date or an id as a string/],
    ['age>30', /^the filter:1:1: .*A filter is a JSON object, such as '\{"age":\{"\$gt":30\}\}'/],
    ['status:paid', /A filter is a JSON object/],
    ['{status:paid}', /A shell keeps them only inside single quotes/],
    ['{name: /^a/}', /\$regex/],
    ['{a: "b: c"', /^the filter:1:11: [^.]*$/],
  ] as const) {
    assert.throws(() => filterArgument(typed), { message });
  }
});
