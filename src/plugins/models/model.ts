import type { CairnClient } from '../../client/index.ts';
import type { InputSpec } from './model-json.ts';
import { hasIndependentRows } from './predict/row-independence.ts';
import { foundText, invalidInput, Refusal } from './refusal.ts';
import type { ModelFile } from './runtime/lane.ts';
import type { Runtime } from './runtime/runtime.ts';
import type { StoredVersion } from './store/keys.ts';
import { fitsShape, shapeText, type Tensors, type TensorSpec } from './tensor.ts';

/** A `RouteRequest` fits this interface. Its signal is created on first use, so only slow paths read the signal. */
export interface Caller {
  readonly cairn: CairnClient;
  readonly signal: AbortSignal;
}

const independenceOfFiles = new WeakMap<ModelFile, boolean>();

/** One version of a model, opened for one call. */
export class Model {
  readonly name: string;
  readonly version: number;
  readonly inputs: readonly InputSpec[];
  readonly outputs: readonly TensorSpec[];
  readonly #file: ModelFile;
  readonly #runtime: Runtime;
  readonly #caller: Caller;
  #hasRun = false;

  constructor(name: string, stored: StoredVersion, file: ModelFile, runtime: Runtime, caller: Caller) {
    this.name = name;
    this.version = stored.version;
    this.inputs = stored.inputs;
    this.outputs = stored.outputs;
    this.#file = file;
    this.#runtime = runtime;
    this.#caller = caller;
  }

  /** Whether a row gets the same outputs in a batch as alone. The graph is read once for each loaded file. */
  get hasIndependentRows(): boolean {
    const file = this.#file;
    if (!independenceOfFiles.has(file)) independenceOfFiles.set(file, hasIndependentRows(file.bytes, this.inputs));
    return independenceOfFiles.get(file)!;
  }

  /** Without `outputNames` it gives all outputs. */
  async run(inputs: Tensors, outputNames?: readonly string[]): Promise<Tensors> {
    // One call can have a run for each of its rows.
    if (this.#hasRun) this.#caller.signal.throwIfAborted();
    this.#hasRun = true;
    checkInputs(this.inputs, inputs);
    for (const name of outputNames ?? []) checkName('output', this.outputs, name);
    const outputs = outputNames?.length ? [...new Set(outputNames)] : this.outputs.map(({ name }) => name);
    try {
      return new Map(await this.#runtime.run(this.#file, { inputs: [...inputs], outputs }, this.#caller));
    } catch (error) {
      if (!(error instanceof Refusal)) throw error;
      throw new Refusal(error.code, `version ${this.version} of "${this.name}": ${error.message}`);
    }
  }
}

function checkInputs(specs: readonly TensorSpec[], inputs: Tensors): void {
  for (const name of inputs.keys()) checkName('input', specs, name);
  for (const { name, datatype, shape } of specs) {
    const tensor = inputs.get(name);
    if (tensor === undefined)
      throw invalidInput(name, 'the model needs this input, but the request has no tensor for it');
    if (tensor.datatype !== datatype) {
      throw invalidInput(name, `expected the datatype ${datatype}, found ${tensor.datatype}`);
    }
    // The runtime reports an input of unknown rank as a scalar, and checks the rank of a true scalar itself.
    if (shape.length > 0 && !fitsShape(shape, tensor.shape)) {
      throw invalidInput(name, `expected the shape ${shapeText(shape)}, found ${shapeText(tensor.shape)}`);
    }
  }
}

function checkName(kind: 'input' | 'output', specs: readonly TensorSpec[], name: string): void {
  if (specs.some((spec) => spec.name === name)) return;
  throw invalidInput(name, `the model has no ${kind} named ${foundText(name)} (available: ${namesText(specs)})`);
}

export function namesText(specs: readonly TensorSpec[]): string {
  const names = specs.slice(0, 20).map(({ name }) => foundText(name));
  return [...names, ...(specs.length > names.length ? ['...'] : [])].join(', ');
}
