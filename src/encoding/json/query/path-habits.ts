// A member may have any name, so `total desc` or `status,total` would be taken as one name that no value has. Such a
// path is refused. A JSON pointer or a JSONPath can still name any member.

import { pointerTo, shortened } from '../pointer.js';

/** Matches an object or a list in the position of a path, such as `{total: -1}` or `["total"]`. */
export const JSON_INSTEAD_OF_PATH = /^\s*(?:\{|\[\s*["'])/;

/** How other stores write lists and directions, and what to write in Cairn. Names such as `Address 1` do not match. */
const HABITS: readonly (readonly [RegExp, string])[] = [
  [JSON_INSTEAD_OF_PATH, 'Write a plain path such as total instead of JSON. -total sorts in descending order'],
  [/^[^\s,]+(?:, ?[^\s,]+)+$/, 'Pass each path separately instead of joining them with commas'],
  [
    /(?:: ?1|[: ](?:-1|asc|desc|ASC|DESC))$/,
    'Leave out the direction: -total sorts in descending order, and an index serves both',
  ],
];

/** Returns the problem and its remedy if the path is written as in another store. */
export function pathHabitOf(path: string): string | null {
  const remedy = HABITS.find(([pattern]) => pattern.test(path))?.[1];
  if (remedy === undefined || /^[/$]/.test(path)) return null;
  const [name, pointer] = [path, pointerTo(path.split('.'))].map((text) => JSON.stringify(shortened(text)));
  return `${name} would be taken as one name. ${remedy}. If a member has that name, write ${pointer}`;
}
