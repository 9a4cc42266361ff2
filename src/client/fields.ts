import { decodeText } from '../base/decode-text.ts';
import { isAnyArrayBuffer, isUint8Array } from 'node:util/types';
import { CairnError } from '../base/errors.ts';
import { wire, type RequestFields, type ResponseFields } from '../encoding/codec/client-protocol.ts';
import { jsonProblem } from '../encoding/codec/json-scan.ts';
import { JsonText } from '../encoding/json/json-text.ts';
import { findUpdateSyntax } from '../encoding/json/update-syntax.ts';
import { OPERATIONS, checkMembers } from './check-options.ts';
import { ClientError, clientError, invalid } from './errors.ts';
import { filterText, updateText } from './filter-text.ts';
import { found } from './found.ts';
import { jsonBytes, parseJson } from './json-value.ts';
import { keyedResult } from './keyed-result.ts';
import type {
  Instant,
  Key,
  KeyList,
  PatchOptions,
  PatchOrUpdate,
  PutOptions,
  PutOrDelete,
  UpdateOptions,
  WriteOptions,
} from './options.ts';
import type { Entry, RangeItem, RawEntry, RawRangeItem } from './results.ts';

// Converts the arguments of calls to fields of protocol messages, and the fields of responses to results. A request is
// encoded when a connection is ready, and again for each retry. Its fields therefore share no memory with the caller.

export type WireItem = NonNullable<NonNullable<ResponseFields['rangePage']>['items']>[number];

export const JSON_TYPE = 'application/json';
export const BYTES_TYPE = 'application/octet-stream';
export const NO_BYTES: Uint8Array = new Uint8Array(0);

const MAX_REQUEST_KEYS = 10_000;

/**
 * Throws `too_large`, as a node would. A node does not even decode a much larger request. It closes the connection
 * instead, so the client would repeat the request until its deadline.
 */
export function checkKeyCount(keys: number): void {
  if (keys <= MAX_REQUEST_KEYS) return;
  const message = `expected at most ${MAX_REQUEST_KEYS} keys in a request, found ${keys}`;
  const extra = { limitKeys: MAX_REQUEST_KEYS, maxKeys: MAX_REQUEST_KEYS };
  throw clientError(new CairnError('too_large', message, { extra }));
}

export function listOf<T>(list: readonly T[], where: string): T[] {
  if (!Array.isArray(list)) throw new TypeError(`${where}: expected an array, found ${found(list)}`);
  // Turns holes into undefined, because `map` skips holes.
  return Array.from(list);
}

/** A key is iterable too, and would silently become a list of its characters. */
export function keyListOf(keys: KeyList): Uint8Array[] {
  const isList = typeof keys === 'object' && keys !== null && Symbol.iterator in keys && !ArrayBuffer.isView(keys);
  if (!isList) throw new TypeError(`keys: expected an array or another iterable of keys, found ${found(keys)}`);
  return Array.from(keys, (key, i) => bytesOf(key, `keys[${i}]`));
}

/** A copy of the key, in UTF-8 if it is text. Throws for text with half of a surrogate pair, which UTF-8 can't hold. */
export function bytesOf(key: Key, where: string): Uint8Array {
  if (typeof key !== 'string') {
    // A Uint8Array from another realm, as in Jest, fails `instanceof`.
    if (key instanceof Uint8Array || isUint8Array(key)) return Buffer.from(key);
    throw new TypeError(`${where}: expected a string or a Uint8Array, found ${found(key)}`);
  }
  if (key.isWellFormed()) return Buffer.from(key, 'utf8');
  const remedy = 'replace the half of a surrogate pair with toWellFormed(), or pass bytes';
  throw invalid('invalid_key', `${where}: expected well-formed Unicode text, found ${found(key)}; ${remedy}`);
}

/** A copy of the bytes of a value that is binary, else null. */
export function binaryOf(value: unknown): Uint8Array | null {
  const view = viewOf(value);
  return view && Buffer.from(view);
}

function viewOf(value: unknown): Uint8Array | null {
  if (value instanceof Uint8Array) return value;
  if (ArrayBuffer.isView(value)) return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  // The first test saves ordinary values a call into C++.
  const mayBeBuffer = typeof value === 'object' && value !== null && 'byteLength' in value;
  return mayBeBuffer && isAnyArrayBuffer(value) ? new Uint8Array(value) : null;
}

export function givenBytes(value: unknown, where: string): Uint8Array {
  const bytes = binaryOf(value);
  if (bytes === null) throw new TypeError(`${where}: expected a Uint8Array, found ${found(value)}`);
  return bytes;
}

const OPEN_BRACKET = 0x5b;
const OPEN_BRACE = 0x7b;

type PatchFields = NonNullable<RequestFields['patch']>;

/** On the wire, an update is a patch with a format of its own. */
export type ChangeFields = Pick<PatchFields, 'ttlSeconds' | 'upsert'> & {
  readonly patch: Uint8Array;
  readonly format: NonNullable<PatchFields['format']>;
};

