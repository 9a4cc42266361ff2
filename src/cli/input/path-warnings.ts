import { errorOrThrow } from '../../base/errors.js';
import { parsePath, type Path } from '../../encoding/json/filter/path.js';
import { positionWarnings } from '../../encoding/json/filter/position-warnings.js';
import { printable, warn, type Terminal } from '../terminal/output.js';

/** How other stores write lists, directions and wildcards, and what to write in Cairn. */
const HABITS: readonly (readonly [RegExp, string])[] = [
  [/,/, 'Give several paths one by one, without commas'],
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
      warn(terminal, `${JSON.stringify(path)} is read as one path with exactly these names. ${remedy}`);
  }
}

/** A node sends these warnings with the answer to a query, but not for an index, a watch or a feed. */
export function warnOfPositions(terminal: Terminal, texts: readonly string[]): void {
  const paths: Path[] = [];
  for (const text of texts) {
    try {
      paths.push(parsePath(text, ''));
    } catch (error) {
      // The text is an operator, or an invalid path that the node will reject.
      errorOrThrow(error);
    }
  }
  for (const warning of positionWarnings(paths)) warn(terminal, printable(warning));
}

/** `filter` must be valid JSON. */
export function warnOfFilterPositions(terminal: Terminal, filter: string): void {
  warnOfPositions(terminal, memberNames(JSON.parse(filter)));
}

function memberNames(json: unknown): string[] {
  if (typeof json !== 'object' || json === null) return [];
  return [...(Array.isArray(json) ? [] : Object.keys(json)), ...Object.values(json).flatMap(memberNames)];
}
