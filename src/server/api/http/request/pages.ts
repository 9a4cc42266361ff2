import { readUint32, readUint53, writeUint32, writeUint53 } from '../../../../base/bytes.js';
import { invalidRequest, CairnError } from '../../../../base/errors.js';
import { xxHash32 } from '../../../../base/hash.js';
import type { Revision } from '../../../../base/times.js';
import { MAX_USER_KEY_BYTES } from '../../../../storage/lsm/row-key.js';
import type { Query } from './query.js';

// What all lists that come in pages have in common.

/** A cursor is base64url of: version u8, checksum u32, revision u64, last key. */
const VERSION = 1;
const HEADER_BYTES = 1 + 4 + 8;

/** A page ends here even when its limit is not reached. */
export const MAX_PAGE_BYTES: number = 4 << 20;
const DEFAULT_LIMIT = 100;
const MAX_LIMIT = 10_000;

/** Reads `?limit=`, the maximum number of items in a page. */
export function limitParameter(query: Query): number {
  const text = query.get('limit');
  if (text === undefined) return DEFAULT_LIMIT;
  const limit = /^\d{1,9}$/.test(text) ? Number(text) : 0;
  if (limit < 1 || limit > MAX_LIMIT) {
    throw invalidRequest(`limit: expected an integer from 1 to ${MAX_LIMIT}, found "${text}"`);
  }
  return limit;
}

/** Text that needs no escapes. Testing for it costs less than a call of the encoder. */
const PLAIN_IN_JSON = /^[\w.:/-]*$/;
const PLAIN_IN_URL = /^[\w.-]*$/;

/** All parameters but the cursor. A cursor is valid only with the same ones. A list with one page encodes nothing. */
export class PageParameters {
  readonly #query: Query;
  #sortedNames: string[] | null = null;

  /** The names in `query` must be those of a route, which need no escapes. */
  constructor(query: Query) {
    this.#query = query;
  }

  /** The pairs of name and value as JSON arrays. Cursors contain a checksum of this text, so it must never change. */
  get text(): string {
    let text = '';
    for (const name of this.#names) {
      const value = this.#query.get(name)!;
      text += `${text === '' ? '' : ','}["${name}",${PLAIN_IN_JSON.test(value) ? `"${value}"` : JSON.stringify(value)}]`;
    }
    return text;
  }

  /** The start of a URL's query: each pair ends with `&`. */
  get queryText(): string {
    let text = '';
    for (const name of this.#names) {
      const value = this.#query.get(name)!;
      text += `${name}=${PLAIN_IN_URL.test(value) ? value : encodeURIComponent(value)}&`;
    }
    return text;
  }

  get #names(): readonly string[] {
    this.#sortedNames ??= [...this.#query.keys()].filter((name) => name !== 'cursor').sort((a, b) => (a < b ? -1 : 1));
    return this.#sortedNames;
  }
}

/** The header `Link` of a page that is not the last, with its line break. */
export function nextPageHeader(path: string, parameters: PageParameters, cursor: string): string {
  // A cursor is base64url, which needs no escapes.
  return `\r\nLink: <${path}?${parameters.queryText}cursor=${cursor}>; rel="next"`;
}

/** Where the next page of a range begins. */
interface CursorPosition {
  /** The read timestamp of all pages. */
  readonly revision: Revision;
  /** The last key of the page before. */
  readonly lastKey: Uint8Array;
}

/** `parameters` is a text that is equal exactly when the parameters of two requests are. */
export function encodeCursor(position: CursorPosition, parameters: string): string {
  const token = Buffer.allocUnsafe(HEADER_BYTES + position.lastKey.length);
  token[0] = VERSION;
  writeUint53(token, 5, position.revision);
  token.set(position.lastKey, HEADER_BYTES);
  writeUint32(token, 1, check(token, parameters));
  return token.toString('base64url');
}

/** Throws `invalid_cursor` for a token that was altered or made for other parameters. */
export function decodeCursor(text: string, parameters: string): CursorPosition {
  const token = Buffer.from(text, 'base64url');
  const isWhole =
    token.length > HEADER_BYTES &&
    token.length <= HEADER_BYTES + MAX_USER_KEY_BYTES &&
    token[0] === VERSION &&
    token.toString('base64url') === text;
  if (!isWhole)
    throw new CairnError(
      'invalid_cursor',
      'cursor: not a valid cursor; pass the cursor of the previous page unchanged',
    );
  if (readUint32(token, 1) !== check(token, parameters)) {
    throw new CairnError('invalid_cursor', 'cursor: the other parameters must be the same as for the previous page');
  }
  const revision = readUint53(token, 5);
  return { revision, lastKey: new Uint8Array(token.subarray(HEADER_BYTES)) };
}

function check(token: Buffer, parameters: string): number {
  const bytes = Buffer.allocUnsafe(token.length + Buffer.byteLength(parameters));
  bytes.set(token);
  bytes.write(parameters, token.length);
  return xxHash32(bytes, 5, bytes.length - 5);
}
