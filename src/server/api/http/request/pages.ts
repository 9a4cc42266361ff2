import { invalidRequest } from '../../problem.js';
import type { Query } from './query.js';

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

/** All parameters but the cursor, as text. A cursor is valid only with the same ones. */
export function cursorParameters(query: Query): string {
  return [...query]
    .filter(([name]) => name !== 'cursor')
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map((pair) => JSON.stringify(pair))
    .join();
}

/** The header `Link` of a page that is not the last, with its line break. */
export function nextPageHeader(path: string, parameters: string, cursor: string): string {
  let query = '';
  for (const [name, value] of JSON.parse(`[${parameters}]`) as [string, string][]) {
    query += `${encodeURIComponent(name)}=${encodeURIComponent(value)}&`;
  }
  // A cursor is base64url, which needs no escapes.
  return `\r\nLink: <${path}?${query}cursor=${cursor}>; rel="next"`;
}
