import type { ClockSteps } from '../../base/clock-steps.ts';
import { query } from '../../client/management/calls.ts';
import { elements, exactText, members } from '../json/text.ts';
import { noteClockSteps, noteClusterTime } from './cluster-time.ts';
import { isUnwritableType } from './json-body.ts';
import { consistency } from './mirror.ts';
import { ApiError, request, requestJson, type RequestOptions } from './request.ts';
import { writeOnce, type Retries } from './write-once.ts';

/** A value as the node stores it. */
export interface Stored {
  readonly revision: number;
  /** Null: the key never expires. */
  readonly expiresAtMs: number | null;
  /** '' for JSON. */
  readonly contentType: string;
  /** The text of JSON and of text types, if it is UTF-8. Otherwise null. */
  readonly text: string | null;
  readonly bytes: Uint8Array<ArrayBuffer>;
}

export interface ListedKey extends Omit<Stored, 'bytes'> {
  readonly key: string;
  /**
   * The JSON text, or the beginning of another text. Null for other bytes, and for keys without
   * values.
   */
  readonly text: string | null;
}

export interface KeyPage {
  readonly items: readonly ListedKey[];
  readonly prefixes: readonly string[];
  readonly revision: number;
  readonly cursor: string | null;
  /** Keys that are not UTF-8. The console can't show them. */
  readonly unreadable: number;
}

export interface RangeOptions {
  readonly prefix: string;
  readonly startKey?: string | undefined;
  readonly delimiter?: string;
  readonly limit?: number;
  readonly keysOnly?: boolean;
  readonly at?: number | undefined;
  readonly cursor?: string | undefined;
  /** A cursor of which only the position counts. It never expires, and the other options may change. */
  readonly after?: string;
}

export interface PutOptions {
  readonly contentType?: string;
  readonly ttlSeconds?: number | null;
  /** 0: only if there is no such key. */
  readonly ifRevision?: number;
  readonly retries?: Retries;
}

export type WatchTarget = { readonly key: string } | { readonly prefix: string };

/** A multiple of 4, because 4 characters of base64 encode 3 whole bytes. */
const SHOWN_BASE64 = 400;
const KEYS = '/api/v1/kv/';

export function keyPath(key: string): string {
  if (isDots(key)) return KEYS + key.replaceAll('.', '%2E');
  const path = encodeURIComponent(key).replaceAll('%3A', ':').replaceAll('%40', '@');
  // Browsers and curl would resolve the parts `.` and `..` of a path.
  return KEYS + (/(?:^|\/)\.\.?(?:\/|$)/.test(key) ? path : path.replaceAll('%2F', '/'));
}

/** Browsers take even `%2E` for a part of the path that they have to resolve. */
function isDots(key: string): boolean {
  return key === '.' || key === '..';
}

/** Returns the query string of a read. It requests a stale read if the node can serve no other kind. */
export function readQuery(parameters: Parameters<typeof query>[0]): string {
  return query({ ...parameters, consistency: consistency() });
}

/** Null: there is no such key. */
export async function readKey(key: string, at?: number, signal?: AbortSignal): Promise<Stored | null> {
  if (isDots(key)) {
    throw new ApiError(
      0,
      'invalid_key',
      `The key "${key}" cannot be opened in a browser, which treats it as a relative path in a URL. ` +
        'Use the cairn command.',
    );
  }
  let response: Response;
  try {
    response = await request('GET', keyPath(key) + readQuery({ raw: true, at }), { signal });
  } catch (error) {
    if (error instanceof ApiError && error.code === 'key_not_found') return null;
    throw error;
  }
  const type = response.headers.get('Content-Type') ?? '';
  const expiresAt = response.headers.get('X-Cairn-Expires-At');
  const bytes = new Uint8Array(await response.arrayBuffer());
  return {
    revision: Number((response.headers.get('ETag') ?? '').replaceAll('"', '')),
    expiresAtMs: expiresAt === null ? null : Date.parse(expiresAt),
    contentType: type === 'application/json' ? '' : type,
    text: isText(type) ? exactText(bytes) : null,
    bytes,
  };
}

export function areEqualValues(a: Stored, b: Stored): boolean {
  if (a.contentType !== b.contentType || a.bytes.length !== b.bytes.length) return false;
  return a.bytes.every((byte, i) => byte === b.bytes[i]);
}

export async function writeKey(key: string, value: string | Blob, options: PutOptions = {}): Promise<number> {
  const { contentType = '', ttlSeconds = null, ifRevision, retries } = options;
  const isJson = contentType === '';
  // A node would parse the bytes, and might store only their member "value".
  if (isUnwritableType(contentType)) {
    const problem = `A browser can't write bytes of the type ${contentType}.`;
    throw new ApiError(0, 'unsupported_media_type', `${problem} Use “cairn put” or “cairn restore”.`);
  }
  const ttl = ttlSeconds === null ? '' : `,"ttl":${ttlSeconds}`;
  // A raw value may look like the body of a JSON PUT, which a node otherwise takes for a mistake.
  const typeHeaders = isJson
    ? { 'Content-Type': 'application/json' }
    : { 'Content-Type': contentType, Prefer: 'handling=lenient' };
  const headers = { ...typeHeaders, ...condition(ifRevision) };
  const body = typeof value === 'string' && isJson ? `{"value":${value}${ttl}}` : value;
  const path = keyPath(key) + query({ ttl: isJson ? null : ttlSeconds });
  const revision = await write('PUT', path, { headers, body }, retries);
  noteClusterTime(revision);
  return revision;
}