/** An array is a JSON patch, and another object is a merge patch. Bytes are JSON text. */
export function patchFields(patch: object, { ttlSeconds }: PatchOptions, where: string): ChangeFields {
  const bytes = givenJson(patch);
  const json = bytes ?? (typeof patch === 'object' ? jsonBytes(patch, where) : NO_BYTES);
  // The JSON of an object such as a Date or a URL is a string, which would replace the whole value.
  if (json !== bytes && json[0] !== OPEN_BRACE && json[0] !== OPEN_BRACKET) {
    const expected = 'an object with the members to change, or an array of operations';
    throw new TypeError(`${where}: expected ${expected}, found ${found(patch)}; to replace the value, use put`);
  }
  const text = new JsonText(json, 1);
  if (text.isObject(0)) refuseOperators(text, where);
  const format = text.isArray(0) ? wire.PatchFormat.JSON : wire.PatchFormat.MERGE;
  return { patch: json, format, ...(ttlSeconds !== undefined && { ttlSeconds }) };
}

/** The node cannot be left to refuse them, because a node of 0.12.0 executes the operators of a patch by a filter. */
function refuseOperators(patch: JsonText, where: string): void {
  const operator = findUpdateSyntax(patch);
  if (operator === null) return;
  const problem = `expected the members to change, found the operator ${operator.where.slice(1)}`;
  const remedy = 'a patch never executes operators, so use update or updateMany';
  throw invalid('invalid_request', `${where}: ${problem}; ${remedy}`);
}

/** Bytes are JSON text. The node refuses each member that is not an operator. */
export function updateFields(update: object, options: UpdateOptions, where: string): ChangeFields {
  const { ttlSeconds, upsert, arrayFilters } = options;
  const json = givenJson(update) ?? Buffer.from(updateText(update, where), 'utf8');
  const fields = {
    patch: arrayFilters?.length ? withArrayFilters(json, arrayFilters) : json,
    format: wire.PatchFormat.UPDATE,
  };
  return Object.assign(fields, ttlSeconds !== undefined && { ttlSeconds }, upsert && { upsert });
}

/** An update without operators stays as it is, and the node refuses it. */
function withArrayFilters(update: Uint8Array, filters: readonly unknown[]): Uint8Array {
  const texts = Array.from(filters, (filter, i) => filterText(filter, `arrayFilters[${i}]`));
  const text = new JsonText(update, 1);
  if (!text.isObject(0) || text.next(0) === 1) return update;
  return Buffer.concat([update.subarray(0, text.end(0) - 1), Buffer.from(`,"$arrayFilters":[${texts.join()}]}`)]);
}

/** A copy of JSON text that is given as bytes, else null. */
function givenJson(value: unknown): Uint8Array | null {
  const bytes = binaryOf(value);
  const problem = bytes && jsonProblem(bytes, 0, bytes.length);
  if (problem !== null) throw clientError(problem);
  return bytes;
}

export function isUpdate(patch: Pick<PatchFields, 'format'> | null | undefined): boolean {
  return patch?.format === wire.PatchFormat.UPDATE;
}

/** On the wire JSON has no content type. */
export function wireType(contentType: string): string {
  return contentType === JSON_TYPE ? '' : contentType;
}

export function conditionMember(options: WriteOptions): Pick<NonNullable<RequestFields['delete']>, 'condition'> {
  const { ifRevision, ifExists, ifAbsent, ifUnchangedSince } = options;
  if (ifRevision === undefined && !ifExists && !ifAbsent && ifUnchangedSince === undefined) return {};
  return {
    condition: {
      revisions: ifRevision ? [ifRevision] : [],
      exists: ifExists ?? false,
      absent: (ifAbsent ?? false) || ifRevision === 0,
      unchangedSince: ifUnchangedSince ?? 0,
    },
  };
}

export function expiryFields({
  ttlSeconds,
  expiresAt,
}: Pick<PutOptions, 'ttlSeconds' | 'expiresAt'>): Pick<
  NonNullable<RequestFields['put']>,
  'fractionalTtlSeconds' | 'expiresAtMs'
> {
  if (ttlSeconds !== undefined) return { fractionalTtlSeconds: ttlSeconds };
  // On the wire 0 means "never", so a time in 1970 or earlier is sent as 1.
  return expiresAt === undefined ? {} : { expiresAtMs: Math.max(epochMsOf(expiresAt), 1) };
}

export function epochMsOf(time: Date | Instant): number {
  return 'epochMilliseconds' in time ? time.epochMilliseconds : time.getTime();
}

export type BatchFields = NonNullable<NonNullable<RequestFields['batch']>['operations']>[number];

