// Translates the messages of proto/etcd.proto between protobuf and the JSON of etcd's gateway. protobufjs parses requests by
// the standard JSON mapping, and this file adds what etcd does differently. The first message loads the schema.

import { createRequire } from 'node:module';
import type * as Protobuf from 'protobufjs';
import type * as ProtoJson from 'protobufjs/ext/protojson.js';
import protobuf from 'protobufjs/minimal.js';
import { CairnError } from '../../base/errors.ts';
import { MAX_REQUEST_FIELDS, type MessageName } from './etcd-protocol.ts';

interface Library {
  readonly root: Protobuf.Root;
  readonly protojson: typeof ProtoJson;
}

/** A message whose JSON is being written. */
interface OpenMessage {
  readonly type: Protobuf.Type;
  readonly end: number;
  previous: Protobuf.Field | null;
}

/** A slice of JSON ends with the field that reaches this length. */
const SLICE_LENGTH = 64 << 10;
/** Matches whole strings too, so that the digits in a string are skipped. */
const STRING_OR_LONG_INTEGER = /"[^"\\]*(?:\\.[^"\\]*)*"|(?<![\w.+-])-?(?:\d{16,}|\d(?:\.\d+)?e\+1[45])(?![\w.])/gs;
/** Lua's cjson rounds a longer number to 14 digits, and writes the result in this form. A revision has 15 digits. */
const ROUNDED_BY_LUA = /^-?\d(?:\.\d{1,13})?e\+1[45]$/;
const EXACT_FIELD = /revision$|^lease$|^rev$|id$/i;
const BASE64 = /^[A-Za-z\d+/]*={0,2}$/;
const MAX_PROBLEM_LENGTH = 200;
const UTF8 = new TextDecoder();

let library: Library | null = null;

function load(): Library {
  const require = createRequire(import.meta.url);
  const { Root } = require('protobufjs/light.js') as typeof Protobuf;
  const root = Root.fromJSON(require('./generated/etcd-schema.cjs') as Protobuf.INamespace);
  root.resolveAll();
  return { root, protojson: require('protobufjs/ext/protojson.js') as typeof ProtoJson };
}

/** `json` must not end within a string. Throws `invalid_json`. */
export function protobufOfJson(name: MessageName, json: Uint8Array): Uint8Array {
  const { root, protojson } = (library ??= load());
  const type = root.lookupType(name);
  try {
    const fields = new RequestFilter().message(type, parseExactly(UTF8.decode(json)));
    return type.encode(protojson.fromJson(type, fields)).finish();
  } catch (error) {
    const problem = (error as Error).message.replace('.etcdserverpb.', '').slice(0, MAX_PROBLEM_LENGTH);
    throw new CairnError('invalid_json', `the JSON is not a valid ${name}: ${problem}`, { cause: error });
  }
}

/**
 * Yields the JSON in slices, which the library's writer cannot do. This writer relies on `encodeEtcd`, which leaves out
 * default values and writes the items of a list in a row. No response has a packed list. Each chunk of `rest` has
 * further whole fields of the message.
 */
export function* jsonOfProtobuf(
  name: MessageName,
  message: Uint8Array,
  rest: readonly Uint8Array[] = [],
): Generator<Uint8Array> {
  const { root } = (library ??= load());
  const outermost: OpenMessage = { type: root.lookupType(name), end: Infinity, previous: null };
  const open = [outermost];
  let text = '{';
  for (const chunk of inFieldOrder(message, rest)) {
    const reader = new protobuf.Reader(Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length));
    while (reader.pos < chunk.length || open.length > 1) {
      text += nextText(open, reader);
      if (text.length < SLICE_LENGTH) continue;
      yield Buffer.from(text);
      text = '';
    }
  }
  yield Buffer.from(`${text}${outermost.previous?.repeated === true ? ']' : ''}}`);
}

/** Puts the members in etcd's order, for scripts that read the JSON as text. */
function inFieldOrder(message: Uint8Array, rest: readonly Uint8Array[]): readonly Uint8Array[] {
  const firstTag = rest[0]?.[0];
  if (firstTag === undefined) return [message, ...rest];
  const reader = new protobuf.Reader(message);
  // Each tag of a response has one byte, so tags sort as their fields do.
  while (reader.pos < message.length && message[reader.pos]! <= firstTag) reader.skipType(reader.uint32() & 7);
  return [message.subarray(0, reader.pos), ...rest, message.subarray(reader.pos)];
}

/** Translates a scalar field, or the start or the end of a message. The innermost message is the last in `open`. */
function nextText(open: OpenMessage[], reader: Protobuf.Reader): string {
  const current = open.at(-1)!;
  const { previous } = current;
  const listEnd = previous?.repeated === true ? ']' : '';
  if (reader.pos >= current.end) {
    open.pop();
    return `${listEnd}}`;
  }
  const field = current.type.fieldsById[reader.uint32() >>> 3]!;
  current.previous = field;
  const comma = previous === null ? '' : ',';
  const start = previous === field ? comma : `${listEnd}${comma}"${field.protoName}":${field.repeated ? '[' : ''}`;
  const type = field.resolvedType;
  if (type === null || 'values' in type) return start + scalarText(field, reader);
  const length = reader.uint32();
  open.push({ type, end: reader.pos + length, previous: null });
  return `${start}{`;
}

function scalarText({ type, resolvedType }: Protobuf.Field, reader: Protobuf.Reader): string {
  if (type === 'int64') return `"${integerOf(reader.int64())}"`;
  if (type === 'bytes') {
    const length = reader.uint32();
    return `"${(reader.buf as Buffer).toString('base64', reader.pos, reader.skip(length).pos)}"`;
  }
  if (resolvedType === null) return JSON.stringify(reader[type as 'bool' | 'string' | 'int32' | 'uint32']());
  return `"${(resolvedType as Protobuf.Enum).valuesById[reader.int32()]}"`;
}

function integerOf({ low, high }: Protobuf.Long): number | bigint {
  return high === 0 ? low >>> 0 : (BigInt(high) << 32n) | BigInt(low >>> 0);
}

/** Parses a long integer as a string, because a number would lose the last digits of a lease id, and its notation. */
function parseExactly(text: string): unknown {
  const value: unknown = JSON.parse(text);
  if (!/[:\s]-?\d(?:\d{15}|[\d.]*e\+)/.test(text)) return value;
  return JSON.parse(text.replace(STRING_OR_LONG_INTEGER, (token) => (token.startsWith('"') ? token : `"${token}"`)));
}

/**
 * Removes the unknown fields of a request, which etcd ignores. The library's option for this would also ignore a
 * misspelled enum value, and a transaction would then make the wrong comparison.
 */
class RequestFilter {
  #fieldsLeft = MAX_REQUEST_FIELDS;

  /** A value of the wrong type is returned as it is, and the library rejects it. */
  message(type: Protobuf.Type, json: unknown): unknown {
    if (typeof json !== 'object' || json === null || Array.isArray(json)) return json;
    const members = json as Record<string, unknown>;
    const known: Record<string, unknown> = {};
    for (const field of type.fieldsArray) {
      const value = members[field.name] ?? members[field.protoName];
      if (value !== undefined) known[field.name] = this.#value(field, value);
    }
    return known;
  }

  #value(field: Protobuf.Field, value: unknown): unknown {
    if (--this.#fieldsLeft < 0) throw new RangeError(`it has more than ${MAX_REQUEST_FIELDS} fields`);
    if (Array.isArray(value)) return value.map((item) => this.#value(field, item));
    if (field.bytes && typeof value === 'string') return checkedBase64(field, value);
    if (field.long && isRounded(value)) throw new RangeError(`"${field.protoName}" must be written in plain digits`);
    if (typeof value === 'string' && ROUNDED_BY_LUA.test(value) && EXACT_FIELD.test(field.name)) {
      const remedy = 'send all digits, in Lua with cjson.encode_number_precision(16)';
      throw new RangeError(`"${field.protoName}" was rounded to ${value}; ${remedy}`);
    }
    const type = field.resolvedType;
    return type !== null && 'fields' in type ? this.message(type, value) : value;
  }
}

/** The library would round a long integer with a fraction or an exponent, and so change a lease id. */
function isRounded(value: unknown): boolean {
  const isFloat = typeof value === 'number' || (typeof value === 'string' && /[.e]/i.test(value));
  return isFloat && Math.abs(Number(value)) > Number.MAX_SAFE_INTEGER;
}

/** etcd allows line breaks. The library would stop at padding within the text, and return uninitialized memory. */
function checkedBase64(field: Protobuf.Field, text: string): string {
  const joined = text.replace(/[\r\n]+/g, '');
  if (!BASE64.test(joined) || joined.length % 4 !== 0) throw new SyntaxError(`"${field.protoName}" is not base64`);
  return joined;
}