export function deleteKey(key: string, ifRevision?: number, retries?: Retries): Promise<number> {
  return write('DELETE', keyPath(key), { headers: condition(ifRevision) }, retries);
}

/** `ttlSeconds` 0: the key never expires. */
export function setExpiry(key: string, ttlSeconds: number): Promise<number> {
  const headers = { 'Content-Type': 'application/json-patch+json' };
  return write('PATCH', keyPath(key) + query({ ttl: ttlSeconds }), { headers, body: '[]' });
}

/** Returns the revision of the write. */
async function write(
  method: 'PUT' | 'PATCH' | 'DELETE',
  path: string,
  options: RequestOptions,
  retries?: Retries,
): Promise<number> {
  const { revision } = await writeOnce(
    (headers) =>
      requestJson<{ revision: number }>(method, path, { ...options, headers: { ...options.headers, ...headers } }),
    retries,
  );
  return revision;
}

function condition(ifRevision: number | undefined): Record<string, string> {
  if (ifRevision === undefined) return {};
  return ifRevision === 0 ? { 'If-None-Match': '*' } : { 'If-Match': `"${ifRevision}"` };
}

export interface HistoryBegin {
  /** The first revision that can be read. */
  readonly revision: number;
  /** True if the store was created at this revision, which is then the same on all nodes. */
  readonly isOfStore: boolean;
}

export async function historyBegin(signal: AbortSignal): Promise<HistoryBegin> {
  type Json = { readonly minRevision: number; readonly storeBegin: number; readonly clockSteps?: ClockSteps };
  const { minRevision, storeBegin, clockSteps } = await requestJson<Json>('GET', '/api/v1/history-window', { signal });
  noteClockSteps(clockSteps);
  return { revision: minRevision, isOfStore: minRevision === Math.max(1, storeBegin) };
}

export async function readRange(options: RangeOptions, signal?: AbortSignal): Promise<KeyPage> {
  const path = `${KEYS}range${readQuery({ ...options })}`;
  const text = await (await request('GET', path, { signal })).text();
  const answer = members(text);
  const cursor = answer.get('cursor');
  const revision = Number(answer.get('revision'));
  if (options.at === undefined && options.cursor === undefined) noteClusterTime(revision);
  const items = elements(answer.get('items')!).map(listedKey);
  const prefixes = (JSON.parse(answer.get('prefixes') ?? '[]') as unknown[]).filter((one) => typeof one === 'string');
  const readable = items.filter((item) => item !== null);
  return {
    items: readable,
    prefixes,
    revision,
    cursor: cursor === undefined ? null : (JSON.parse(cursor) as string),
    unreadable: items.length - readable.length,
  };
}

/** Parses an item of a range or an event of a watch. Returns null for a key that is not UTF-8. */
export function listedKey(text: string): ListedKey | null {
  const item = members(text);
  const key = item.get('key');
  if (key === undefined) return null;
  const expiresAt = item.get('expiresAt');
  const contentType = JSON.parse(item.get('contentType') ?? '""') as string;
  return {
    key: JSON.parse(key) as string,
    revision: Number(item.get('revision')),
    expiresAtMs: expiresAt === undefined ? null : Date.parse(JSON.parse(expiresAt) as string),
    text: item.get('value') ?? (isText(contentType) ? beginningOf(item.get('valueBase64')!) : null),
    contentType,
  };
}

function isText(contentType: string): boolean {
  return /^text\/|[/+](?:json|xml|yaml|javascript)\b/.test(contentType);
}

/** `base64`: with the quotes around it. */
function beginningOf(base64: string): string {
  const bytes = Uint8Array.from(atob(base64.slice(1, -1).slice(0, SHOWN_BASE64)), (byte) => byte.charCodeAt(0));
  return new TextDecoder().decode(bytes);
}

export async function countKeys(prefix: string, at: number | undefined, signal: AbortSignal): Promise<number> {
  const path = `${KEYS}range${readQuery({ prefix, at, count: true })}`;
  return (await requestJson<{ count: number }>('GET', path, { signal })).count;
}

/** The dry run of `deletePrefix`. */
export function countDeletable(prefix: string): Promise<{ readonly deleted: number; readonly revision: number }> {
  return requestJson('POST', `${KEYS}range/delete`, { body: JSON.stringify({ prefix, dryRun: true }), isRead: true });
}

/**
 * Deletes the keys that have not changed since `revision`. `onProgress` gets the number of deleted
 * keys.
 */
export async function deletePrefix(
  prefix: string,
  revision: number,
  onProgress: (deleted: number) => void,
): Promise<number> {
  let deleted = 0;
  for (let cursor: string | undefined; ;) {
    const body = JSON.stringify({ prefix, revision, cursor });
    const answer = await requestJson<{ deleted: number; cursor?: string }>('POST', `${KEYS}range/delete`, { body });
    deleted += answer.deleted;
    onProgress(deleted);
    if (answer.cursor === undefined) return deleted;
    cursor = answer.cursor;
  }
}
