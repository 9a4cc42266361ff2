import { invalidRequest } from '../../../../base/errors.ts';
import type { Query } from './query.ts';

// What all lists that come in pages have in common.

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

/** All parameters but the position. A `cursor` is valid only with the same ones. A list with one page encodes nothing. */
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

  /** The parameter in which the next request carries the cursor. A client that has used `after` continues with it. */
  get positionName(): 'after' | 'cursor' {
    return this.#query.has('after') ? 'after' : 'cursor';
  }

  get #names(): readonly string[] {
    this.#sortedNames ??= [...this.#query.keys()]
      .filter((name) => name !== 'cursor' && name !== 'after')
      .sort((a, b) => (a < b ? -1 : 1));
    return this.#sortedNames;
  }
}

/** The header `Link` of a page that is not the last, with its line break. */
export function nextPageHeader(path: string, parameters: PageParameters, cursor: string): string {
  // A cursor is base64url, which needs no escapes.
  return `\r\nLink: <${path}?${parameters.queryText}${parameters.positionName}=${cursor}>; rel="next"`;
}
