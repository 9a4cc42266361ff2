// Writes ONNX files, which are Protocol Buffers. The numbers of the fields are those of onnx.proto.

import protobuf from 'protobufjs';
import type { Datatype } from '../../../src/plugins/models/model-json.ts';

export interface ValueInfo {
  readonly name: string;
  readonly datatype: Datatype | 'FP16';
  /** -1 stands for any length. Without a shape the rank is unknown. */
  readonly shape?: readonly number[];
  /** It makes the value a sequence of such tensors. */
  readonly isSequence?: boolean;
}

export interface Constant {
  readonly name: string;
  readonly datatype: 'FP32' | 'INT64';
  readonly shape: readonly number[];
  readonly data: readonly number[] | Float32Array;
  /** The name of another file that has the data. */
  readonly file?: string;
}

export type Attribute =
  | { readonly int: number }
  | { readonly text: string }
  | { readonly ints: readonly number[] }
  | { readonly floats: readonly number[] }
  | { readonly texts: readonly string[] }
  | { readonly graph: Graph };

export interface Node {
  readonly op: string;
  readonly inputs: readonly string[];
  readonly outputs: readonly string[];
  readonly attributes?: Readonly<Record<string, Attribute>>;
  readonly domain?: 'ai.onnx.ml';
}

export interface Graph {
  readonly inputs: readonly ValueInfo[];
  readonly outputs: readonly ValueInfo[];
  readonly nodes: readonly Node[];
  readonly constants?: readonly Constant[];
}

export const ELEMENT_TYPES: Readonly<Record<ValueInfo['datatype'], number>> = {
  FP32: 1,
  UINT8: 2,
  INT8: 3,
  UINT16: 4,
  INT16: 5,
  INT32: 6,
  INT64: 7,
  BYTES: 8,
  BOOL: 9,
  FP16: 10,
  FP64: 11,
  UINT32: 12,
  UINT64: 13,
};

const { root } = protobuf.parse(`
  syntax = "proto2";
  message Model { optional int64 irVersion = 1; optional Graph graph = 7; repeated Opset opsets = 8; }
  message Opset { optional string domain = 1; optional int64 version = 2; }
  message Graph {
    repeated Node nodes = 1; optional string name = 2; repeated Tensor constants = 5;
    repeated ValueInfo inputs = 11; repeated ValueInfo outputs = 12;
  }
  message Node {
    repeated string inputs = 1; repeated string outputs = 2; optional string op = 4;
    repeated Attribute attributes = 5; optional string domain = 7;
  }
  message Attribute {
    optional string name = 1; optional int64 int = 3; optional string text = 4; optional Graph graph = 6;
    repeated float floats = 7; repeated int64 ints = 8; repeated string texts = 9; optional int32 type = 20;
  }
  message Tensor {
    repeated int64 shape = 1; optional int32 type = 2; optional string name = 8; optional bytes raw = 9;
    repeated Entry external = 13; optional int32 location = 14;
  }
  message Entry { optional string key = 1; optional string value = 2; }
  message ValueInfo { optional string name = 1; optional Type type = 2; }
  message Type { optional TensorType tensor = 1; optional SequenceType sequence = 4; }
  message SequenceType { optional Type element = 1; }
  message TensorType { optional int32 element = 1; optional Shape shape = 2; }
  message Shape { repeated Dimension dimensions = 1; }
  message Dimension { optional int64 length = 1; optional string name = 2; }
`);

const ATTRIBUTE_TYPES: Readonly<Record<string, number>> = { int: 2, text: 3, graph: 5, floats: 6, ints: 7, texts: 8 };

export function onnxModel(graph: Graph): Uint8Array {
  const opsets = [
    { domain: '', version: 17 },
    { domain: 'ai.onnx.ml', version: 3 },
  ];
  return root
    .lookupType('Model')
    .encode({ irVersion: 8, graph: graphFields(graph), opsets })
    .finish();
}

function graphFields({ inputs, outputs, nodes, constants = [] }: Graph): object {
  return {
    name: 'graph',
    inputs: inputs.map(valueFields),
    outputs: outputs.map(valueFields),
    constants: constants.map(constantFields),
    nodes: nodes.map(({ attributes = {}, ...node }) => ({
      ...node,
      attributes: Object.entries(attributes).map(([name, attribute]) => ({
        name,
        type: ATTRIBUTE_TYPES[Object.keys(attribute)[0]!],
        ...('graph' in attribute ? { graph: graphFields(attribute.graph) } : attribute),
      })),
    })),
  };
}

function valueFields({ name, datatype, shape, isSequence }: ValueInfo): object {
  // Only the batch has a name, as in most exports.
  const dimensions = shape?.map((length, i) => (length !== -1 ? { length } : i === 0 ? { name: 'batch' } : {}));
  const type = { tensor: { element: ELEMENT_TYPES[datatype], shape: dimensions && { dimensions } } };
  return { name, type: isSequence ? { sequence: { element: type } } : type };
}

function constantFields({ name, datatype, shape, data, file }: Constant): object {
  const { buffer } = datatype === 'FP32' ? Float32Array.from(data) : BigInt64Array.from([...data], BigInt);
  const content =
    file === undefined
      ? { raw: new Uint8Array(buffer) }
      : { location: 1, external: [{ key: 'location', value: file }] };
  return { name, shape, type: ELEMENT_TYPES[datatype], ...content };
}
