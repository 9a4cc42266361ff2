// A merge patch takes names literally. MongoDB's {"$set":{...}} and {"a.b":1} add a member with that name, and
// {"n":{"$inc":1}} overwrites `n` with an object. This file finds such mistakes.

import { jsonProblem } from '../codec/json-scan.js';
import { hasBracketedSelector } from './filter/position-warnings.js';
import { JsonText } from './json-text.js';
import { pointerTo, shortened } from './pointer.js';

export interface UpdateSyntax {
  /** A JSON pointer into the patch. */
  readonly where: string;
  readonly found: string;
  readonly remedy: string;
}

/** MongoDB's update operators. Other nested names with a `$`, such as `$date` and `$ref`, occur in ordinary data. */
const UPDATE_OPERATOR = /^\$(?:set|unset|inc|mul|min|max|rename|currentDate|push|pop|pull|pullAll|addToSet)$/;
const OPERATOR = {
  found: 'an update operator',
  remedy: 'Write {"status":"late"} to set a member. To write a name that begins with "$", use a JSON patch',
};
const DOTTED_PATH = {
  found: 'a dotted path',
  remedy:
    'Write {"address":{"city":"Rome"}} for a member of an object. For an element of an array or a name with a dot, use a JSON patch',
};

/** Mistakes are typed by hand. A larger patch gets no hint, because the check would parse it a second time. */
const MAX_HINTED_BYTES = 64 << 10;
const QUOTE = 0x22;
const DOLLAR = 0x24;
const DOT = 0x2e;
const COLON = 0x3a;
const OPEN_BRACKET = 0x5b;
const BACKSLASH = 0x5c;

/** Returns a hint if a merge patch probably does not do what its author meant, or null. `patch` may be any bytes. */
export function mergePatchHint(patch: Uint8Array): string | null {
  if (patch.length > MAX_HINTED_BYTES || !hasSuspectName(patch)) return null;
  if (jsonProblem(patch, 0, patch.length) !== null) return null;
  const text = new JsonText(patch);
  const mistake = findUpdateSyntax(text);
  if (mistake === null) return elementNameWarning(text);
  const { where, found, remedy } = mistake;
  return `${shortened(where)} looks like ${found}, but a merge patch takes it as a literal member name. ${remedy}`;
}

/** Every mistake has `$`, `.` or `[` in a name. Values often have these bytes too, and must not cause a parse. */
function hasSuspectName(patch: Uint8Array): boolean {
  let isInString = false;
  let isSuspect = false;
  for (let i = 0; i < patch.length; i++) {
    const byte = patch[i];
    if (byte === QUOTE) {
      isInString = !isInString;
      if (isInString) isSuspect = false;
    } else if (!isInString) {
      if (byte === COLON && isSuspect) return true;
    } else if (byte === BACKSLASH) i++;
    else if (byte === DOLLAR || byte === DOT || byte === OPEN_BRACKET) isSuspect = true;
  }
  return false;
}

/** Returns the first member of a merge patch that looks like a MongoDB update, or null. */
export function findUpdateSyntax(text: JsonText, patch = 0, isTopLevel = true): UpdateSyntax | null {
  if (!text.isObject(patch)) return null;
  for (const child of text.children(patch)) {
    const name = text.string(child);
    const where = pointerTo([name]);
    if (isTopLevel ? name.startsWith('$') : UPDATE_OPERATOR.test(name)) return { ...OPERATOR, where };
    if (isTopLevel && name.includes('.')) return { ...DOTTED_PATH, where };
    const nested = findUpdateSyntax(text, child + 1, false);
    if (nested !== null) return { ...nested, where: where + nested.where };
  }
  return null;
}

/** Returns a warning for the first name in a merge patch that was probably meant to select array elements. */
export function elementNameWarning(text: JsonText, patch = 0): string | null {
  if (!text.isObject(patch)) return null;
  for (const child of text.children(patch)) {
    const name = text.string(child);
    if (hasBracketedSelector(name)) {
      return (
        `a merge patch takes ${JSON.stringify(shortened(name))} as a member name, not as elements of an array. ` +
        'To change an array, use a JSON patch with a path such as "/tags/0", or "/tags/-" to append'
      );
    }
    const nested = elementNameWarning(text, child + 1);
    if (nested !== null) return nested;
  }
  return null;
}
