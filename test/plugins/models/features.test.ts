import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FeatureReader, parseExact, type Feature } from '../../../src/plugins/models/predict/features.ts';

function read(shape: readonly number[], paths: readonly string[], value: unknown): Feature {
  return new FeatureReader([{ name: 'x', datatype: 'FP32', shape, paths }]).read({ value })[0]!;
}

test('paths give their elements in order, and an array all of its own', () => {
  const value = { a: { b: 1 }, list: [2, 3], 'c.d': 4 };
  assert.deepEqual(read([-1, 5], ['a.b', 'list', '/c.d', 'list.0'], value), { shape: [5], elements: [1, 2, 3, 4, 2] });
  assert.deepEqual(read([-1], [''], 7), { shape: [], elements: [7] });
});

test('a name passes through an array, and the position of a JSONPath selects no member', () => {
  assert.deepEqual(read([-1, 2], ['items.n'], { items: [{ n: 1 }, { n: 2 }] }).elements, [1, 2]);
  assert.throws(() => read([-1, 1], ['$.a[0]'], { a: { 0: 1 } }), /found nothing/);
});

test('a stored model keeps a spelling that a push refuses', () => {
  assert.deepEqual(read([-1, 1], ['a[0]'], { 'a[0]': 1 }).elements, [1]);
});

test('open lengths follow from the count, or from nested arrays', () => {
  assert.deepEqual(read([-1, -1, 2], [''], [1, 2, 3, 4, 5, 6]).shape, [3, 2]);
  assert.deepEqual(read([-1, -1, -1], [''], [[1, 2, 3]]).shape, [1, 3]);
});

test('a value that does not fit is refused with its path', () => {
  const cases: readonly (readonly [number[], string, unknown, RegExp])[] = [
    [[-1, 1], 'a.b', { a: {} }, /^a\.b: expected a number.* found nothing/],
    [[-1, 1], 'a.length', { a: [1] }, /found nothing/],
    [[-1, 1], 'constructor', {}, /found nothing/],
    [[-1, 2], 'a', { a: [1, null] }, /as element 1, found null/],
    [[-1, 2], 'a', { a: [1] }, /expected 2 elements .* found 1/],
    [[-1, 3], 'a', { a: [[1, 2], [3]] }, /have different lengths/],
    [[-1, 2, 1], 'a', { a: [[1, 2]] }, /shape \[2,1\] .* found \[1,2\]/],
    [[-1, -1, 2], 'a', { a: [1, 2, 3] }, /a multiple of 2/],
    [[-1, -1, -1], 'a', { a: [1] }, /2 levels of arrays/],
  ];
  for (const [shape, path, value, message] of cases) {
    assert.throws(() => read(shape, [path], value), { code: 'invalid_input', extra: { path }, message });
  }
});

test('only long integers outside of strings become strings', () => {
  const text = String.raw`[-9007199254740993,12,0.1234567890123456789,"\"9007199254740993"]`;
  assert.deepEqual(parseExact(text), ['-9007199254740993', 12, 0.12345678901234568, '"9007199254740993']);
});
