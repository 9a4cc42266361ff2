// The addresses of sinks, and the entries of `--feed-allow`. Many texts name the same location: they differ in case,
// default ports, escapes and dot segments. So addresses are compared only in parsed form, and a node connects to what
// was parsed, never to the text.
import path from 'node:path';
import { fileURLToPath } from 'node:url';

export interface SinkAddress {
  readonly kind: 'http' | 'nats' | 's3' | 'folder';
  /** `https://hooks.example`, `nats://bus:4222` or `s3://lake`. It is empty for a folder. */
  readonly origin: string;
  /** The segments of the path. Those of a URL are decoded. */
  readonly segments: readonly string[];
  /** The URL has credentials or a query. */
  readonly hasSecrets: boolean;
}

/** Stands for the credentials, the path or the query of a URL. */
export const HIDDEN = '(hidden)';
const NATS_PORT = '4222';
/** A space or a semicolon before what begins another address. */
const SECOND_ADDRESS = /[\s;](?:[a-z0-9]+:\/)?\//i;
const BUCKET = /^s3:\/\/([a-z0-9][a-z0-9._-]{1,61}[a-z0-9])(?:\/([^?#]*))?$/i;

/** Returns null if the text is no address of any kind. */
export function parseSinkAddress(text: string): SinkAddress | null {
  if (/\p{Cc}/u.test(text)) return null;
  try {
    if (/^https?:\/\/[^\s#]+$/i.test(text)) return httpAddress(new URL(text));
    if (/^(?:nats|tls):\/\/[^\s#/?]+\/?$/i.test(text)) return natsAddress(new URL(text));
    if (/^file:\/\/[^?#]*$/i.test(text)) return folderAddress(fileURLToPath(text));
  } catch {
    // The URL, or an escape in it, is malformed.
    return null;
  }
  if (path.isAbsolute(text)) return folderAddress(text);
  const [, bucket, prefix = ''] = BUCKET.exec(text) ?? [];
  if (bucket === undefined) return null;
  return { kind: 's3', origin: `s3://${bucket}`, segments: segmentsOf(`/${prefix}`), hasSecrets: false };
}

function httpAddress(url: URL): SinkAddress {
  const segments = segmentsOf(url.pathname).map((segment) => decodeURIComponent(segment));
  return { kind: 'http', origin: url.origin, segments, hasSecrets: credentialsOf(url) !== null || url.search !== '' };
}

function natsAddress(url: URL): SinkAddress {
  // A URL normalizes its host only with the schemes of the web.
  const { hostname } = new URL(`http://${url.hostname}`);
  const origin = `${url.protocol}//${hostname}:${url.port || NATS_PORT}`;
  return { kind: 'nats', origin, segments: [], hasSecrets: credentialsOf(url) !== null };
}

function folderAddress(folder: string): SinkAddress | null {
  if (folder.includes('\0')) return null;
  return { kind: 'folder', origin: '', segments: segmentsOf(path.resolve(folder)), hasSecrets: false };
}

/** A slash at the end makes no segment. */
function segmentsOf(absolutePath: string): string[] {
  return absolutePath.replace(/\/$/, '').split('/').slice(1);
}

/** The address of a folder or of a prefix in a bucket, in its shortest form. */
export function folderText({ origin, segments }: SinkAddress): string {
  return [origin, ...segments].join('/') || '/';
}

/** Returns null if the URL has none. It does not throw for a URL that `parseSinkAddress` takes. */
export function credentialsOf({
  username,
  password,
}: URL): { readonly user: string; readonly password: string } | null {
  if (username === '' && password === '') return null;
  return { user: decodeURIComponent(username), password: decodeURIComponent(password) };
}

/** The host of a URL as a socket takes it: an IPv6 address has no brackets. */
export function hostOf({ hostname }: URL): string {
  return hostname.replace(/^\[(.*)\]$/, '$1');
}

/** Returns an address without the credentials, the path and the query of a URL. Many webhooks have a secret path. */
export function shownAddress(text: string): string {
  const address = parseSinkAddress(text);
  // Nobody knows which part of a malformed URL is the secret.
  if (address === null) return /[@?#]|\/\/.*:/s.test(text) ? HIDDEN : text;
  const hasPath = address.kind === 'http' && address.segments.length > 0;
  if (!address.hasSecrets && !hasPath) return text;
  const url = new URL(text);
  const [before, after] = [credentialsOf(url) === null ? '' : `${HIDDEN}@`, url.search === '' ? '' : `?${HIDDEN}`];
  return `${url.protocol}//${before}${url.host}${hasPath ? `/${HIDDEN}` : url.pathname}${after}`;
}

/** Parses an entry of `--feed-allow`. Throws an Error that names what was expected and what was found. */
export function parseAllowed(entry: string): SinkAddress {
  const address = parseSinkAddress(entry);
  const wrong = (expected: string): Error =>
    new Error(`expected ${expected}, found ${JSON.stringify(shownAddress(entry))}`);
  if (entry.includes('*')) throw wrong('addresses without wildcards (an address allows all paths below it)');
  // Several addresses would otherwise pass as one long path, and allow none of them.
  if (SECOND_ADDRESS.test(entry))
    throw new Error('expected commas between the addresses, found a space or a semicolon');
  if (address === null)
    throw wrong('addresses such as https://hooks.example/cairn, nats://bus:4222, s3://lake/cairn or /mnt/feeds');
  if (address.hasSecrets) throw wrong('addresses without credentials and without a query (set those on the feed)');
  if (address.kind === 's3' && address.segments.some((segment) => /^\.{0,2}$/.test(segment)))
    throw wrong('a prefix without empty parts, "." and ".."');
  return address;
}
