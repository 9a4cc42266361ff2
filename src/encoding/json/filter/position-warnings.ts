// Other stores read `loc.0` or `loc[0]` as an array position, and `tags[]` as all elements. Here these are member names,
// so such a path finds nothing in an array. A member may have any name, so the path alone proves no mistake. A query
// fails when it meets such an array (query/array-guard.ts).

import { shortened } from '../pointer.js';
import { isJsonPath, jsonPathTo, type Path, type PathStep } from './path.js';

/** Larger numbers are usually names, such as years and status codes. */
const SMALL_NUMBER = /^[1-9]?\d$/;
const BRACKETED_NUMBERS = /^([^[]*)((?:\[\d{1,9}\])+)$/;
/** Matches `a[]`, `a[*]`, `a[-1]`, `a[0:2]`, `a[last]`, `a[?(...)]` and `a['b']`, but not `weight [kg]`. */
const BRACKETED_SELECTOR = /\[(?:(?:[-\d\s:,*#]*|last)\]|[?'"])/;
/** Other stores use these steps for any element, or count from the end of an array. */
const SELECTOR_STEP = /^(?:\*\*?|\$(?:\[\w*\])?|-\d{0,2})$/;

/** Returns a warning for the first path in which a name was probably meant as an array position. */
export function positionWarning(paths: readonly Path[]): string | null {
  return paths.map((path) => warningOf(path, false)).find((warning) => warning !== null) ?? null;
}

/** A name that was meant to select array elements, if the steps `array` lead to an array and `member` to nothing. */
export interface Ambiguity {
  readonly array: readonly PathStep[];
  readonly member: readonly PathStep[];
  readonly warning: string;
}

/** `outer` leads to the value at which the path begins. The path of a projection `isField`, and cannot have positions. */
export function ambiguitiesOf(path: Path, outer: readonly PathStep[], isField: boolean): Ambiguity[] {
  const warning = warningOf(path, isField) ?? wildcardWarning([path]);
  if (warning === null) return [];
  return path.steps.flatMap((step, i) => {
    if (typeof step === 'number' || !(SMALL_NUMBER.test(step) || isSelector(step))) return [];
    const before = [...outer, ...path.steps.slice(0, i)];
    const name = SELECTOR_STEP.test(step) ? '' : step.slice(0, Math.max(0, step.indexOf('[')));
    return { array: name === '' ? before : [...before, name], member: [...before, step], warning };
  });
}

/** Returns a warning for the first path in which a name was probably meant to select array elements. */
export function wildcardWarning(paths: readonly Path[]): string | null {
  const path = paths.find(hasWildcard);
  if (path === undefined) return null;
  return (
    `the path ${JSON.stringify(shortened(path.text))} selects a member by name, not the elements of an array. ` +
    'A plain path such as "tags" or "items.sku" tests all elements. ' +
    `Write ${shortened(jsonPathTo(path.steps))} if you do mean the member name`
  );
}

/** Every query passes here, so the cheapest test comes first. */
function hasWildcard({ text, steps }: Path): boolean {
  return /[-[*$]/.test(text) && !hasQuotedName(text) && steps.flatMap(withPositions).some(isSelector);
}

/** True for a name such as `items[0]` or `tags[]`. */
export function hasBracketedSelector(name: string): boolean {
  return BRACKETED_SELECTOR.test(name);
}

function isSelector(step: PathStep): boolean {
  return typeof step === 'string' && (BRACKETED_SELECTOR.test(step) || SELECTOR_STEP.test(step));
}

function hasQuotedName(text: string): boolean {
  return isJsonPath(text) && text.includes('["');
}

function warningOf({ text, steps }: Path, isField: boolean): string | null {
  if (hasQuotedName(text) || !/\d/.test(text)) return null;
  const [asWritten, asMeant] = [jsonPathTo(steps), jsonPathTo(steps.flatMap(withPositions))];
  if (asWritten === asMeant) return null;
  const remedy = isField
    ? '"fields" cannot select array positions: select the whole array, ' +
      `or write ${shortened(asWritten)} if you do mean the member name`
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
