// Two small trainers. Each gives an ONNX file from `x` [-1,3] to `y` [-1,1], and its own prediction
// for a row, which does not pass through ONNX.

import { onnxModel, type Graph } from './onnx-writer.ts';

export interface Samples {
  readonly rows: readonly (readonly number[])[];
  /** Each is 0 or 1. */
  readonly labels: readonly number[];
}

export interface Trained {
  readonly onnx: Uint8Array;
  readonly predict: (row: readonly number[]) => number;
}

const WIDTH = 3;
const SIGNATURE: Pick<Graph, 'inputs' | 'outputs'> = {
  inputs: [{ name: 'x', datatype: 'FP32', shape: [-1, WIDTH] }],
  outputs: [{ name: 'y', datatype: 'FP32', shape: [-1, 1] }],
};

const sigmoid = (z: number): number => 1 / (1 + Math.exp(-z));
const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0);
const mean = (numbers: readonly number[]): number => sum(numbers) / numbers.length;

/** The features are multiples of 1/64, so FP32 holds them exactly and both sides split a tree alike. */
export function samples(count: number, seed: number): Samples {
  let state = seed;
  const random = (): number => (state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0) / 2 ** 32;
  const feature = (): number => (Math.floor(random() * 256) - 128) / 64;
  const rows = Array.from({ length: count }, () => Array.from({ length: WIDTH }, feature));
  return { rows, labels: rows.map(([a, b, c]) => Number(random() < sigmoid(3 * a! - 2 * b! + c! - 0.5))) };
}

/** It uses gradient descent. */
export function trainLogisticRegression({ rows, labels }: Samples): Trained {
  let weights = Array.from({ length: WIDTH }, () => 0);
  let bias = 0;
  const predict = (row: readonly number[]): number => sigmoid(bias + sum(weights.map((w, i) => w * row[i]!)));
  for (let step = 0; step < 100; step++) {
    const errors = rows.map((row, i) => predict(row) - labels[i]!);
    weights = weights.map((weight, feature) => weight - mean(errors.map((error, i) => error * rows[i]![feature]!)));
    bias -= mean(errors);
  }
  const onnx = onnxModel({
    ...SIGNATURE,
    constants: [
      { name: 'weights', datatype: 'FP32', shape: [WIDTH, 1], data: weights },
      { name: 'bias', datatype: 'FP32', shape: [1], data: [bias] },
    ],
    nodes: [
      { op: 'Gemm', inputs: ['x', 'weights', 'bias'], outputs: ['z'] },
      { op: 'Sigmoid', inputs: ['z'], outputs: ['y'] },
    ],
  });
  return { onnx, predict };
}

type Tree = number | { readonly feature: number; readonly threshold: number; readonly low: Tree; readonly high: Tree };

interface Residual {
  readonly row: readonly number[];
  readonly rest: number;
}

const LEARNING_RATE = 0.3;
const THRESHOLDS = [-1.5, -1, -0.5, 0, 0.5, 1, 1.5];

/** It uses gradient boosting with squared errors, on trees of depth 3. */
export function trainBoostedTrees({ rows, labels }: Samples, count = 20): Trained {
  const trees: Tree[] = [];
  const predict = (row: readonly number[]): number => sum(trees.map((tree) => leafOf(tree, row)));
  while (trees.length < count) {
    const residuals = rows.map((row, i) => ({ row, rest: labels[i]! - predict(row) }));
    trees.push(grow(residuals, 3));
  }
  return { onnx: ensembleOf(trees), predict };
}

function leafOf(tree: Tree, row: readonly number[]): number {
  return typeof tree === 'number' ? tree : leafOf(row[tree.feature]! <= tree.threshold ? tree.low : tree.high, row);
}

function grow(residuals: readonly Residual[], depth: number): Tree {
  const restOf = (part: readonly Residual[]): number => sum(part.map(({ rest }) => rest));
  const splits = Array.from({ length: depth === 0 ? 0 : WIDTH }).flatMap((_, feature) =>
    THRESHOLDS.flatMap((threshold) => {
      const low = residuals.filter(({ row }) => row[feature]! <= threshold);
      const high = residuals.filter(({ row }) => row[feature]! > threshold);
      const gain = restOf(low) ** 2 / low.length + restOf(high) ** 2 / high.length;
      return low.length > 0 && high.length > 0 ? [{ feature, threshold, low, high, gain }] : [];
    }),
  );
  const [best] = splits.sort((a, b) => b.gain - a.gain);
  if (best === undefined) return (LEARNING_RATE * restOf(residuals)) / residuals.length;
  const { feature, threshold, low, high } = best;
  return { feature, threshold, low: grow(low, depth - 1), high: grow(high, depth - 1) };
}

function ensembleOf(trees: readonly Tree[]): Uint8Array {
  // The children of the node n have the ids 2n + 1 and 2n + 2.
  const nodesOf = (node: Tree, tree: number, id: number): { node: Tree; tree: number; id: number }[] => [
    { node, tree, id },
    ...(typeof node === 'number'
      ? []
      : [node.low, node.high].flatMap((child, i) => nodesOf(child, tree, 2 * id + 1 + i))),
  ];
  const nodes = trees.flatMap((root, tree) => nodesOf(root, tree, 0));
  const leaves = nodes.filter(({ node }) => typeof node === 'number');
  const attributes = {
    n_targets: { int: 1 },
    nodes_treeids: { ints: nodes.map(({ tree }) => tree) },
    nodes_nodeids: { ints: nodes.map(({ id }) => id) },
    nodes_modes: { texts: nodes.map(({ node }) => (typeof node === 'number' ? 'LEAF' : 'BRANCH_LEQ')) },
    nodes_featureids: { ints: nodes.map(({ node }) => (typeof node === 'number' ? 0 : node.feature)) },
    nodes_values: { floats: nodes.map(({ node }) => (typeof node === 'number' ? 0 : node.threshold)) },
    nodes_truenodeids: { ints: nodes.map(({ node, id }) => (typeof node === 'number' ? 0 : 2 * id + 1)) },
    nodes_falsenodeids: { ints: nodes.map(({ node, id }) => (typeof node === 'number' ? 0 : 2 * id + 2)) },
    target_treeids: { ints: leaves.map(({ tree }) => tree) },
    target_nodeids: { ints: leaves.map(({ id }) => id) },
    target_ids: { ints: leaves.map(() => 0) },
    target_weights: { floats: leaves.map(({ node }) => node as number) },
  };
  return onnxModel({
    ...SIGNATURE,
    nodes: [{ op: 'TreeEnsembleRegressor', domain: 'ai.onnx.ml', inputs: ['x'], outputs: ['y'], attributes }],
  });
}
