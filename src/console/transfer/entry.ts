import { needsJsonBody } from '../api/json-body.ts';
import { syntaxProblem } from '../json/syntax.ts';
import { exactText } from '../json/text.ts';
import { FileError } from './file-text.ts';

/** One key of a file. */
export interface Entry {
  readonly line: number;
  readonly key: string;
  /** The text of JSON, or other bytes. */
  readonly value: string | Uint8Array<ArrayBuffer>;
  /** '' for JSON. */
  readonly contentType: string;
  readonly ttlSeconds: number | null;
  readonly expiresAtMs: number | null;
}

/** The members of an object, each as JSON text. */
export type Members = ReadonlyMap<string, string>;

export const OTHER_FORMATS = '“cairn import” also reads CSV, records without a key, and files of etcd and Consul.';
/** The wrappers that `cairn import` can unwrap. The pattern cannot match inside a string, where quotes are escaped. */
const EXTENDED_JSON = /\{\s*"\$(?:oid|date|uuid|binary|number(?:Int|Long|Double|Decimal))"\s*:/;
const MEMBERS = ['key', 'keyBase64', 'value', 'valueBase64', 'contentType', 'ttl', 'expiresAt', 'revision'];
const TIME = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d:\d\d(?:\.\d+)?(?:Z|[+-]\d\d:\d\d)$/i;

/** A line as docs/guides/import.md describes it. Throws a FileError. */
export function entryOf(line: number, members: Members): Entry {
  try {
    const other = [...members.keys()].find((name) => !MEMBERS.includes(name));
    if (other === 'delete' || other === 'deleteBase64') throw new Error(onlyByCommand('a line that deletes a key'));
    if (other !== undefined) {
      throw new Error(`expected "key" and "value", found the member ${JSON.stringify(other)}. ${remedyFor(members)}`);
    }
    return { line, key: keyOf(members), ...valueOf(members), ...expiryOf(members) };
  } catch (error) {
    throw new FileError(line, (error as Error).message);
  }
}

export function hasExtendedJson(value: Entry['value']): boolean {
  return typeof value === 'string' && EXTENDED_JSON.test(value);
}

/** Names the command for a record that has no key. */
export function remedyFor(record: Members): string {
  if (!record.has('_id')) return OTHER_FORMATS;
  return "For an export of MongoDB, use “cairn import FILE --key '{_id}' --extended-json unwrap”.";
}

export function onlyByCommand(what: string): string {
  return `a browser can't import ${what}. Use “cairn import”.`;
}

function keyOf(members: Members): string {
  if (members.has('key') === members.has('keyBase64'))
    throw new Error('an item needs exactly one of "key" and "keyBase64"');
  const key = textOf(members, 'key') ?? exactText(bytesOf(members, 'keyBase64'));
  if (key === null) throw new Error(onlyByCommand('a key that is not UTF-8'));
  return key;
}

function valueOf(members: Members): Pick<Entry, 'value' | 'contentType'> {
  const value = members.get('value');
  if (members.has('value') === members.has('valueBase64'))
    throw new Error('an item needs exactly one of "value" and "valueBase64"');
  if (value !== undefined) {
    if (members.has('contentType')) throw new Error('"contentType" requires "valueBase64" instead of "value"');
    return { value, contentType: '' };
  }
  const bytes = bytesOf(members, 'valueBase64');
  const contentType = textOf(members, 'contentType') ?? 'application/octet-stream';
  if (contentType === 'application/json') {
    const text = exactText(bytes);
    if (text === null || syntaxProblem(text) !== null) throw new Error('expected JSON in "valueBase64"');
    return { value: text, contentType: '' };
  }
  if (needsJsonBody(contentType) || /[^ -~]/.test(contentType)) {
    throw new Error(onlyByCommand(`bytes of the type ${JSON.stringify(contentType)}`));
  }
  return { value: bytes, contentType };
}

function expiryOf(members: Members): Pick<Entry, 'ttlSeconds' | 'expiresAtMs'> {
  const ttl = members.get('ttl');
  const time = textOf(members, 'expiresAt');
  if (ttl !== undefined && time !== null) throw new Error('"ttl" and "expiresAt" cannot be combined');
  if (ttl !== undefined && !(Number(ttl) > 0)) throw new Error(`expected seconds above 0 in "ttl", found ${clip(ttl)}`);
  if (time !== null && (!TIME.test(time) || Number.isNaN(Date.parse(time)))) {
    throw new Error(`expected "expiresAt" as 2030-01-31T12:00:00.000Z, found "${clip(time)}"`);
  }
  return { ttlSeconds: ttl === undefined ? null : Number(ttl), expiresAtMs: time === null ? null : Date.parse(time) };
}

function textOf(members: Members, name: string): string | null {
  const json = members.get(name);
  if (json === undefined) return null;
  if (!json.startsWith('"')) throw new Error(`expected a string in "${name}", found ${clip(json)}`);
  return JSON.parse(json) as string;
}

function bytesOf(members: Members, name: string): Uint8Array<ArrayBuffer> {
  const text = textOf(members, name)!;
  try {
    return Uint8Array.from(atob(text), (byte) => byte.charCodeAt(0));
  } catch {
    throw new Error(`expected base64 in "${name}", found "${clip(text)}"`);
  }
}

function clip(text: string): string {
  return text.length > 40 ? `${text.slice(0, 40)}…` : text;
}
