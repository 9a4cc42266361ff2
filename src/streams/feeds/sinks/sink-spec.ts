// Parses the sink of a request into its stored form, and redacts a stored sink for responses. No error message repeats
// a value that could be a secret.
import { invalidRequest, CairnError } from '../../../base/errors.ts';
import { sseProblem } from '../../../base/s3-encryption.ts';
import { credentialsOf, HIDDEN, parseSinkAddress, shownAddress, type SinkAddress } from '../../../base/sink-address.ts';
import type { Random } from '../../../ports/random.ts';
import type { FilesSpec, NatsSpec, SinkSpec, WebhookSpec } from '../../../ports/sink.ts';

export type ShownSink =
  | Pick<WebhookSpec, 'type' | 'url' | 'headers'>
  | Pick<NatsSpec, 'type' | 'url' | 'subject'>
  | (Pick<FilesSpec, 'type' | 'address'> & Readonly<Partial<Record<(typeof S3_SHOWN)[number], string>>>);

export interface SinkContext {
  /** The feed's current sink, which supplies the secrets that the request omits. */
  readonly before: SinkSpec | null;
  readonly random: Random;
  /** By the wall clock. */
  readonly nowMs: number;
}

export interface ParsedSink {
  readonly spec: SinkSpec;
  /** The secret of a webhook, if it was generated for this request. */
  readonly newSecret: string | null;
}

type Json = Readonly<Record<string, unknown>>;

