import { compareBytes } from '../../base/bytes.js';
import { invalidRequest } from '../../base/errors.js';
import { compareNumbers } from '../../encoding/json/decimal.js';
import { TextValue } from '../../encoding/json/draft.js';
import { equalValues } from '../../encoding/json/equal.js';
import { zonedTimeOf } from '../../encoding/json/filter/time-offset.js';
import { findValue } from '../../encoding/json/find.js';
import { JsonText } from '../../encoding/json/json-text.js';
import { parsePointer, shortened } from '../../encoding/json/pointer.js';
import { needsRead, type CompareFields, type OperationSpec } from './command-spec.js';
import { OPERATORS, type CompareOperator, type Compare, type KeyCompare } from './command.js';
import { copyValue, type FoundContent } from './content.js';
import { FILTER_COMPARE } from './filter-compare.js';
import { copyKey } from './key.js';
import { RANGE_COMPARE } from './range-compare.js';
import { keyProblem, pathProblem } from './write-limits.js';

export function compareSpecOf({ target }: Compare): OperationSpec<Compare, CompareFields> {
  if (target === 'filter') return FILTER_COMPARE;
  return target === 'range' ? RANGE_COMPARE : KEY_COMPARE;
}

const KEY_COMPARE: OperationSpec<KeyCompare, CompareFields> = {
  rights: needsRead,
  bytes: (compare) => compare.key.bytes.length + (compare.target === 'value' ? compare.value.length : 0),
  validate: (compare) => keyProblem(compare.key) ?? (compare.target === 'value' ? pathProblem(compare.path) : null),
  readsValue: ({ target }) => target === 'value',
  own(compare) {
    const key = copyKey(compare.key);
    return compare.target === 'value' ? { ...compare, key, value: copyValue(compare.value) } : { ...compare, key };
  },
  encode(compare) {
    const key = compare.key.bytes;
    if (compare.target === 'exists') return { key, exists: compare.exists };
    const operator = OPERATORS.indexOf(compare.operator);
    if (compare.target === 'revision') return { key, operator, revision: compare.revision };
    return { key, operator, value: compare.value, path: compare.path };
  },
};

/** Whether a comparison holds for what was found under its key; null for an absent key. Throws `invalid_request`. */
export function holds(compare: KeyCompare, found: FoundContent | null): boolean {
  switch (compare.target) {
    case 'exists':
      return (found !== null) === compare.exists;
    case 'revision':
      return isOrdered((found?.revision ?? 0) - compare.revision, compare.operator);
    case 'value': {
      const isUnequal = compare.operator === '!=';
      if (found === null || found.contentType !== '') return isUnequal;
      const text = new JsonText(found.value);
      const node = findValue(text, parsePointer(compare.path));
      if (node === null) return isUnequal;
      return valueHolds(new TextValue(text, node), compare.operator, new TextValue(new JsonText(compare.value), 0));
    }
  }
}

function valueHolds(found: TextValue, operator: CompareOperator, wanted: TextValue): boolean {
  if (operator === '=' || operator === '!=') return equalValues(found, wanted) === (operator === '=');
  const [a, i, b, j] = [found.text, found.value, wanted.text, wanted.value];
  if (a.isNumber(i) && b.isNumber(j)) return isOrdered(compareNumbers(a.source(i), b.source(j)), operator);
  if (!a.isString(i) || !b.isString(j)) return false;
  return stringHolds(a.string(i), operator, b.string(j));
}

/**
 * Two times with different offsets are refused only if their text gives the wrong answer. A program that writes local
 * times would otherwise fail for good when daylight saving time begins.
 */
function stringHolds(found: string, operator: CompareOperator, wanted: string): boolean {
  const answer = isOrdered(compareBytes(Buffer.from(found), Buffer.from(wanted)), operator);
  const [stored, given] = [zonedTimeOf(found), zonedTimeOf(wanted)];
  if (stored === null || given === null || (given.offset !== null && given.offset === stored.offset)) return answer;
  if (answer === isOrdered(Date.parse(stored.utc) - Date.parse(given.utc), operator)) return answer;
  throw invalidRequest(
    `the time ${JSON.stringify(shortened(wanted))} and the stored time would be in the wrong order, because strings ` +
      `are compared as text. Store and compare times in ISO 8601 and UTC, such as ${JSON.stringify(shortened(given.utc))}`,
  );
}

/** `difference` is negative, 0 or positive, like the result of a comparator. */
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
