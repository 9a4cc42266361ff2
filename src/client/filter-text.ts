import { isDate, isRegExp, isUint8Array } from 'node:util/types';
import { jsonProblem, MAX_JSON_DEPTH } from '../encoding/codec/json-scan.js';
import { invalid } from './errors.js';
import { found, typeTagOf } from './found.js';
import { pointerToken } from './json-value.js';

/**
 * The JSON text of a filter, which is given as an object or as JSON text in bytes.
 *
 * JSON.stringify leaves out `undefined`, functions and symbols, and writes a RegExp or a Map as
 * `{}`. A filter that loses a condition matches more values than its author meant, and a program
 * may go on to change or show them. So everything that JSON can't hold is a TypeError.
 */
export function filterText(filter: unknown, where = 'options.filter'): string {
  if (!isUint8Array(filter)) return exactJson(filter, where);
  const problem = jsonProblem(filter, 0, filter.length);
  if (problem !== null) throw invalid('invalid_request', `${where}: ${problem.message}`);
  return Buffer.from(filter.buffer, filter.byteOffset, filter.length).toString('utf8');
}

/** Encodes a value as JSON text without loss. Throws a TypeError that names any part that JSON can't represent. */
export function exactJson(value: unknown, where: string, pointer = '', depth = 0): string {
  if (value === null || typeof value === 'string' || typeof value === 'boolean' || Number.isFinite(value)) {
    return JSON.stringify(value);
  }
  if (typeof value === 'bigint') return String(value);
  if (isDate(value) && !Number.isNaN(value.getTime())) return `"${value.toISOString()}"`;
  const isContainer = Array.isArray(value) || isPlainObject(value);
  if (!isContainer || depth === MAX_JSON_DEPTH) {
    const what = isContainer ? `more than ${MAX_JSON_DEPTH} nested arrays and objects` : described(value);
    throw new TypeError(`${where}${pointer && ` at ${pointer}`}: expected a JSON-serializable value, found ${what}`);
  }
  const inner = (each: unknown, name: string | number): string =>
    exactJson(each, where, `${pointer}/${pointerToken(String(name))}`, depth + 1);
  // `Array.from` visits the holes of an array, which `map` skips.
  if (Array.isArray(value)) return `[${Array.from(value, inner).join()}]`;
  const members = Object.entries(value).map(([name, each]) => `${JSON.stringify(name)}:${inner(each, name)}`);
  return `{${members.join()}}`;
}

/** Whether `Object.entries` lists all members of the value. It may be an object of another realm, as in Jest. */
function isPlainObject(value: unknown): value is object {
  if (typeof value !== 'object' || value === null || typeTagOf(value) !== 'Object') return false;
  const prototype = Object.getPrototypeOf(value) as object | null;
  const inherits = prototype !== null && Object.getPrototypeOf(prototype) !== null;
  return !inherits && Object.getOwnPropertySymbols(value).length === 0;
}

function described(value: unknown): string {
  if (value === undefined) return 'undefined; leave the member out, or write null for a missing value';
  if (isRegExp(value)) return `a RegExp; write { $regex: ${JSON.stringify(value.source)} }`;
  if (isDate(value)) return 'an invalid Date';
  if (typeof value !== 'object' || typeTagOf(value!) !== 'Object') return found(value);
  return 'an instance of a class, or an object with a symbol as a name; give a plain object';
}