/** `where` names the operation in errors. `ownsBytes`: the member `bytes` is already a copy that nobody changes. */
export function batchFields(operation: PutOrDelete | PatchOrUpdate, where: string, ownsBytes = false): BatchFields {
  if (typeof operation !== 'object' || operation === null) {
    throw new TypeError(
      `${where}: expected { put, value }, { delete }, { patch, changes } or { update, changes }, found ${found(operation)}`,
    );
  }
  if ('delete' in operation) {
    checkMembers(operation, OPERATIONS.delete, where);
    return { delete: { key: bytesOf(operation.delete, `${where}.delete`) } };
  }
  if ('patch' in operation) {
    checkMembers(operation, OPERATIONS.patch, where);
    const { patch, changes } = operation;
    return {
      patch: { key: bytesOf(patch, `${where}.patch`), ...patchFields(changes, operation, `${where}.changes`) },
    };
  }
  if ('update' in operation) {
    checkMembers(operation, OPERATIONS.update, where);
    const { update, changes } = operation;
    return {
      patch: { key: bytesOf(update, `${where}.update`), ...updateFields(changes, operation, `${where}.changes`) },
    };
  }
  checkMembers(operation, 'bytes' in operation ? OPERATIONS.putBytes : OPERATIONS.put, where);
  const key = bytesOf(operation.put, `${where}.put`);
  const expiry = expiryFields(operation);
  // The spread comes last, because V8 takes 1 us for each property after a spread.
  if ('bytes' in operation) {
    const value = ownsBytes ? operation.bytes : givenBytes(operation.bytes, `${where}.bytes`);
    return { put: { key, value, contentType: wireType(operation.contentType ?? BYTES_TYPE), ...expiry } };
  }
  const bytes = binaryOf(operation.value);
  return {
    put:
      bytes === null
        ? { key, value: jsonBytes(operation.value, `${where}.value`), ...expiry }
        : { key, value: bytes, contentType: BYTES_TYPE, ...expiry },
  };
}

export function wanted<T>(body: T | null | undefined, response: ResponseFields): T {
  if (body) return body;
  throw new ClientError(
    'protocol_error',
    `the node sent a response of the wrong type (${response.body ?? 'another'}), ` +
      'so the outcome of the request is unknown',
    'unknown',
  );
}

/** A view would keep the whole received chunk in memory. */
function copied(bytes: Uint8Array | null | undefined): Uint8Array {
  return Uint8Array.prototype.slice.call(bytes ?? NO_BYTES);
}

export function rawEntry(fields: NonNullable<ResponseFields['get']>): RawEntry | null {
  if (!fields.revision) return null;
  return {
    bytes: copied(fields.value),
    contentType: fields.contentType || JSON_TYPE,
    revision: fields.revision,
    ...(fields.expiresAtMs ? { expiresAt: new Date(fields.expiresAtMs) } : {}),
    ...(fields.stalenessMs ? { stalenessMs: fields.stalenessMs } : {}),
  };
}

/** Like `parsed(rawEntry(fields))`. It parses JSON within the received chunk, because a copy needs an ArrayBuffer. */
export function parsedEntry<T>(fields: NonNullable<ResponseFields['get']>): Entry<T> | null {
  const { value, revision, contentType, expiresAtMs, stalenessMs } = fields;
  if (!revision) return null;
  const isJson = !contentType || contentType === JSON_TYPE;
  const entry = { value: (isJson ? parseJson(value ?? NO_BYTES) : copied(value)) as T, revision };
  if (expiresAtMs) Object.assign(entry, { expiresAt: new Date(expiresAtMs) });
  if (stalenessMs) Object.assign(entry, { stalenessMs });
  return entry;
}

export function rangeItem(item: WireItem): RawRangeItem {
  return { keyBytes: copied(item.key), ...rawEntry({ ...item, revision: item.revision ?? 0 })! };
}

/** Like `namedItem(rangeItem(item))`, but without a copy of the JSON text. */
export function parsedItem<T>(item: WireItem): RangeItem<T> {
  if (item.contentType) return namedItem(rangeItem(item));
  const keyBytes = copied(item.key);
  const entry = parsedEntry<T>(item)!;
  const { value, revision } = entry;
  return keyedResult(withTimesOf(entry, { key: decodeText(keyBytes, 'utf8'), keyBytes, value, revision }));
}

export function namedItem<T>(raw: RawRangeItem): RangeItem<T> {
  const { keyBytes, revision } = raw;
  const key = decodeText(keyBytes, 'utf8');
  return keyedResult(withTimesOf(raw, { key, keyBytes, value: valueOf(raw) as T, revision }));
}

export function parsed<T>(raw: RawEntry): Entry<T> {
  return withTimesOf(raw, { value: valueOf(raw) as T, revision: raw.revision });
}

function valueOf({ bytes, contentType }: RawEntry): unknown {
  return contentType === JSON_TYPE ? parseJson(bytes) : bytes;
}

/** Adds the optional members one by one, which is much cheaper than a rest pattern and a spread. */
function withTimesOf<T extends object>({ expiresAt, stalenessMs }: RawEntry | Entry<unknown>, entry: T): T {
  if (expiresAt !== undefined) Object.assign(entry, { expiresAt });
  if (stalenessMs !== undefined) Object.assign(entry, { stalenessMs });
  return entry;
}
