// Models whose answers are known without training. Each has the input `x` and the output `y`.

import { onnxModel, type Graph, type ValueInfo } from './onnx-writer.ts';

export function identityModel(datatype: ValueInfo['datatype'], shape: readonly number[]): Uint8Array {
  return onnxModel({
    inputs: [{ name: 'x', datatype, shape }],
    outputs: [{ name: 'y', datatype, shape }],
    nodes: [{ op: 'Identity', inputs: ['x'], outputs: ['y'] }],
  });
}

/** It multiplies rows of `width` floats by `factor`. */
export function scaleModel(factor: number, width = 1): Uint8Array {
  return onnxModel({
    inputs: [{ name: 'x', datatype: 'FP32', shape: [-1, width] }],
    outputs: [{ name: 'y', datatype: 'FP32', shape: [-1, width] }],
    constants: [{ name: 'factor', datatype: 'FP32', shape: [], data: [factor] }],
    nodes: [{ op: 'Mul', inputs: ['x', 'factor'], outputs: ['y'] }],
  });
}

/** It looks an integer up in a table of `length` floats, where `i` stands at `i`. It fails for others. */
export function tableModel(length: number): Uint8Array {
  return onnxModel({
    inputs: [{ name: 'x', datatype: 'INT64', shape: [-1] }],
    outputs: [{ name: 'y', datatype: 'FP32', shape: [-1] }],
    constants: [{ name: 'table', datatype: 'FP32', shape: [length], data: Float32Array.from({ length }, (_, i) => i) }],
    nodes: [{ op: 'Gather', inputs: ['table', 'x'], outputs: ['y'] }],
  });
}

/** It never ends if an element of `x` is above 0. Otherwise `y` is `x`. */
export function endlessModel(): Uint8Array {
  const body: Graph = {
    inputs: [
      { name: 'turn', datatype: 'INT64', shape: [] },
      { name: 'goesOn', datatype: 'BOOL', shape: [] },
      { name: 'before', datatype: 'FP32', shape: [-1, 1] },
    ],
    outputs: [
      { name: 'stillGoesOn', datatype: 'BOOL', shape: [] },
      { name: 'after', datatype: 'FP32', shape: [-1, 1] },
    ],
    nodes: [
      { op: 'Identity', inputs: ['goesOn'], outputs: ['stillGoesOn'] },
      { op: 'Neg', inputs: ['before'], outputs: ['after'] },
    ],
  };
  return onnxModel({
    inputs: [{ name: 'x', datatype: 'FP32', shape: [-1, 1] }],
    outputs: [{ name: 'y', datatype: 'FP32', shape: [-1, 1] }],
    constants: [{ name: 'zero', datatype: 'FP32', shape: [], data: [0] }],
    nodes: [
      { op: 'ReduceMax', inputs: ['x'], outputs: ['largest'], attributes: { keepdims: { int: 0 } } },
      { op: 'Greater', inputs: ['largest', 'zero'], outputs: ['begins'] },
      { op: 'Loop', inputs: ['', 'begins', 'x'], outputs: ['y'], attributes: { body: { graph: body } } },
    ],
  });
}
