import { invalidQuery } from '../filter/refusal.ts';

/** Matches an object or a list, such as `{total: 1}` or `["total"]`. */
const JSON_INSTEAD_OF_PATHS = /^\s*(?:\{|\[\s*["'])/;

/**
 * Splits `fields` of a URL or a command line, or throws `invalid_query`. A JSON pointer may have commas in its names, so
 * only a comma before another pointer ends it.
 */
export function splitFields(list: string): string[] {
  if (JSON_INSTEAD_OF_PATHS.test(list)) throw invalidQuery('/fields', 'expected paths such as name,total, found JSON');
  const paths = list.split(list.startsWith('/') ? /,(?=\/)/ : /\s*,\s*/);
  // The empty path selects the whole value, which a stray comma must not do.
  if (paths.length > 1 && paths.includes('')) throw invalidQuery('/fields', 'expected a path on both sides of a comma');
  return paths;
}
