import { isDate } from 'node:util/types';
import { TextDecoder } from 'node:util';
import { parseJsonText } from '../base/parse-json.js';
import { MAX_JSON_DEPTH } from '../encoding/codec/json-scan.js';
import { ClientError } from './errors.js';
import { found, typeTagOf } from './found.js';
import { warnOnce } from './warnings.js';

/** What JSON.stringify writes for the values that it can't represent. */
const TRACE_OF_LOSS = /null|\{\}|\{"0":|"Buffer"/;
const UTF8 = new TextDecoder('utf-8', { ignoreBOM: true });

/**
 * Encodes a value as JSON.stringify does. Throws a TypeError where that would silently lose data:
 * it writes NaN, Infinity and functions in arrays as null, and Maps, Promises and typed arrays as
 * objects. Members that are undefined are left out. Without `isStrict` a Buffer or typed array
 * inside of the value is only a warning: its numbers are stored, but come back as a plain object.
 *
 * The search for such losses runs only when the text contains a trace of one.
 */
export function jsonBytes(value: unknown, where: string, isStrict = true): Uint8Array {
  let text: string | undefined;
  try {
    text = JSON.stringify(value);
  } catch (error) {
    refuseLoss(value, where, isStrict);
    throw error;
  }
  if (text === undefined) throw notJson(where, '', found(value));
  if (TRACE_OF_LOSS.test(text)) refuseLoss(value, where, isStrict);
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

interface Search {
  /** The enclosing objects. */
  readonly above: object[];
  readonly takesBytes: boolean;
  hasMetBytes: boolean;
}

function refuseLoss(value: unknown, where: string, isStrict: boolean): void {
  const search = { above: [], takesBytes: !isStrict, hasMetBytes: false };
  const loss = lossIn(value, '', search);
  if (loss !== null) throw notJson(where, loss.pointer, loss.found);
  if (!search.hasMetBytes) return;
  warnOnce('CAIRN_NESTED_BYTES', () => {
    const effect = 'they are stored as JSON.stringify writes them, and come back as a plain object';
    return `${where}: expected a JSON-serializable value, found bytes inside of it; ${effect}`;
  });
}

function notJson(where: string, pointer: string, what: string): TypeError {
  const location = pointer === '' ? where : `${where} at ${pointer}`;
  return new TypeError(`${location}: expected a JSON-serializable value, found ${what}`);
}

/** True for values that JSON holds unchanged. */
function isPlain(value: unknown): boolean {
  return typeof value === 'string' || value === null || typeof value === 'boolean' || Number.isFinite(value);
}

/** Finds the first value in `given` that JSON can't hold. */
function lossIn(given: unknown, name: string | number, search: Search): Loss | null {
  if (isPlain(given)) return null;
  if (ArrayBuffer.isView(given)) return lossInBytes(given, search);
  const value = ownJson(given, name);
  if (value === null && isDate(given) && Number.isNaN(given.getTime()))
    return { pointer: '', found: 'an invalid Date' };
  if (isPlain(value)) return null;
  if (typeof value !== 'object' || value === null) return { pointer: '', found: found(value) };
  const { above } = search;
  if (above.includes(value)) return { pointer: '', found: 'an object that contains itself' };
  if (above.length === MAX_JSON_DEPTH) {
    return { pointer: '', found: `more than ${MAX_JSON_DEPTH} nested arrays and objects` };
  }
  above.push(value);
  const loss = Array.isArray(value) ? lossInArray(value, search) : lossInObject(value, search);
  above.pop();
  return loss;
}

function lossInBytes(view: ArrayBufferView, search: Search): Loss | null {
  if (!search.takesBytes || typeTagOf(view) === 'DataView') {
    return { pointer: '', found: `${found(view)}: store bytes under a key of their own, or as text` };
  }
  search.hasMetBytes = true;
  // Other typed arrays may hold NaN or a BigInt.
  return typeTagOf(view) === 'Uint8Array' ? null : lossInArray(view as Float64Array, search);
}

function lossInArray(array: ArrayLike<unknown>, search: Search): Loss | null {
  for (let i = 0; i < array.length; i++) {
    const loss = lossIn(array[i], i, search);
    if (loss !== null) return { ...loss, pointer: `/${i}${loss.pointer}` };
  }
  return null;
}

function lossInObject(object: object, search: Search): Loss | null {
  const names = Object.keys(object);
  if (names.length === 0 && !EMPTY_KINDS.has(typeTagOf(object))) return { pointer: '', found: found(object) };
  for (const name of names) {
    const member = (object as Readonly<Record<string, unknown>>)[name];
    // JSON.stringify leaves these members out, which is what users of JSON expect.
    if (member === undefined || typeof member === 'function' || typeof member === 'symbol') continue;
    const loss = lossIn(member, name, search);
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
