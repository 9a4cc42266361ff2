// Reads the JSON of an inference request of the Open Inference Protocol. A request that breaks the
// protocol is `invalid_request`, and data that does not fit its own shape or datatype is
// `invalid_input`. Whether the tensors fit the model is checked when it runs.

import { parseJsonBytes } from './body.ts';
import { foundText, invalidInput, isObject, Refusal } from './refusal.ts';
import { DATATYPES, isDatatype, shapeText, tensorOf, type Tensor, type Tensors } from './tensor.ts';

/** This bounds the depth to which nested data is read. NumPy has the same limit. */
export const MAX_DIMENSIONS = 32;

export interface InferenceRequest {
  readonly id: string | undefined;
  readonly inputs: Tensors;
  /** Undefined stands for all outputs. */
  readonly outputNames: readonly string[] | undefined;
}

type JsonObject = Readonly<Record<string, unknown>>;

const NO_BINARY = 'binary tensor data and compression are not supported (tritonclient: binary_data=False)';

/** Throws a Refusal. Clients write `null` for optional members, so it counts as absent. */
export function readInferenceRequest(body: unknown): InferenceRequest {
  const request = body instanceof Uint8Array ? parseJsonBytes(body, NO_BINARY) : body;
  if (!isObject(request)) throw malformed('the body', 'an object with "inputs"', request);
  const id = request['id'] ?? undefined;
  if (id !== undefined && typeof id !== 'string') throw malformed('id', 'a string', id);
  return { id, inputs: readInputs(request['inputs']), outputNames: readOutputNames(request['outputs'] ?? []) };
}

function readInputs(list: unknown): Tensors {
  if (!Array.isArray(list)) throw malformed('inputs', 'an array of tensors', list);
  const inputs = new Map<string, Tensor>();
  for (let i = 0; i < list.length; i++) {
    const input: unknown = list[i];
    const path = `inputs[${i}]`;
    if (!isObject(input)) throw malformed(path, 'an object with name, shape, datatype and data', input);
    inputs.set(readName(input, path, inputs), readTensor(input, path));
  }
  return inputs;
}

function readOutputNames(list: unknown): readonly string[] | undefined {
  if (!Array.isArray(list)) throw malformed('outputs', 'an array of objects with a name', list);
  if (list.length === 0) return undefined;
  const names = new Set<string>();
  for (let i = 0; i < list.length; i++) {
    const output: unknown = list[i];
    const path = `outputs[${i}]`;
    if (!isObject(output)) throw malformed(path, 'an object with a name', output);
    refuseExtensions(output, path);
    names.add(readName(output, path, names));
  }
  return [...names];
}

function readName({ name }: JsonObject, path: string, taken: { has(name: string): boolean }): string {
  if (typeof name !== 'string') throw malformed(`${path}.name`, 'a string', name);
  if (taken.has(name)) throw malformed(`${path}.name`, 'each name once', name);
  return name;
}

/**
 * These parameters of Triton's extensions change where the data is or what it means, so an answer
 * that ignored them would be wrong. Other parameters are hints.
 */
function refuseExtensions({ parameters }: JsonObject, path: string): void {
  if (!isObject(parameters)) return;
  const name = ['binary_data_size', 'shared_memory_region', 'classification'].find((each) => parameters[each]);
  if (name === undefined) return;
  const at = `${path}.parameters.${name}`;
  throw new Refusal('invalid_request', `${at}: this extension is not supported; tensors are plain JSON`, { path: at });
}

function readTensor(input: JsonObject, path: string): Tensor {
  const { datatype, shape, data } = input;
  refuseExtensions(input, path);
  if (!isDatatype(datatype)) throw malformed(`${path}.datatype`, `one of ${DATATYPES.join(', ')}`, datatype);
  if (!isShape(shape)) throw wrongShape(`${path}.shape`, shape);
  if (!Array.isArray(data)) throw malformed(`${path}.data`, 'an array', data);
  const isNested = shape.length > 1 && Array.isArray(data[0]);
  return tensorOf(datatype, shape, isNested ? flatten(data, shape, `${path}.data`) : data, `${path}.data`);
}

/** Each level must have the length of its dimension: rows of unequal lengths would shift all later elements. */
function flatten(data: readonly unknown[], shape: readonly number[], path: string): unknown[] {
  const elements: unknown[] = [];
  const indexes: number[] = [];
  const visit = (list: unknown, depth: number): void => {
    if (!Array.isArray(list) || list.length !== shape[depth]) {
      const at = indexes.slice(0, depth).map((index) => `[${index}]`);
      const expected = `an array of length ${shape[depth]} for the shape ${shapeText(shape)}`;
      throw invalidInput(path + at.join(''), `expected ${expected}, found ${foundText(list)}`);
    }
    for (let i = 0; i < list.length; i++) {
      indexes[depth] = i;
      if (depth === shape.length - 1) elements.push(list[i]);
      else visit(list[i], depth + 1);
    }
  };
  visit(data, 0);
  return elements;
}

function isShape(value: unknown): value is readonly number[] {
  if (!Array.isArray(value) || value.length > MAX_DIMENSIONS) return false;
  return value.every((size: number) => Number.isSafeInteger(size) && size >= 0);
}

/** Users copy the -1 of a model's metadata, so the message shows the numbers. */
function wrongShape(path: string, shape: unknown): Refusal {
  const isShort = Array.isArray(shape) && shape.length <= MAX_DIMENSIONS && shape.every(Number.isFinite);
  const expected = `an array of up to ${MAX_DIMENSIONS} whole numbers from 0`;
  return malformed(path, expected, shape, isShort ? JSON.stringify(shape) : foundText(shape));
}

function malformed(path: string, expected: string, value: unknown, text = foundText(value)): Refusal {
  return new Refusal('invalid_request', `${path}: expected ${expected}, found ${text}`, { path });
}
