// `onnxruntime-web` is an optional peer dependency. Cairn builds and runs without it, so this file
// declares the few types that the plugin needs, and the compiler never sees the import.

import type { Datatype, TensorData, TensorSpec } from '../tensor.ts';
import type { NamedTensors, Signature } from './messages.ts';

const PACKAGE = 'onnxruntime-web';

interface OrtTensor {
  readonly type: string;
  readonly dims: readonly number[];
  readonly data: TensorData;
}

type Metadata =
  | { readonly name: string; readonly isTensor: false }
  | {
      readonly name: string;
      readonly isTensor: true;
      readonly type: string;
      readonly shape: readonly (number | string)[];
    };

export interface Session {
  readonly inputMetadata: readonly Metadata[];
  readonly outputMetadata: readonly Metadata[];
  run(feeds: object, fetches: readonly string[], options: object): Promise<Readonly<Record<string, OrtTensor>>>;
  release(): Promise<void>;
}

interface Ort {
  readonly env: { logLevel: string; readonly wasm: { numThreads: number }; readonly versions: { web?: string } };
  readonly InferenceSession: { create(file: Uint8Array, options: object): Promise<Session> };
  readonly Tensor: new (type: string, data: TensorData, dims: readonly number[]) => OrtTensor;
}

const ORT_TYPES: Readonly<Record<Datatype, string>> = {
  BOOL: 'bool',
  BYTES: 'string',
  FP16: 'float16',
  FP32: 'float32',
  FP64: 'float64',
  INT8: 'int8',
  INT16: 'int16',
  INT32: 'int32',
  INT64: 'int64',
  UINT8: 'uint8',
  UINT16: 'uint16',
  UINT32: 'uint32',
  UINT64: 'uint64',
};
const DATATYPES = new Map(Object.entries(ORT_TYPES).map(([datatype, type]) => [type, datatype as Datatype]));

/** Each error is also thrown, and a caller must not be able to fill the node's log with them. */
const QUIET = { logSeverityLevel: 4 };

/** This model has one node, `y = Relu(x)`, for a float of the shape [1]. */
const FIRST_MODEL = Buffer.from(
  '08083a330a0c0a0178120179220452656c751201675a0f0a0178120a0a08080112040a020801620f0a0179120a0a08080112040a020801' +
    '4202100d',
  'hex',
);

export class OnnxRuntime {
  readonly #ort: Ort;

  private constructor(ort: Ort) {
    this.#ort = ort;
  }

  /** In Node.js the package reads its WebAssembly from its own folder, and fetches nothing. */
  static async start(): Promise<OnnxRuntime> {
    const ort = (await import(PACKAGE)) as Ort;
    // By default it starts up to four threads, which would compete with the node.
    ort.env.wasm.numThreads = 1;
    ort.env.logLevel = 'fatal';
    const runtime = new OnnxRuntime(ort);
    // The first model compiles much of the WebAssembly. That time must not count against a user's model.
    const session = await runtime.load(FIRST_MODEL);
    if (!Array.isArray(session.inputMetadata)) {
      throw new Error(`expected onnxruntime-web 1.22 or later, found ${ort.env.versions.web ?? 'an earlier one'}`);
    }
    await runtime.run(session, [['x', { datatype: 'FP32', shape: [1], data: new Float32Array(1) }]], ['y']);
    await session.release();
    return runtime;
  }

  /** A session holds memory of the WebAssembly until its `release`. */
  load(file: Uint8Array): Promise<Session> {
    return this.#ort.InferenceSession.create(file, { ...QUIET, executionProviders: ['wasm'] });
  }

  /** Runs must not overlap, because they share one stack in the WebAssembly. */
  async run(session: Session, inputs: NamedTensors, outputs: readonly string[]): Promise<NamedTensors> {
    const feeds: Record<string, OrtTensor> = {};
    for (const [name, { datatype, data, shape }] of inputs) {
      feeds[name] = new this.#ort.Tensor(ORT_TYPES[datatype], data, shape);
    }
    const results = await session.run(feeds, outputs, QUIET);
    return outputs.map((name) => {
      const { type, dims, data } = results[name]!;
      return [name, { datatype: DATATYPES.get(type)!, shape: dims, data }];
    });
  }
}

export function signatureOf({ inputMetadata, outputMetadata }: Session): Signature {
  const [inputs, outputs] = [inputMetadata.map(specOf), outputMetadata.map(specOf)];
  return {
    inputs: inputs.filter((spec) => typeof spec !== 'string'),
    outputs: outputs.filter((spec) => typeof spec !== 'string'),
    unfitInputs: inputs.filter((spec) => typeof spec === 'string'),
    unfitOutputs: outputs.filter((spec) => typeof spec === 'string'),
  };
}

/** Returns a sentence for what can't be served. */
function specOf(metadata: Metadata): TensorSpec | string {
  const { name } = metadata;
  if (!metadata.isTensor) return `${JSON.stringify(name)} is not a tensor`;
  const datatype = DATATYPES.get(metadata.type);
  if (datatype === undefined) return `${JSON.stringify(name)} has elements of the type ${metadata.type}`;
  // A length without a name is -1, which some versions of the runtime read as unsigned.
  const shape = metadata.shape.map((length) => (typeof length === 'number' && length < 2 ** 31 ? length : -1));
  return { name, datatype, shape };
}
