import { compareBytes } from '../base/bytes.js';
import { compareNumbers } from '../json/decimal.js';
import { TextValue } from '../json/draft.js';
import { equalValues } from '../json/equal.js';
import { findValue } from '../json/find.js';
import { JsonText } from '../json/json-text.js';
import { parsePointer } from '../json/pointer.js';
import type { Compare, CompareOperator } from './command.js';
import type { FoundContent } from './txn-view.js';

/** Whether a comparison holds for what was found under its key; null for an absent key. */
export function holds(compare: Compare, found: FoundContent | null): boolean {
  switch (compare.target) {
    case 'exists':
      return (found !== null) === compare.exists;
    case 'revision':
      return isOrdered((found?.revision ?? 0) - compare.revision, compare.operator);
    case 'value': {
      const isUnequal = compare.operator === '!=';
      if (found === null || found.contentType !== '') return isUnequal;
      const text = new JsonText(found.value);
      const place = findValue(text, parsePointer(compare.path));
      if (place === null) return isUnequal;
      return valueHolds(new TextValue(text, place), compare.operator, new TextValue(new JsonText(compare.value), 0));
    }
  }
}

function valueHolds(found: TextValue, operator: CompareOperator, wanted: TextValue): boolean {
  if (operator === '=' || operator === '!=') return equalValues(found, wanted) === (operator === '=');
  const [a, i, b, j] = [found.text, found.value, wanted.text, wanted.value];
  if (a.isNumber(i) && b.isNumber(j)) return isOrdered(compareNumbers(a.source(i), b.source(j)), operator);
  if (!a.isString(i) || !b.isString(j)) return false;
  return isOrdered(compareBytes(Buffer.from(a.string(i)), Buffer.from(b.string(j))), operator);
}

/** `difference`: negative, 0 or positive, as for `sort`. */
function isOrdered(difference: number, operator: CompareOperator): boolean {
  switch (operator) {
    case '=':
      return difference === 0;
    case '!=':
      return difference !== 0;
    case '<':
      return difference < 0;
    case '<=':
      return difference <= 0;
    case '>':
      return difference > 0;
    case '>=':
      return difference >= 0;
  }
}
