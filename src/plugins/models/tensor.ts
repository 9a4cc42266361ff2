// Tensors, and their elements in JSON. A typed array turns whatever it is given into some number, so
// each element is checked first. JSON has no NaN or Infinity, and most of its readers round integers
// beyond 2^53. Both directions write those as strings, as the JSON of Protocol Buffers does.

import type { Datatype, TensorSpec } from './model-json.ts';
import { foundText, invalidInput } from './refusal.ts';

export type { Datatype, TensorSpec };

export type TensorData =
  | Float16Array
  | Float32Array
  | Float64Array
  | Int8Array
  | Int16Array
  | Int32Array
  | BigInt64Array
  | Uint8Array
  | Uint16Array
  | Uint32Array
  | BigUint64Array
  | string[];

export interface Tensor {
  readonly datatype: Datatype;
  readonly shape: readonly number[];
  /** The elements in row-major order. */
  readonly data: TensorData;
}

export type Tensors = ReadonlyMap<string, Tensor>;

export type JsonElement = number | string | boolean;
/** An element as the data of a tensor holds it. */
export type Element = number | bigint | string;

interface ElementType {
  readonly expected: string;
  readonly allocate: (length: number) => TensorData;
  /** Returns undefined for what does not fit. */
  readonly read: (value: unknown) => Element | undefined;
  readonly write: (element: never) => JsonElement;
}

const NOT_FINITE: ReadonlySet<unknown> = new Set(['NaN', 'Infinity', '-Infinity']);
/** These are all powers of ten that a double holds exactly. */
const POWERS_OF_TEN = Array.from({ length: 23 }, (_, exponent) => Number(`1e${exponent}`));

const TYPES: Readonly<Record<Datatype, ElementType>> = {
  BOOL: {
    expected: 'true or false',
    allocate: (length) => new Uint8Array(length),
    read: (value) => (typeof value === 'boolean' ? Number(value) : undefined),
    write: (element: number) => element !== 0,
  },
  BYTES: {
    // The runtime would cut a string at its first NUL.
    expected: 'a string without the character U+0000',
    allocate: (length) => Array.from({ length }, () => ''),
    read: (value) => (typeof value === 'string' && !value.includes('\0') ? value : undefined),
    write: (element: string) => element,
  },
  FP16: {
    expected: 'a number in the range of FP16',
    allocate: (length) => new Float16Array(length),
    read: (value) => (typeof value === 'number' && Number.isFinite(Math.f16round(value)) ? value : notFinite(value)),
    write: floatJson,
  },
  FP32: {
    expected: 'a number in the range of FP32',
    allocate: (length) => new Float32Array(length),
    read: (value) => (typeof value === 'number' && Number.isFinite(Math.fround(value)) ? value : notFinite(value)),
    write: (element: number) => (Number.isFinite(element) ? shortFloat32(element) : String(element)),
  },
  FP64: {
    expected: 'a number in the range of FP64',
    allocate: (length) => new Float64Array(length),
    read: (value) => (typeof value === 'number' && Number.isFinite(value) ? value : notFinite(value)),
    write: floatJson,
  },
  INT8: integers(Int8Array, -(2 ** 7), 2 ** 7 - 1),
  INT16: integers(Int16Array, -(2 ** 15), 2 ** 15 - 1),
  INT32: integers(Int32Array, -(2 ** 31), 2 ** 31 - 1),
  INT64: bigIntegers(BigInt64Array, -(2n ** 63n), 2n ** 63n - 1n),
  UINT8: integers(Uint8Array, 0, 2 ** 8 - 1),
  UINT16: integers(Uint16Array, 0, 2 ** 16 - 1),
  UINT32: integers(Uint32Array, 0, 2 ** 32 - 1),
  UINT64: bigIntegers(BigUint64Array, 0n, 2n ** 64n - 1n),
};

export const DATATYPES = Object.keys(TYPES) as readonly Datatype[];

function floatJson(number: number): JsonElement {
  return Number.isFinite(number) ? number : String(number);
}

function notFinite(value: unknown): number | undefined {
  return NOT_FINITE.has(value) ? Number(value) : undefined;
}

