// A member may have any name, so `total desc` or `status,total` would be taken as one name that no value has. Such a
// path is refused. A JSON pointer or a JSONPath can still name any member.

import { invalidQuery } from '../filter/refusal.js';
import { pointerTo, shortened } from '../pointer.js';

/** Matches an object or a list in the position of a path, such as `{total: -1}` or `["total"]`. */
const JSON_INSTEAD_OF_PATH = /^\s*(?:\{|\[\s*["'])/;

/** How other stores write lists and directions, and what to write in Cairn. Names such as `Address 1` do not match. */
const HABITS: readonly (readonly [RegExp, string])[] = [
  [JSON_INSTEAD_OF_PATH, 'Write a plain path such as total instead of JSON. -total sorts in descending order'],
  [/^[^\s,]+(?:, ?[^\s,]+)+$/, 'Pass each path separately instead of joining them with commas'],
  [
    /(?:: ?1|[: ](?:-1|asc|desc|ASC|DESC))$/,
    'Leave out the direction: -total sorts in descending order, and an index serves both',
  ],
];

/**
 * Splits `fields` of a URL or a command line, or throws `invalid_query`. A JSON pointer may have commas in its names, so
 * only a comma before another pointer ends it.
 */
export function splitFields(list: string): string[] {
  if (JSON_INSTEAD_OF_PATH.test(list)) throw invalidQuery('/fields', 'expected paths such as name,total, found JSON');
  const paths = list.split(list.startsWith('/') ? /,(?=\/)/ : /\s*,\s*/);
  // The empty path selects the whole value, which a stray comma must not do.
  if (paths.length > 1 && paths.includes('')) throw invalidQuery('/fields', 'expected a path on both sides of a comma');
  return paths;
}

/** Returns the problem and its remedy if the path is written as in another store. */
export function pathHabitOf(path: string): string | null {
  const remedy = HABITS.find(([pattern]) => pattern.test(path))?.[1];
  if (remedy === undefined || /^[/$]/.test(path)) return null;
  const [name, pointer] = [path, pointerTo(path.split('.'))].map((text) => JSON.stringify(shortened(text)));
  return `${name} would be taken as one name. ${remedy}. If a member has that name, write ${pointer}`;
}
