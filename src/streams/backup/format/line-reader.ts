import { invalidRequest, CairnError } from '../../../base/errors.ts';
import { MAX_TTL_SECONDS, MIN_TTL_SECONDS, parseDuration, timeToMs } from '../../../base/times.ts';
import { JsonScanner } from '../../../encoding/codec/json-scan.ts';
import { fromBase64 } from '../../../encoding/codec/base64.ts';
import { storedType } from '../../../encoding/codec/stored-type.ts';
import { isEscaped, unescaped } from '../../../encoding/import/escaped-json.ts';
import type { EtcdFields } from '../../../storage/lsm/record.ts';
import { UsualPutReader } from './usual-put.ts';

const PUT_MEMBERS = ['key', 'keyBase64', 'value', 'valueBase64', 'contentType', 'ttl', 'expiresAt', 'revision'];
export const ETCD_PUT_MEMBERS: readonly string[] = [...PUT_MEMBERS, 'etcd'];
const DELETE_MEMBERS = ['delete', 'deleteBase64', 'revision'];
export const END_MEMBERS: readonly string[] = ['done', 'count', 'revision', 'error'];
const LEASE_ID = /^[\da-f]{1,16}$/;
const [TAB, SPACE, COLON] = [0x09, 0x20, 0x3a];

const scanner = new JsonScanner();
const usual = new UsualPutReader();

/**
 * The last line of a range that the HTTP API has streamed: {"done":true,"count":2,"revision":7}.
 */
export interface ExportEnd {
  /** How many lines the export has before this one. */
  readonly count: number;
}

/** The content of a line, as an operation for the client's `batch`. */
type LineOperation = LinePut | { readonly delete: string | Uint8Array };

export interface LinePut {
  readonly put: string | Uint8Array;
  /** JSON text as it was stored, or other bytes. */
  readonly bytes: Uint8Array;
  readonly contentType: string;
  readonly ttlSeconds?: number;
  readonly expiresAt?: Date;
}

/** A put or a delete. */
export interface OperationLine {
  readonly operation: LineOperation;
  /** The revision of the original write; 0 if the line has none. */
  readonly revision: number;
  /** Present only in a backup, and only for the puts of an enabled etcd keyspace. */
  readonly etcd?: Omit<EtcdFields, 'position'>;
}

/**
 * Reads a line of a backup, an export, or the input of `cairn batch` (FORMAT.md). Keeps every digit
 * of the value. Throws a CairnError.
 */
export function parseLine(line: Buffer): OperationLine | ExportEnd {
  return usualPut(line) ?? parseAnyLine(line);
}

function usualPut(line: Buffer): OperationLine | null {
  if (!usual.read(line, 0, line.length)) return null;
  const { keyStart, keyLength, valueStart, valueLength, revision } = usual;
  const put = line.toString('latin1', keyStart, keyStart + keyLength);
  const bytes = line.subarray(valueStart, valueStart + valueLength);
  return { operation: { put, bytes, contentType: 'application/json' }, revision };
}

/** Does the work of `parseLine` without its fast path. */
export function parseAnyLine(line: Buffer): OperationLine | ExportEnd {
  const members = new Members(line);
  if (members.has('done')) return exportEnd(members);
  const isDelete = members.has('delete') || members.has('deleteBase64');
  members.expectOnly(isDelete ? DELETE_MEMBERS : ETCD_PUT_MEMBERS);
  const operation = isDelete ? { delete: members.key('delete') } : putOf(members);
  const revision = Number(members.json('revision')?.toString() ?? 0);
  const etcd = members.json('etcd');
  return etcd === undefined ? { operation, revision } : { operation, revision, etcd: etcdFieldsOf(etcd.toString()) };
}

function etcdFieldsOf(json: string): Omit<EtcdFields, 'position'> {
  const { createRevision, version, lease } = (JSON.parse(json) ?? {}) as Record<string, unknown>;
  if (isWholeNumber(createRevision) && isWholeNumber(version) && typeof lease === 'string' && LEASE_ID.test(lease)) {
    return { createRevision, version, lease: BigInt(`0x${lease}`) };
  }
  throw invalidRequest(`expected createRevision, version and lease in "etcd", found ${json.slice(0, 100)}`);
}

