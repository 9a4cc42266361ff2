// Turns a JSON value into one row of each input of a model. Nothing becomes zero silently: a path
// that is missing, an element of another type and a wrong length are all `invalid_input`.

import { parseJsonText } from '../../../base/parse-json.ts';
import { parseStoredPath, positionOfStep, type PathStep } from '../../../encoding/json/filter/path.ts';
import type { InputSpec } from '../model-json.ts';
import { foundText, invalidInput, isObject, type Refusal } from '../refusal.ts';
import { elementCount, elementOf, fitsShape, shapeText, type Element } from '../tensor.ts';

/** The part of one input that comes from one value. Its shape lacks the dimension of the batch. */
export interface Feature {
  readonly shape: readonly number[];
  readonly elements: readonly Element[];
}

/** A feature for each input, in the order of the inputs. */
export type Row = readonly Feature[];

export interface Source {
  readonly value: unknown;
  /** The same value with its long integers as strings, for inputs of 64-bit integers. */
  readonly exact?: unknown;
}

export class FeatureReader {
  readonly #inputs: readonly { readonly spec: InputSpec; readonly steps: readonly (readonly PathStep[])[] }[];

  constructor(inputs: readonly InputSpec[]) {
    this.#inputs = inputs.map((spec) => ({ spec, steps: spec.paths.map((path) => parseStoredPath(path, '').steps) }));
  }

  /** Throws `invalid_input`. */
  read({ value, exact = value }: Source): Row {
    if (value instanceof Uint8Array) throw invalidInput('', `expected a JSON value, found ${foundText(value)}`);
    return this.#inputs.map(({ spec, steps }) => {
      const whole = isInteger64(spec) ? exact : value;
      const parts = steps.map((path) => partAt(whole, path));
      const elements: Element[] = [];
      parts.forEach((part, i) => addElements(elements, spec, part, spec.paths[i]!));
      return { shape: rowShape(spec, parts, elements.length), elements };
    });
  }

  /** Whether JSON.parse has rounded an integer that the model takes with all its digits. */
  needsExact(value: unknown): boolean {
    return this.#inputs.some(
      ({ spec, steps }) => isInteger64(spec) && steps.some((path) => isRounded(partAt(value, path))),
    );
  }
}

/** Parses JSON text, with each integer of 16 digits or more as a string. */
export function parseExact(text: string): unknown {
  const quoted = text.replaceAll(/"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g, (token) =>
    /^-?\d{16,}$/.test(token) ? `"${token}"` : token,
  );
  return parseJsonText(quoted);
}

function isInteger64({ datatype }: InputSpec): boolean {
  return datatype === 'INT64' || datatype === 'UINT64';
}

function isRounded(part: unknown): boolean {
  return Array.isArray(part) ? part.some(isRounded) : Number.isInteger(part) && !Number.isSafeInteger(part);
}

/** As in a query, a name passes through an array: `items.price` is the list of all prices. */
function partAt(value: unknown, steps: readonly PathStep[]): unknown {
  let part = value;
  for (const [i, step] of steps.entries()) {
    if (Array.isArray(part)) {
      const position = positionOfStep(step);
      const hasMember = part.some((element) => memberOf(element, step) !== undefined);
      if (position === null || hasMember) return part.map((element) => partAt(element, steps.slice(i)));
      part = part[position];
    } else {
      part = memberOf(part, step);
    }
  }
  return part;
}

function memberOf(value: unknown, step: PathStep): unknown {
  return typeof step === 'string' && isObject(value) && Object.hasOwn(value, step) ? value[step] : undefined;
}

function addElements(elements: Element[], { datatype }: InputSpec, part: unknown, path: string): void {
  if (!Array.isArray(part)) {
    elements.push(elementOf(datatype, part, path));
    return;
  }
  const shape = nestedShape(part);
  if (!hasShape(part, shape, 0))
    throw invalidInput(path, 'the nested arrays have different lengths, so they do not form a tensor');
  const flat: readonly unknown[] = shape.length === 1 ? part : part.flat(shape.length - 1);
  for (let i = 0; i < flat.length; i++) elements.push(elementOf(datatype, flat[i], path, i));
}

function nestedShape(part: unknown): number[] {
  const shape: number[] = [];
  for (let inner = part; Array.isArray(inner); inner = inner[0]) shape.push(inner.length);
  return shape;
}

function hasShape(part: unknown, shape: readonly number[], depth: number): boolean {
  if (!Array.isArray(part) || part.length !== shape[depth]) return false;
  return depth === shape.length - 1 || part.every((inner) => hasShape(inner, shape, depth + 1));
}

/** One array with all dimensions of a row gives its own shape. Otherwise the count gives the one open length. */
function rowShape({ name, shape, paths }: InputSpec, parts: readonly unknown[], count: number): readonly number[] {
  const declared = shape.slice(1);
  const misfit = (expected: string, what: string | number): Refusal =>
    invalidInput(
      paths.join(','),
      `expected ${expected} for the input ${foundText(name)} ${shapeText(shape)}, found ${what}`,
    );
  const nested = parts.length === 1 && declared.length > 1 ? nestedShape(parts[0]) : null;
  if (nested?.length === declared.length) {
    if (fitsShape(declared, nested)) return nested;
    throw misfit(`arrays of the shape ${shapeText(declared)}`, shapeText(nested));
  }
  const fixed = declared.filter((length) => length !== -1);
  const step = elementCount(fixed);
  if (fixed.length === declared.length) {
    if (count === step) return declared;
    throw misfit(step === 1 ? '1 element' : `${step} elements`, count);
  }
  if (fixed.length < declared.length - 1) throw misfit(`${declared.length} levels of arrays at one path`, 'others');
  if (count % step !== 0) throw misfit(`a multiple of ${step} elements`, count);
  return declared.map((length) => (length === -1 ? count / step : length));
}