function integers(Data: new (length: number) => TensorData, min: number, max: number): ElementType {
  return {
    expected: `an integer from ${min} to ${max}`,
    allocate: (length) => new Data(length),
    read: (value) =>
      typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max ? value : undefined,
    write: (element: number) => element,
  };
}

function bigIntegers(Data: new (length: number) => TensorData, min: bigint, max: bigint): ElementType {
  return {
    expected: `an integer from ${min} to ${max}, in a string if it is beyond 2^53`,
    allocate: (length) => new Data(length),
    read(value) {
      const isExact = typeof value === 'string' ? /^-?\d{1,20}$/.test(value) : Number.isSafeInteger(value);
      const integer = isExact ? BigInt(value as string | number) : undefined;
      return integer !== undefined && integer >= min && integer <= max ? integer : undefined;
    },
    write: (element: bigint) => (Number.isSafeInteger(Number(element)) ? Number(element) : String(element)),
  };
}

/** Gives 0.83 instead of 0.8299999833106995, which is the same FP32. It makes no text, because that is slow. */
function shortFloat32(element: number): number {
  const magnitude = Math.floor(Math.log10(Math.abs(element)));
  for (let digits = 6; digits <= 9; digits++) {
    const scale = POWERS_OF_TEN[digits - 1 - magnitude];
    const short = scale === undefined ? Number(element.toPrecision(digits)) : Math.round(element * scale) / scale;
    if (Math.fround(short) === element) return short;
  }
  return element;
}

export function isDatatype(name: unknown): name is Datatype {
  return typeof name === 'string' && Object.hasOwn(TYPES, name);
}

export function elementCount(shape: readonly number[]): number {
  return shape.reduce((count, length) => count * length, 1);
}

export function shapeText(shape: readonly number[]): string {
  return shape.length > 16 ? `${shape.length} dimensions` : `[${shape.join(',')}]`;
}

export function fitsShape(declared: readonly number[], shape: readonly number[]): boolean {
  return declared.length === shape.length && declared.every((length, i) => length === -1 || length === shape[i]);
}

/** Throws `invalid_input`. `index` is the position of the element in the array at `path`, if that is one. */
export function elementOf(datatype: Datatype, value: unknown, path: string, index?: number): Element {
  const { read, expected } = TYPES[datatype];
  const element = read(typeof value === 'bigint' ? fromBigint(datatype, value) : value);
  if (element !== undefined) return element;
  const location = index === undefined ? '' : ` as element ${index}`;
  throw invalidInput(path, `expected ${expected}${location}, found ${foundText(value)}`);
}

/** Types of 64-bit integers read every digit from a string. The other types round, as they do for any number. */
function fromBigint(datatype: Datatype, integer: bigint): string | number {
  return datatype === 'INT64' || datatype === 'UINT64' ? String(integer) : Number(integer);
}

/** Makes a tensor of a flat list of JSON elements. Throws `invalid_input`. */
export function tensorOf(
  datatype: Datatype,
  shape: readonly number[],
  elements: readonly unknown[],
  path: string,
): Tensor {
  const count = elementCount(shape);
  if (elements.length !== count) {
    throw invalidInput(path, `expected ${count} elements for the shape ${shapeText(shape)}, found ${elements.length}`);
  }
  const data = TYPES[datatype].allocate(count);
  for (let i = 0; i < count; i++) data[i] = elementOf(datatype, elements[i], path, i);
  return { datatype, shape, data };
}

/** Makes a tensor of rows whose elements come from `elementOf`. */
export function tensorOfRows(
  datatype: Datatype,
  shape: readonly number[],
  rows: readonly (readonly Element[])[],
): Tensor {
  const data = TYPES[datatype].allocate(elementCount(shape));
  let next = 0;
  for (const row of rows) for (const element of row) data[next++] = element;
  return { datatype, shape, data };
}

/** The elements as a flat list for JSON. */
export function elementsOf({ datatype, data }: Tensor): JsonElement[] {
  const { write } = TYPES[datatype];
  const elements: JsonElement[] = [];
  for (let i = 0; i < data.length; i++) elements.push(write(data[i] as never));
  return elements;
}
