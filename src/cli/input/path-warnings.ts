import { errorOrThrow } from '../../base/errors.js';
import { parseJsonText } from '../../base/parse-json.js';
import { parsePath, type Path } from '../../encoding/json/filter/path.js';
import { positionWarnings, wildcardWarning } from '../../encoding/json/filter/position-warnings.js';
import { timeWarningOfText } from '../../encoding/json/filter/time-warnings.js';
import { printable, warn, type Terminal } from '../terminal/output.js';

/** Matches an object or a list in the position of a path, such as `{total: -1}` or `["total"]`. */
export const JSON_INSTEAD_OF_PATH = /^\s*(?:\{|\[\s*["'])/;

/** How other stores write lists, directions and wildcards, and what to write in Cairn. */
const HABITS: readonly (readonly [RegExp, string])[] = [
  [JSON_INSTEAD_OF_PATH, 'Write a plain path such as total instead of JSON. --sort=-total is descending'],
  [/,/, 'Pass each path separately instead of joining them with commas'],
  [/[: ](?:-?1|asc|desc)$/i, 'Leave out the direction: --sort=-path is descending, and an index serves both'],
  [/\[\*\]/, 'A path needs no wildcard: items.sku goes into each element of items'],
];

/**
 * A member may have any name, so a node takes `status,total` as one name and finds nothing there.
 * A JSON pointer says that such a name is meant.
 */
export function warnOfOddPaths(terminal: Terminal, paths: readonly string[]): void {
  for (const path of paths) {
    const remedy = HABITS.find(([pattern]) => pattern.test(path))?.[1];
    if (remedy !== undefined && !/^-?[/$]/.test(path))
      warn(
        terminal,
        `${JSON.stringify(path)} is taken literally as one JSON path, which is probably not what you meant. ${remedy}`,
      );
  }
}

/** A node sends these warnings with the answer to a query, but not for an index, a watch or a feed. */
export function warnOfPositions(terminal: Terminal, texts: readonly string[]): void {
  for (const warning of positionWarnings(validPaths(texts))) warn(terminal, printable(warning));
}

function validPaths(texts: readonly string[]): Path[] {
  const paths: Path[] = [];
  for (const text of texts) {
    try {
      paths.push(parsePath(text, ''));
    } catch (error) {
      // The text is an operator, or an invalid path that the node will reject.
      errorOrThrow(error);
    }
  }
  return paths;
}

/** `filter` must be valid JSON. */
export function warnOfFilter(terminal: Terminal, filter: string): void {
  const names = memberNames(parseJsonText(filter));
  warnOfPositions(terminal, names);
  for (const warning of [wildcardWarning(validPaths(names)), timeWarningOfText(filter)]) {
    if (warning !== null) warn(terminal, printable(warning));
  }
}

function memberNames(json: unknown): string[] {
  if (typeof json !== 'object' || json === null) return [];
  return [...(Array.isArray(json) ? [] : Object.keys(json)), ...Object.values(json).flatMap(memberNames)];
}
