import assert from 'node:assert/strict';
import { test } from 'node:test';
import { hasIndependentRows } from '../../../src/plugins/models/predict/row-independence.ts';
import { onnxModel, type Constant, type Node } from './onnx-writer.ts';
import { samples, trainBoostedTrees, trainLogisticRegression } from './trainers.ts';

const INPUTS = [
  { name: 'x', datatype: 'FP32', shape: [-1, 2] },
  { name: 'vector', datatype: 'FP32', shape: [-1] },
] as const;
const CONSTANTS: readonly Constant[] = [
  { name: 'bias', datatype: 'FP32', shape: [2], data: [1, 2] },
  { name: 'weights', datatype: 'FP32', shape: [2, 2], data: [1, 2, 3, 4] },
  { name: 'rowsFirst', datatype: 'INT64', shape: [3], data: [-1, 1, 2] },
  { name: 'rowsLast', datatype: 'INT64', shape: [2], data: [1, -1] },
];

function isIndependent(op: string, inputs: readonly string[], attributes: Node['attributes'] = {}): boolean {
  const nodes = [{ op, inputs, outputs: ['y'], attributes }];
  return hasIndependentRows(onnxModel({ inputs: INPUTS, outputs: [], constants: CONSTANTS, nodes }), INPUTS);
}

test('linear models, trees and dense layers run in batches', () => {
  for (const train of [trainLogisticRegression, trainBoostedTrees]) {
    assert.ok(hasIndependentRows(train(samples(30, 1)).onnx, INPUTS));
  }
  assert.ok(isIndependent('MatMul', ['x', 'weights']));
  assert.ok(isIndependent('Add', ['bias', 'x']));
  assert.ok(isIndependent('Softmax', ['x'], { axis: { int: -1 } }));
  assert.ok(isIndependent('Concat', ['x', 'x'], { axis: { int: 1 } }));
  assert.ok(isIndependent('Reshape', ['x', 'rowsFirst']));
});

test('Rule rows-are-predicted-alone: an operator that is unknown or reaches across rows forbids batches', () => {
  const cases: readonly Parameters<typeof isIndependent>[] = [
    ['CumSum', ['x']],
    ['Softmax', ['vector']],
    ['Softmax', ['x'], { axis: { int: 0 } }],
    ['Softmax', ['x'], { axis: { int: -2 } }],
    ['Concat', ['x', 'x'], { axis: { int: 0 } }],
    ['Gather', ['x', 'rowsLast']],
    ['Add', ['x', 'vector']],
    ['Add', ['x', 'weights']],
    ['MatMul', ['weights', 'x']],
    ['MatMul', ['x', 'x']],
    ['Gemm', ['x', 'weights'], { transA: { int: 1 } }],
    ['Normalizer', ['vector']],
    ['Reshape', ['x', 'rowsLast']],
  ];
  assert.deepEqual(
    cases.filter((each) => isIndependent(...each)),
    [],
  );
  assert.equal(hasIndependentRows(Buffer.from('\x14\0\0\0ORTM'), INPUTS), false);
});