/** After a webhook's secret is rotated, requests are also signed with the old secret for this long. */
export const ROTATION_MS = 86_400_000;
const MAX_TEXT_LENGTH = 4096;
/** Standard Webhooks sets these bounds. */
const [MIN_SECRET_BYTES, NEW_SECRET_BYTES, MAX_SECRET_BYTES] = [24, 32, 64];
const SECRET = /^whsec_((?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?)$/;
/** Subjects that begin with `$` are commands to the server, such as the one that deletes a stream. */
const SUBJECT = /^(?!\$)(?=.{1,255}$)[^\s.*>]+(?:\.[^\s.*>]+)*$/;
/** A region becomes part of a host name, where a region that begins with `s3` would select another bucket. */
const REGION = /^(?!s3)[a-z0-9][\w-]{0,62}$/i;
const MAX_HEADERS = 16;
const MAX_HEADER_BYTES = 8 << 10;
const HEADER_NAME = /^[a-z][\w.-]{0,63}$/;
/** These headers address, frame or sign a request. */
const RESERVED_HEADER =
  /^(?:host|content-(?:length|encoding)|transfer-encoding|connection|keep-alive|expect|upgrade|te|trailer|webhook-.*)$/;

const S3_SHOWN = ['endpoint', 'region', 'addressing', 'sse', 'sseKmsKeyId'] as const;
const S3_KEYS = ['accessKeyId', 'secretAccessKey', 'sessionToken'] as const;
const MEMBERS: Readonly<Record<SinkSpec['type'], readonly string[]>> = {
  webhook: ['type', 'url', 'secret', 'headers'],
  nats: ['type', 'url', 'subject', 'token'],
  files: ['type', 'address', ...S3_SHOWN, ...S3_KEYS],
};

/** Throws `invalid_request`. `Sinks.check` decides separately whether a node may deliver to the sink. */
export function parseSink(json: unknown, context: SinkContext): ParsedSink {
  if (!isObject(json)) throw wrong('', 'an object such as {"type":"webhook","url":"https://..."}', kindOf(json));
  const { type } = json;
  if (type !== 'webhook' && type !== 'nats' && type !== 'files')
    throw wrong('.type', '"webhook", "nats" or "files"', kindOf(type));
  const unknown = Object.keys(json).find((name) => !MEMBERS[type].includes(name));
  if (unknown !== undefined)
    throw wrong('', `only the members ${MEMBERS[type].join(', ')}`, JSON.stringify(unknown.slice(0, 40)));
  const { before } = context;
  if (type === 'webhook') return webhookOf(json, before?.type === type ? before : null, context);
  if (type === 'nats') return { spec: natsOf(json, before?.type === type ? before : null), newSecret: null };
  return { spec: filesOf(json, before?.type === type ? before : null), newSecret: null };
}

function webhookOf(json: Json, before: WebhookSpec | null, { random, nowMs }: SinkContext): ParsedSink {
  const url = urlOf(json, before, 'http', 'an http:// or https:// URL without a fragment');
  const given = optionalText(json, 'secret');
  if (given !== undefined) checkSecret(given);
  const secret = given ?? before?.secret ?? makeSecret(random);
  const previous =
    before === null || before.secret === secret
      ? before?.previous
      : { secret: before.secret, untilMs: nowMs + ROTATION_MS };
  // Stored headers may be secrets, so they are dropped when the URL changes.
  const kept = url === before?.url ? before.headers : undefined;
  const headers = json['headers'] === undefined ? kept : headersOf(json['headers'] ?? {}, kept);
  if (headers?.['authorization'] !== undefined && credentialsOf(new URL(url)) !== null)
    throw wrong('', 'either an authorization header or credentials in the URL', 'both');
  return {
    spec: {
      type: 'webhook',
      url,
      secret,
      ...(headers && { headers }),
      ...(previous !== undefined && previous.untilMs > nowMs && { previous }),
    },
    newSecret: given === undefined && before === null ? secret : null,
  };
}

/** A redacted value, as responses show it, stands for the value in `kept`. Returns undefined for no headers. */
function headersOf(json: unknown, kept: WebhookSpec['headers']): WebhookSpec['headers'] {
  if (!isObject(json)) throw wrong('.headers', 'an object such as {"authorization":"Bearer ..."}', kindOf(json));
  const headers = new Map<string, string>();
  for (const [written, given] of Object.entries(json)) {
    const name = written.toLowerCase();
    if (!HEADER_NAME.test(name)) throw wrong('.headers', 'names of up to 64 letters, digits and "._-"', 'other text');
    if (RESERVED_HEADER.test(name)) throw invalidRequest(`sink.headers: the header ${name} is reserved; remove it`);
    if (headers.has(name)) throw wrong('.headers', 'each name once', `${name} twice`);
    const value = given === HIDDEN ? kept?.[name] : given;
    if (value === undefined)
      throw wrong(`.headers.${name}`, "the header's real value, because none is stored for this URL", `"${HIDDEN}"`);
    if (typeof value !== 'string' || !/^[ -~]+$/.test(value))
      throw wrong(`.headers.${name}`, 'one line of ASCII that is not empty', kindOf(value));
    headers.set(name, value);
  }
  const bytes = [...headers].flat().join('').length;
  if (headers.size > MAX_HEADERS || bytes > MAX_HEADER_BYTES)
    throw wrong(
      '.headers',
      `at most ${MAX_HEADERS} headers with ${MAX_HEADER_BYTES} bytes`,
      `${headers.size} with ${bytes}`,
    );
  return headers.size === 0 ? undefined : Object.fromEntries(headers);
}

function checkSecret(secret: string): void {
  const [, key] = SECRET.exec(secret) ?? [];
  const bytes = Buffer.byteLength(key ?? '', 'base64');
  if (bytes >= MIN_SECRET_BYTES && bytes <= MAX_SECRET_BYTES) return;
  const expected = `"whsec_" and ${MIN_SECRET_BYTES} to ${MAX_SECRET_BYTES} bytes in base64 (omit the secret to have one generated)`;
  throw wrong('.secret', expected, key === undefined ? 'other text' : `${bytes} bytes`);
}

function makeSecret(random: Random): string {
  const key = Buffer.alloc(NEW_SECRET_BYTES);
  random.fill(key);
  return `whsec_${key.toString('base64')}`;
}

function natsOf(json: Json, before: NatsSpec | null): NatsSpec {
  const url = urlOf(json, before, 'nats', 'one server, as nats://host:4222 or tls://host:4222');
  const subject = requiredText(json, 'subject');
  if (!SUBJECT.test(subject)) {
    const expected =
      'a subject such as cairn.orders, of at most 255 characters, without wildcards, spaces or a leading "$"';
    throw wrong('.subject', expected, JSON.stringify(subject.slice(0, 80)));
  }
  // The stored token is dropped when the URL changes, so that it never reaches another server.
  const token = json['token'] === undefined && url === before?.url ? before.token : optionalText(json, 'token');
  if (token === undefined) return { type: 'nats', url, subject };
  if (parseSinkAddress(url)!.hasSecrets) throw wrong('', 'either a token or credentials in the URL', 'both');
  return { type: 'nats', url, subject, token };
}

/** The redacted URL that responses show stands for the stored URL, so a client can send back what it has read. */
function urlOf(json: Json, before: { url: string } | null, kind: SinkAddress['kind'], expected: string): string {
  const url = requiredText(json, 'url');
  if (before !== null && url === shownAddress(before.url)) return before.url;
  if (url.includes(HIDDEN))
    throw wrong('.url', 'the whole URL, with its credentials, path and query', `"${HIDDEN}" in it`);
  if (parseSinkAddress(url)?.kind !== kind) throw wrong('.url', expected, quoted(url));
  return url;
}

function filesOf(json: Json, before: FilesSpec | null): FilesSpec {
  const address = requiredText(json, 'address');
  const kind = parseSinkAddress(address)?.kind;
  if (kind !== 's3' && kind !== 'folder')
    throw wrong('.address', 's3://bucket/prefix or the absolute path of a folder', quoted(address));
  const location = textsOf(json, S3_SHOWN);
  const keepsKeys =
    S3_KEYS.every((name) => json[name] === undefined) &&
    address === before?.address &&
    location.endpoint === before.endpoint;
  const settings = { ...location, ...textsOf(keepsKeys ? { ...before } : json, S3_KEYS) };
  const [unused] = Object.keys(settings);
  if (kind === 'folder' && unused !== undefined)
    throw invalidRequest(`sink.${unused}: applies only to s3://bucket/prefix, not to a folder`);
  checkStore(settings);
  return { type: 'files', address, ...settings };
}

function checkStore(settings: Omit<FilesSpec, 'type' | 'address'>): void {
  const { endpoint, region, addressing, accessKeyId, secretAccessKey, sessionToken } = settings;
  if (endpoint !== undefined && (parseSinkAddress(endpoint)?.kind !== 'http' || /[@?\\]/.test(endpoint)))
    throw wrong(
      '.endpoint',
      'a URL such as https://minio.example:9000, without credentials and query',
      quoted(endpoint),
    );
  if (region !== undefined && !REGION.test(region)) throw wrong('.region', 'a name such as eu-west-1', quoted(region));
  if (addressing !== undefined && addressing !== 'path' && addressing !== 'virtual')
    throw wrong('.addressing', '"path" or "virtual"', quoted(addressing));
  const wrongSse = sseProblem(settings);
  if (wrongSse !== null) throw invalidRequest(`sink.${wrongSse}`);
  if (accessKeyId === undefined ? (secretAccessKey ?? sessionToken) !== undefined : secretAccessKey === undefined)
    throw invalidRequest(
      "sink: give accessKeyId and secretAccessKey together, or omit all credentials to use the node's own",
    );
  // Credentials are sent in headers, and the error for an invalid header would reveal them.
  const odd = S3_KEYS.find((name) => /[^ -~]/.test(settings[name] ?? ''));
  if (odd !== undefined) throw wrong(`.${odd}`, 'ASCII', 'other characters');
}

/** Returns the sink without its secrets. */
export function showSink(spec: SinkSpec): ShownSink {
  if (spec.type === 'webhook') {
    const headers = spec.headers && Object.fromEntries(Object.keys(spec.headers).map((name) => [name, HIDDEN]));
    return { type: 'webhook', url: shownAddress(spec.url), ...(headers && { headers }) };
  }
  if (spec.type === 'nats') return { type: 'nats', url: shownAddress(spec.url), subject: spec.subject };
  return { type: 'files', address: spec.address, ...textsOf({ ...spec }, S3_SHOWN) };
}

/** Whether a stored value has the members that its type needs. */
export function isSinkSpec(value: unknown): value is SinkSpec {
  if (!isObject(value)) return false;
  const has = (...names: string[]): boolean => names.every((name) => typeof value[name] === 'string');
  if (value['type'] === 'webhook') return has('url', 'secret');
  return value['type'] === 'nats' ? has('url', 'subject') : value['type'] === 'files' && has('address');
}

/** Returns the named string members that are present. */
function textsOf<Name extends string>(json: Json, names: readonly Name[]): Partial<Record<Name, string>> {
  const texts: Partial<Record<Name, string>> = {};
  for (const name of names) {
    const text = optionalText(json, name);
    if (text !== undefined) texts[name] = text;
  }
  return texts;
}

function optionalText(json: Json, name: string): string | undefined {
  return json[name] === undefined || json[name] === null ? undefined : requiredText(json, name);
}

function requiredText(json: Json, name: string): string {
  const value = json[name];
  if (typeof value !== 'string') throw wrong(`.${name}`, 'a string', kindOf(value));
  if (value === '' || value.length > MAX_TEXT_LENGTH)
    throw wrong(`.${name}`, `1 to ${MAX_TEXT_LENGTH} characters`, String(value.length));
  if (/[\p{Cc}\p{Cs}]/u.test(value)) throw wrong(`.${name}`, 'one line of text', 'a line break or a control character');
  return value;
}

function isObject(value: unknown): value is Json {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

function kindOf(value: unknown): string {
  if (value === undefined || value === null) return 'none';
  if (typeof value === 'object') return Array.isArray(value) ? 'an array' : 'an object';
  return typeof value === 'string' ? 'other text' : `a ${typeof value}`;
}

function quoted(address: string): string {
  return JSON.stringify(shownAddress(address).slice(0, 200));
}

function wrong(member: string, expected: string, found: string): CairnError {
  return invalidRequest(`sink${member}: expected ${expected}, found ${found}`);
}
