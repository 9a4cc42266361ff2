// Other stores read `loc.0` or `loc[0]` as an array position. Here both are member names, so such a path silently finds
// nothing in an array. The path cannot be rejected, because a member may have any name. It gets a warning instead.

import { shortened } from '../pointer.js';
import { isJsonPath, jsonPathTo, type Path, type PathStep } from './path.js';

export const MAX_WARNINGS = 8;

/** Larger numbers are usually names, such as years and status codes. */
const SMALL_NUMBER = /^[1-9]?\d$/;
const BRACKETED_NUMBERS = /^([^[]*)((?:\[\d{1,9}\])+)$/;

/**
 * Returns a warning for each distinct path in which a name was probably meant as an array position. `fields` are those
 * of the paths that belong to a projection, which cannot select a position.
 */
export function positionWarnings(paths: readonly Path[], fields: readonly Path[] = []): string[] {
  const warnings: string[] = [];
  for (const path of paths) {
    const warning = warningOf(path, fields.includes(path));
    if (warning !== null && !warnings.includes(warning)) warnings.push(warning);
    if (warnings.length === MAX_WARNINGS) break;
  }
  return warnings;
}

function warningOf({ text, steps }: Path, isField: boolean): string | null {
  const hasQuotedName = isJsonPath(text) && text.includes('["');
  if (hasQuotedName || !/\d/.test(text)) return null;
  const [asWritten, asMeant] = [jsonPathTo(steps), jsonPathTo(steps.flatMap(withPositions))];
  if (asWritten === asMeant) return null;
  const remedy = isField
    ? `"fields" has no positions: select the whole array, or write ${shortened(asWritten)} for the name`
    : `Write ${shortened(asMeant)} for the position, or ${shortened(asWritten)} for the name`;
  return `the path ${JSON.stringify(shortened(text))} selects a member by name, not an array position. ${remedy}`;
}

function withPositions(step: PathStep): PathStep[] {
  if (typeof step === 'number' || SMALL_NUMBER.test(step)) return [Number(step)];
  const [, name, brackets] = BRACKETED_NUMBERS.exec(step) ?? [];
  if (brackets === undefined) return [step];
  const positions = brackets.slice(1, -1).split('][').map(Number);
  return name ? [name, ...positions] : positions;
}
