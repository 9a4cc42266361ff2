import { errorOrThrow } from '../../base/errors.js';
import { parseJsonText } from '../../base/parse-json.js';
import { parsePath, type Path } from '../../encoding/json/filter/path.js';
import {
  hasBracketedSelector,
  positionWarning,
  wildcardWarning,
} from '../../encoding/json/filter/position-warnings.js';
import { UsageError } from '../exit-code.js';
import { printable, warn, type Terminal } from '../terminal/output.js';

/** Matches an object or a list in the position of a path, such as `{total: -1}` or `["total"]`. */
export const JSON_INSTEAD_OF_PATH = /^\s*(?:\{|\[\s*["'])/;

/** How other stores write lists and directions, and what to write in Cairn. Names such as `Address 1` do not match. */
const HABITS: readonly (readonly [RegExp, string])[] = [
  [JSON_INSTEAD_OF_PATH, 'Write a plain path such as total instead of JSON. --sort=-total is descending'],
  [/^[^\s,]+(?:, ?[^\s,]+)+$/, 'Pass each path separately instead of joining them with commas'],
  [
    /(?:: ?1|[: ](?:-1|asc|desc|ASC|DESC))$/,
    'Leave out the direction: --sort=-path is descending, and an index serves both',
  ],
];

/** A member may have any name, so a node would take `status,total` as one name and find nothing there. */
export function refuseOddPaths(paths: readonly string[]): void {
  for (const path of paths) {
    const remedy = HABITS.find(([pattern]) => pattern.test(path))?.[1];
    if (remedy === undefined || /^-?[/$]/.test(path)) continue;
    const asName = 'If a member has that name, write a JSON pointer, which begins with "/"';
    throw new UsageError(`${JSON.stringify(path)} would be taken as one name. ${remedy}. ${asName}`);
  }
}

/** An index on `loc[0]` would have no row for an array, so a query that uses the index would never meet the array. */
export function refuseOddFields(fields: readonly string[]): void {
  refuseOddPaths(fields);
  const names = fields.map((field) => field.replace(/\[\]$/, ''));
  const mistake = warningOf(names.filter((name) => !name.startsWith('$') && hasBracketedSelector(name)));
  if (mistake !== null) throw new UsageError(mistake);
}

/**
 * A query fails if a name such as `loc.0` meets an array. A watch or a feed would fail only long after its start, and
 * the name alone proves no mistake. `filter` must be valid JSON.
 */
export function warnOfFilter(terminal: Terminal, filter: string): void {
  const warning = warningOf(memberNames(parseJsonText(filter)));
  if (warning !== null) warn(terminal, printable(warning));
}

function warningOf(texts: readonly string[]): string | null {
  const paths: Path[] = [];
  for (const text of texts) {
    try {
      paths.push(parsePath(text, ''));
    } catch (error) {
      // The text is an operator, or an invalid path that the node will reject.
      errorOrThrow(error);
    }
  }
  return positionWarning(paths) ?? wildcardWarning(paths);
}

function memberNames(json: unknown): string[] {
  if (typeof json !== 'object' || json === null) return [];
  return [...(Array.isArray(json) ? [] : Object.keys(json)), ...Object.values(json).flatMap(memberNames)];
}
