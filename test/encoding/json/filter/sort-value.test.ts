import assert from 'node:assert/strict';
import { test } from 'node:test';
import { modelSortValue } from '../../../../sim/checkers/queries/filter-model.ts';
import { sortValueOf } from '../../../../src/encoding/json/filter/order-key.ts';
import { PathReader } from '../../../../src/encoding/json/filter/path-reader.ts';
import { parsePath } from '../../../../src/encoding/json/filter/path.ts';

const CASES = [
  ['a.b', '{"a":[{"b":2},{"b":[3,1]}]}', '1', '3'],
  ['a.b', '{"a":[{"b":2},{}]}', 'null', '2'],
  ['a.b', '{"a":[{"b":2},1]}', 'null', '2'],
  ['a.b', '{"a":[[{"b":3}],{"b":2}]}', 'null', '2'],
  ['a.b', '{"a":[{"b":2},{"b":[]}]}', 'null', '2'],
  ['a.b.c', '{"a":[{"b":[]},{"b":{"c":2}}]}', 'null', '2'],
  ['a.b', '{"a":[1],"a":[{"b":[],"b":2}]}', '2', '2'],
  ['a.1.b', '{"a":[1,{"b":2}]}', '2', '2'],
] as const;

test('a sort through an array takes an empty array and a skipped element for null', () => {
  for (const [path, text, ...expected] of CASES) {
    const reader = new PathReader();
    const values = reader.add(parsePath(path, ''));
    reader.read(Buffer.from(text), 0, text.length);
    const textOf = (value: number): string => (value < 0 ? 'null' : text.slice(values.start(value), values.end(value)));
    for (const [i, isDescending] of [false, true].entries()) {
      assert.equal(textOf(sortValueOf(values, isDescending)), expected[i], text);
      assert.equal(modelSortValue(text, path, isDescending), expected[i], text);
    }
  }
});
