import { errorOrThrow } from '../../base/errors.js';
import { parseJsonText } from '../../base/parse-json.js';
import { parsePath, type Path } from '../../encoding/json/filter/path.js';
import {
  hasBracketedSelector,
  positionWarning,
  wildcardWarning,
} from '../../encoding/json/filter/position-warnings.js';
import { pathHabitOf } from '../../encoding/json/query/path-habits.js';
import { UsageError } from '../exit-code.js';
import { printable, warn, type Terminal } from '../terminal/output.js';

/** An index on `loc[0]` would have no row for an array, so a query that uses the index would never meet the array. */
export function refuseOddFields(fields: readonly string[]): void {
  const names = fields.map((field) => field.replace(/\[\]$/, ''));
  const habit = fields.map(pathHabitOf).find((problem) => problem !== null);
  const mistake = habit ?? warningOf(names.filter((name) => !name.startsWith('$') && hasBracketedSelector(name)));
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
