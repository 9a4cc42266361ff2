import { isDate } from 'node:util/types';
import { TextDecoder } from 'node:util';
import { parseJsonText } from '../base/parse-json.js';
import { MAX_JSON_DEPTH } from '../encoding/codec/json-scan.js';
import { ClientError } from './errors.js';
import { found, typeTagOf } from './found.js';

/** What JSON.stringify writes for the values that it can't represent. */
const TRACE_OF_LOSS = /null|\{\}|\{"0":|"Buffer"/;
const UTF8 = new TextDecoder('utf-8', { ignoreBOM: true });

/**
 * Encodes a value as JSON.stringify does. Throws a TypeError where that would silently lose data:
 * it writes NaN, Infinity and functions in arrays as null, and Maps, Promises and typed arrays as
 * objects. Members that are undefined are left out.
 *
 * The search for such losses runs only when the text contains a trace of one.
 */
export function jsonBytes(value: unknown, where: string): Uint8Array {
  let text: string | undefined;
  try {
    text = JSON.stringify(value);
  } catch (error) {
    refuseLoss(value, where);
    throw error;
  }
  if (text === undefined) throw notJson(where, '', found(value));
  if (TRACE_OF_LOSS.test(text)) refuseLoss(value, where);
  return Buffer.from(text, 'utf8');
}

/** Parses what a node sent. The response may be that of a write, so the outcome of an error is unknown. */
export function parseJson(bytes: Uint8Array): unknown {
  try {
    return parseJsonText(UTF8.decode(bytes));
  } catch (cause) {
    const message = `the response of ${bytes.length} bytes is not valid JSON: ${(cause as Error).message}`;
    throw new ClientError('protocol_error', message, 'unknown', { cause });
  }
}

interface Loss {
  /** A JSON pointer (RFC 6901). */
  readonly pointer: string;
  readonly found: string;
}

function refuseLoss(value: unknown, where: string): void {
  const loss = lossIn(value, '', []);
  if (loss !== null) throw notJson(where, loss.pointer, loss.found);
}

function notJson(where: string, pointer: string, what: string): TypeError {
  const location = pointer === '' ? where : `${where} at ${pointer}`;
  return new TypeError(`${location}: expected a JSON-serializable value, found ${what}`);
}

/** True for values that JSON holds unchanged. */
function isPlain(value: unknown): boolean {
  return typeof value === 'string' || value === null || typeof value === 'boolean' || Number.isFinite(value);
}

/** Finds the first value in `given` that JSON can't hold. `above` has the enclosing objects. */
function lossIn(given: unknown, name: string | number, above: object[]): Loss | null {
  if (isPlain(given)) return null;
  if (ArrayBuffer.isView(given)) {
    return { pointer: '', found: `${found(given)}: store bytes under a key of their own, or as text` };
  }
  const value = ownJson(given, name);
  if (value === null && isDate(given) && Number.isNaN(given.getTime()))
    return { pointer: '', found: 'an invalid Date' };
  if (isPlain(value)) return null;
  if (typeof value !== 'object' || value === null) return { pointer: '', found: found(value) };
  if (above.includes(value)) return { pointer: '', found: 'an object that contains itself' };
  if (above.length === MAX_JSON_DEPTH) {
    return { pointer: '', found: `more than ${MAX_JSON_DEPTH} nested arrays and objects` };
  }
  above.push(value);
  const loss = Array.isArray(value) ? lossInArray(value, above) : lossInObject(value, above);
  above.pop();
  return loss;
}

function lossInArray(array: readonly unknown[], above: object[]): Loss | null {
  for (let i = 0; i < array.length; i++) {
    const loss = lossIn(array[i], i, above);
    if (loss !== null) return { ...loss, pointer: `/${i}${loss.pointer}` };
  }
  return null;
}

function lossInObject(object: object, above: object[]): Loss | null {
  const names = Object.keys(object);
  if (names.length === 0 && !EMPTY_KINDS.has(typeTagOf(object))) return { pointer: '', found: found(object) };
  for (const name of names) {
    const member = (object as Readonly<Record<string, unknown>>)[name];
    // JSON.stringify leaves these members out, which is what users of JSON expect.
    if (member === undefined || typeof member === 'function' || typeof member === 'symbol') continue;
    const loss = lossIn(member, name, above);
    if (loss !== null) return { ...loss, pointer: `/${pointerToken(name)}${loss.pointer}` };
  }
  return null;
}

/**
 * Objects without members of their own that lose nothing: plain ones and instances of classes, and
 * `new Number(1)`.
 */
const EMPTY_KINDS = new Set(['Object', 'Number', 'String', 'Boolean', 'Arguments']);

/** Applies `toJSON`, as JSON.stringify does: a Date becomes text. */
function ownJson(value: unknown, name: string | number): unknown {
  if (typeof value !== 'object' && typeof value !== 'bigint') return value;
  const { toJSON } = value as { readonly toJSON?: unknown };
  return typeof toJSON === 'function' ? (toJSON.call(value, String(name)) as unknown) : value;
}

export function pointerToken(name: string): string {
  return name.replaceAll('~', '~0').replaceAll('/', '~1');
}
