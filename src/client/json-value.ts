import { isDate, isRegExp } from 'node:util/types';
import { TextDecoder } from 'node:util';
import { parseWithBigints, stringifyWithBigints } from '../base/bigint-json.ts';
import { MAX_JSON_DEPTH } from '../encoding/codec/json-scan.ts';
import { ClientError } from './errors.ts';
import { found, typeTagOf } from './found.ts';

const UTF8 = new TextDecoder('utf-8', { ignoreBOM: true });

/**
 * Encodes a value as JSON.stringify does, and a bigint as its digits. Throws a TypeError where that would silently lose
 * data: JSON.stringify writes NaN, Infinity and functions in arrays as null, and Maps, Errors and typed arrays as objects.
 * Members that are undefined are left out.
 */
export function jsonText(value: unknown, where: string): string {
  const search: Search = { above: [], hasBigint: false };
  const loss = lossIn(value, '', search);
  if (loss !== null) throw notJson(where, loss.pointer, loss.found);
  const text = search.hasBigint ? stringifyWithBigints(value) : (JSON.stringify(value) as string | undefined);
  if (text === undefined) throw notJson(where, '', found(value));
  return text;
}

export function jsonBytes(value: unknown, where: string): Uint8Array {
  return Buffer.from(jsonText(value, where), 'utf8');
}

/** Parses what a node sent. The response may be that of a write, so the outcome of an error is unknown. */
export function parseJson(bytes: Uint8Array): unknown {
  try {
    return parseWithBigints(UTF8.decode(bytes));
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
  hasBigint: boolean;
}

function notJson(where: string, pointer: string, what: string): TypeError {
  const location = pointer === '' ? where : `${where} at ${pointer}`;
  return new TypeError(`${location}: expected a JSON-serializable value, found ${what}`);
}

/** True for values that JSON holds unchanged. */
function isPlain(value: unknown): boolean {
  return typeof value === 'string' || value === null || typeof value === 'boolean' || Number.isFinite(value);
}

/** Finds the first value in `given` that JSON can't hold. `name` is a number for an element of an array. */
function lossIn(given: unknown, name: string | number, search: Search): Loss | null {
  if (isPlain(given)) return null;
  // The text of a Date is costly, and JSON.stringify computes it again.
  if (given instanceof Date && !Number.isNaN(given.getTime())) return null;
  const value = ownJson(given, name);
  if (ArrayBuffer.isView(given) && typeof value === 'object') {
    return { pointer: '', found: `${found(given)}: store bytes under a key of their own, or as text` };
  }
  if (value === null && isDate(given) && Number.isNaN(given.getTime()))
    return { pointer: '', found: 'an invalid Date' };
  if (typeof value === 'object' && value !== null) return lossInContainer(value, search);
  if (typeof value === 'bigint') search.hasBigint = true;
  // JSON.stringify leaves out members that are undefined, functions or symbols, which is what users of JSON expect.
  const isLeftOut = typeof name === 'string' && typeof value !== 'number';
  return isPlain(value) || typeof value === 'bigint' || isLeftOut ? null : { pointer: '', found: found(value) };
}

function lossInContainer(container: object, search: Search): Loss | null {
  const { above } = search;
  if (above.includes(container)) return { pointer: '', found: 'an object that contains itself' };
  if (above.length === MAX_JSON_DEPTH) {
    return { pointer: '', found: `more than ${MAX_JSON_DEPTH} nested arrays and objects` };
  }
  above.push(container);
  const loss = Array.isArray(container) ? lossInArray(container, search) : lossInObject(container, search);
  above.pop();
  return loss;
}

function lossInArray(array: readonly unknown[], search: Search): Loss | null {
  for (let i = 0; i < array.length; i++) {
    // With an index instead of `at`, V8 would convert the caller's array of doubles into one of boxed numbers.
    const element = array.at(i);
    const loss = isPlain(element) ? null : lossIn(element, i, search);
    if (loss !== null) return { ...loss, pointer: `/${i}${loss.pointer}` };
  }
  return null;
}

/** Every write runs this loop, so it allocates no list of names, and makes no call for a plain member. */
function lossInObject(object: object, search: Search): Loss | null {
  const isInstance = Object.getPrototypeOf(object) !== Object.prototype;
  if (isInstance && hidesContent(object)) {
    const remedy = isRegExp(object)
      ? `a string. In a filter, write { $regex: ${JSON.stringify(object.source)} }`
      : 'a plain object or an array';
    return { pointer: '', found: `${found(object)}: copy its content into ${remedy}` };
  }
  for (const name in object) {
    // An inherited getter may throw, or add a member, as those of `fs.Stats` do.
    if (isInstance && !Object.hasOwn(object, name)) continue;
    const member = (object as Readonly<Record<string, unknown>>)[name];
    const loss = isPlain(member) || !Object.hasOwn(object, name) ? null : lossIn(member, name, search);
    if (loss !== null) return { ...loss, pointer: `/${pointerToken(name)}${loss.pointer}` };
  }
  return null;
}

/** JSON has all the content of plain objects, of instances of classes, and of `new Number(1)`. */
const VISIBLE_KINDS = new Set(['Object', 'Number', 'String', 'Boolean', 'Arguments']);
/** The content of these kinds is not in their members, although a subclass or a program may add members. */
const HIDING_KINDS = new Set(['Map', 'Set', 'WeakMap', 'WeakSet', 'Promise', 'RegExp', 'ArrayBuffer']);

/** Whether the object has content that JSON.stringify does not see. */
function hidesContent(object: object): boolean {
  const kind = typeTagOf(object);
  if (VISIBLE_KINDS.has(kind)) return false;
  const names = Object.keys(object);
  return kind === 'Error' ? !names.includes('message') : HIDING_KINDS.has(kind) || names.length === 0;
}

/** Applies `toJSON`, as JSON.stringify does: a Date becomes text. */
export function ownJson(value: unknown, name: string | number): unknown {
  if (value === null || (typeof value !== 'object' && typeof value !== 'bigint')) return value;
  const { toJSON } = value as { readonly toJSON?: unknown };
  return typeof toJSON === 'function' ? (toJSON.call(value, String(name)) as unknown) : value;
}

export function pointerToken(name: string): string {
  return name.replaceAll('~', '~0').replaceAll('/', '~1');
}
