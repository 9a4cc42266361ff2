// A member may have any name, so `tags[]` or `total desc` would be taken as one name that no value has, and would silently
// select nothing. The rule: outside a JSON pointer or quotes, a path may not be written as another store writes an array
// selector, a list of paths or a sort direction. The rule depends only on the text, so every call gives the same answer.

/** A path may have a megabyte. */
const MAX_SHOWN_CHARACTERS = 200;
/** Most paths match this, and need no other test. */
const ORDINARY = /^[\w.]*$/;
/** A comma between parentheses is part of a name, as in `Weight (kg, net)`. */
const PARENTHESES = /\([^()]*\)/g;
const QUOTED_STEP = /\["(?:[^"\\]|\\.)*"\]/g;
/** A bracket after a space is part of a name, as in `ratio [-]`. */
const POSITION = /(?<! )\[(\d+)\]/g;
const WILDCARD = /(?:^|\.)(?:\*\*?|\$(?:\[[^.]*\])?)(?=\.|$)|\$?(?<! )\[[*#]?\]/g;
/** Matches `a.-`, `a.-1`, `a[-1]`, `a[0:2]`, `a[last]`, `a[?(...)]` and `a['b']`. Longer negative numbers are usually ids. */
const OTHER_SELECTOR = /\.-\d{0,2}(?:\.|$)|(?<! )\[(?:(?:[-\d :*#]+|last)\]|[?'"])/;
/** Matches `-a`, `a desc`, `a:-1` and `{a:1}`, but neither `user:1` nor `-5`. */
const DIRECTION = /^-(?!\d+(?:\.|$))|[: ](?:-1|asc|desc|ASC|DESC)$|^\{[^:]*:.*\}$/;

/** Returns the remedy if a dotted path or a JSONPath breaks the rule. A JSON pointer is not checked. */
export function spellingRemedyOf(text: string): string | null {
  if (ORDINARY.test(text) || text.startsWith('/')) return null;
  // The brackets of a JSONPath have been parsed, so only its bare names remain to be checked.
  const names = text.startsWith('$') ? text.slice(1).replaceAll(QUOTED_STEP, '').replaceAll(POSITION, '') : text;
  if (DIRECTION.test(names)) {
    return 'A sort descends with a leading "-", as in "-total". An index needs no direction, and "fields" cannot exclude a member';
  }
  if (names.replaceAll(PARENTHESES, '').includes(','))
    return 'Pass each path separately instead of joining them with commas';
  const plain = names.replaceAll(WILDCARD, '').replaceAll(POSITION, '.$1').replaceAll('..', '.');
  if (OTHER_SELECTOR.test(plain)) return 'Select an element by its position from 0, as in "items.0.sku"';
  if (plain === names) return null;
  const right = JSON.stringify(plain.replace(/^\./, '').slice(0, MAX_SHOWN_CHARACTERS));
  if (names.search(WILDCARD) === -1) return `Write ${right}`;
  const exceptions =
    'For an index of the elements, add "[]" at the end. An update needs a position or a selector, as in "items.0.sku" or "items.$[].sku"';
  return `Write ${right}, which selects all elements. ${exceptions}`;
}
