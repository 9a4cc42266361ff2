import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { elementsOf, tensorOf, type Datatype } from '../../../src/plugins/models/tensor.ts';

const through = (datatype: Datatype, elements: readonly unknown[]): unknown[] =>
  elementsOf(tensorOf(datatype, [elements.length], elements, 'x'));

test('an FP32 is written with few digits, and reads back as the same FP32', async () => {
  assert.deepEqual(through('FP32', [0.83, 0, 1e-30, 3e38, 16_777_216]), [0.83, 0, 1e-30, 3e38, 16_777_216]);
  await fc.assert(
    fc.property(fc.float(), (float) => {
      const [written] = elementsOf({ datatype: 'FP32', shape: [1], data: Float32Array.of(float) });
      return float === 0 ? written === 0 : Object.is(Math.fround(Number(written)), float);
    }),
    { numRuns: 5000 },
  );
});

test('an element that a typed array would change is refused', () => {
  const cases: readonly (readonly [Datatype, unknown])[] = [
    ['FP32', null],
    ['FP32', '1'],
    ['FP32', true],
    ['FP32', 1e39],
    ['FP64', Infinity],
    ['INT32', 1.5],
    ['INT32', 2 ** 31],
    ['UINT8', -1],
    ['INT64', 2 ** 53],
    ['INT64', '9223372036854775808'],
    ['INT64', ''],
    ['BOOL', 1],
    ['BYTES', 1],
    ['BYTES', 'a\0b'],
  ];
  for (const [datatype, element] of cases) {
    assert.throws(() => through(datatype, [element]), { code: 'invalid_input', extra: { path: 'x' } });
  }
});
