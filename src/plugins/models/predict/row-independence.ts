// A model may mix the rows of a batch. For example, a dynamically quantized model scales by the
// range of its whole input. No shape reveals that, and trial runs can miss it. So this file reads the
// graph, and allows batches only if each operator is known to compute every row by itself. Such an
// operator keeps the rows on axis 0. The ranks are tracked because a negative axis, or broadcasting
// between tensors of different ranks, can reach axis 0.

import protobuf from 'protobufjs';
import type { TensorSpec } from '../tensor.ts';

interface Graph {
  readonly nodes: readonly GraphNode[];
  readonly constants: readonly Constant[];
}

interface GraphNode {
  readonly operator: string;
  readonly domain: string;
  readonly inputs: readonly string[];
  readonly outputs: readonly string[];
  readonly attributes: readonly { readonly name: string; readonly int: number }[];
}

interface Constant {
  readonly name: string;
  readonly shape: readonly number[];
  readonly ints: readonly number[];
  readonly raw: Uint8Array;
}

/** The fields of an ONNX file that the check needs. Axes and lengths fit into 32 bits. */
const MODEL = protobuf
  .parse(
    `syntax = "proto3";
    message Model { repeated Graph graphs = 7; }
    message Graph { repeated Node nodes = 1; repeated Constant constants = 5; }
    message Node {
      repeated string inputs = 1; repeated string outputs = 2; string operator = 4;
      repeated Attribute attributes = 5; string domain = 7;
    }
    message Attribute { string name = 1; int32 int = 3; }
    message Constant { repeated int32 shape = 1; repeated int32 ints = 7; string name = 8; bytes raw = 9; }`,
  )
  .root.lookupType('Model');

const STANDARD_DOMAINS = new Set(['', 'ai.onnx', 'ai.onnx.ml']);
const ELEMENTWISE = new Set(
  `Abs Add And Binarizer Cast Clip Div Elu Equal Erf Exp Gelu Greater Identity LabelEncoder LeakyRelu Less Log
  Max Min Mul Neg Not Or Pow Relu Sigmoid Softplus Sqrt Sub Sum Tanh Where`.split(/\s+/),
);
/** Operators that take a matrix with a line for each row, and the ranks of their outputs. */
const MATRIX_OPERATORS = new Map<string, readonly number[]>([
  ['ArrayFeatureExtractor', [2]],
  ['Gemm', [2]],
  ['Imputer', [2]],
  ['LinearClassifier', [1, 2]],
  ['LinearRegressor', [2]],
  ['Normalizer', [2]],
  ['OneHotEncoder', [3]],
  ['Scaler', [2]],
  ['SVMClassifier', [1, 2]],
  ['SVMRegressor', [2]],
  ['TreeEnsemble', [2]],
  ['TreeEnsembleClassifier', [1, 2]],
  ['TreeEnsembleRegressor', [2]],
  ['ZipMap', [1]],
]);

/** True only if the graph shows that no output of a row depends on another row. */
export function hasIndependentRows(file: Uint8Array, inputs: readonly TensorSpec[]): boolean {
  const graph = graphOf(file);
  if (graph === null) return false;
  const constants = new Map(graph.constants.map((constant) => [constant.name, constant]));
  const ranks = new Map(inputs.map(({ name, shape }) => [name, shape.length]));
  for (const node of graph.nodes) {
    const variables = node.inputs.filter((name) => name !== '' && !constants.has(name));
    const [rank, ...otherRanks] = new Set(variables.map((name) => ranks.get(name)));
    if (rank === undefined || otherRanks.length > 0 || !STANDARD_DOMAINS.has(node.domain)) return false;
    const operands = node.inputs.map((name) => constants.get(name));
    const results = outputRanks(node, rank, operands);
    if (results?.length !== node.outputs.length) return false;
    node.outputs.forEach((name, i) => ranks.set(name, results[i]!));
  }
  return true;
}

function graphOf(file: Uint8Array): Graph | null {
  try {
    const { graphs } = MODEL.decode(file) as unknown as { graphs: readonly Graph[] };
    return graphs.length === 1 ? graphs[0]! : null;
  } catch {
    // The runtime also loads files in its own format, ORT.
    return null;
  }
}

/** Returns null if the node may mix rows. Operands that are not constants are undefined, and have `rank`. */
function outputRanks(
  { operator, attributes }: GraphNode,
  rank: number,
  operands: readonly (Constant | undefined)[],
): readonly number[] | null {
  const attribute = (name: string): number | undefined => attributes.find((each) => each.name === name)?.int;
  const isWithinRow = (defaultAxis: number): boolean => (attribute('axis') ?? defaultAxis) % rank !== 0;
  const isSameForAllRows = (operand: Constant | undefined): boolean =>
    operand === undefined || operand.shape.length < rank || (operand.shape.length === rank && operand.shape[0] === 1);
  if (ELEMENTWISE.has(operator)) return operands.every(isSameForAllRows) ? [rank] : null;
  if (operator === 'Concat') return isWithinRow(0) && operands.every(isSameForAllRows) ? [rank] : null;
  // The remaining operators must get the rows as their first operand only.
  if (operands.includes(undefined, 1)) return null;
  const [, second, third] = operands;
  switch (operator) {
    case 'Softmax':
    case 'LogSoftmax':
      return isWithinRow(-1) ? [rank] : null;
    case 'Gather':
      return second && isWithinRow(0) ? [rank - 1 + second.shape.length] : null;
    case 'MatMul':
      return rank >= 2 && second?.shape.length === 2 ? [rank] : null;
    case 'Reshape':
      return second && beginsWithAnyLength(second) ? second.shape : null;
    default:
      if (rank !== 2 || attribute('transA') || !isSameForAllRows(third)) return null;
      return MATRIX_OPERATORS.get(operator) ?? null;
  }
}

/** Whether the first element of a target shape is -1. */
function beginsWithAnyLength({ ints, raw }: Constant): boolean {
  return ints[0] === -1 || (raw.length >= 8 && Buffer.from(raw).readBigInt64LE() === -1n);
}