function isWholeNumber(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

function putOf(members: Members): LinePut {
  const expiry = expiryOf(members);
  const put = members.key('key');
  const value = members.json('value');
  if ((value === undefined) === !members.has('valueBase64')) {
    throw invalidRequest('an item needs exactly one of "value" and "valueBase64"');
  }
  if (value === undefined) {
    const bytes = members.base64('valueBase64');
    // A restore is verified against the type that a node stores, which need not be the spelling in the line.
    const type = storedType(members.text('contentType') ?? 'application/octet-stream', bytes);
    return { put, bytes, contentType: type || 'application/json', ...expiry };
  }
  if (members.has('contentType'))
    throw invalidRequest('"contentType" is allowed only with "valueBase64", not with "value"');
  return { put, bytes: value, contentType: 'application/json', ...expiry };
}

function exportEnd(members: Members): ExportEnd {
  members.expectOnly(END_MEMBERS);
  const done = members.json('done')!.toString('utf8');
  // An export that failed midway ends with {"done":false,"error":{"detail":...}}.
  if (done !== 'true') {
    const reason = members.json('error')?.toString('utf8') ?? `"done":${done}`;
    throw invalidRequest(`the export is not complete: ${reason}`);
  }
  const count = members.json('count')?.toString('utf8') ?? 'no "count"';
  if (/^\d+$/.test(count)) return { count: Number(count) };
  throw invalidRequest(`expected a whole number in "count" beside "done", found ${count}`);
}

function expiryOf(members: Members): Pick<LinePut, 'ttlSeconds' | 'expiresAt'> {
  const ttl = members.json('ttl')?.toString();
  const expiresAt = members.text('expiresAt');
  if (ttl !== undefined && expiresAt !== undefined) throw invalidRequest('"ttl" and "expiresAt" cannot be combined');
  if (ttl !== undefined) {
    const seconds = parseDuration(ttl.startsWith('"') ? ttl.slice(1, -1) : ttl, 's');
    if (seconds >= MIN_TTL_SECONDS && seconds <= MAX_TTL_SECONDS) return { ttlSeconds: seconds };
    throw invalidRequest(`expected "ttl" in seconds from ${MIN_TTL_SECONDS} to ${MAX_TTL_SECONDS}, found ${ttl}`);
  }
  if (expiresAt === undefined) return {};
  const time = new Date(timeToMs(expiresAt));
  if (!Number.isNaN(time.getTime())) return { expiresAt: time };
  throw invalidRequest(`expected "expiresAt" as 2030-01-31T12:00:00.000Z, found ${JSON.stringify(expiresAt)}`);
}

/** Widens `json`, a view of the line, by the white space around it. Returns null unless the value is escaped. */
function escapedValue(line: Buffer, json: Buffer): Buffer | null {
  const valueStart = json.byteOffset - line.byteOffset;
  const valueEnd = valueStart + json.length;
  let end = valueEnd;
  while (line[end] === TAB || line[end] === SPACE) end++;
  if (end === valueEnd || !isEscaped(line.toString('latin1', valueEnd, end))) return null;
  return line.subarray(line.lastIndexOf(COLON, valueStart) + 1, end);
}

/** The members of an object, as JSON text. */
class Members {
  readonly #json = new Map<string, Buffer>();

  constructor(line: Buffer) {
    try {
      scanner.reset(line, 0, line.length);
      scanner.enterObject();
      while (scanner.nextMember()) {
        const name = scanner.name();
        if (this.#json.has(name)) throw invalidRequest(`the member ${JSON.stringify(name)} appears twice`);
        scanner.value();
        const json = line.subarray(scanner.valueStart, scanner.valueEnd);
        const escaped = name === 'value' ? escapedValue(line, json) : null;
        this.#json.set(name, escaped === null ? json : Buffer.from(unescaped(escaped)));
      }
      scanner.finish();
    } catch (error) {
      if (!(error instanceof CairnError) || error.code !== 'invalid_json') throw error;
      throw new CairnError('invalid_json', `not a JSON object: ${error.message}`, { cause: error });
    }
  }

  expectOnly(known: readonly string[]): void {
    const other = [...this.#json.keys()].find((name) => !known.includes(name));
    if (other === undefined) return;
    const name = JSON.stringify(other);
    if (PUT_MEMBERS.includes(other)) {
      throw invalidRequest(`an item with "${this.has('done') ? 'done' : 'delete'}" cannot also have ${name}`);
    }
    const text = `unknown member ${name}; a put has ${PUT_MEMBERS.join(', ')}; a delete has delete or deleteBase64`;
    throw new CairnError('invalid_request', text, { extra: { unknownMember: other } });
  }

  has(name: string): boolean {
    return this.#json.has(name);
  }

  json(name: string): Buffer | undefined {
    return this.#json.get(name);
  }

  text(name: string): string | undefined {
    const json = this.#json.get(name)?.toString('utf8');
    if (json === undefined) return undefined;
    const value: unknown = JSON.parse(json);
    if (typeof value === 'string' && value.isWellFormed()) return value;
    throw invalidRequest(`expected a string of Unicode characters in "${name}", found ${json.slice(0, 100)}`);
  }

  base64(name: string): Buffer {
    const text = this.text(name)!;
    const bytes = fromBase64(text);
    if (bytes !== null) return bytes;
    throw invalidRequest(`expected base64 in "${name}", found ${JSON.stringify(text.slice(0, 100))}`);
  }

  /** Reads a key from the member `name` as text, or from the member `${name}Base64` as bytes. */
  key(name: string): string | Uint8Array {
    const text = this.text(name);
    if ((text === undefined) === !this.has(`${name}Base64`)) {
      throw invalidRequest(`an item needs exactly one of "${name}" and "${name}Base64"`);
    }
    return text ?? this.base64(`${name}Base64`);
  }
}
