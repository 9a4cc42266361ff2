import { invalidRequest, type CairnError } from '../../base/errors.ts';
import { compareNumbers } from '../../encoding/json/decimal.ts';
import { TextValue } from '../../encoding/json/draft.ts';
import { equalValues } from '../../encoding/json/equal.ts';
import { foreignTimeOf, timeOrderOf } from '../../encoding/json/filter/foreign-time.ts';
import { compareStrings } from '../../encoding/json/filter/strings.ts';
import { findValue } from '../../encoding/json/find.ts';
import { JsonText } from '../../encoding/json/json-text.ts';
import { parsePointer } from '../../encoding/json/pointer.ts';
import { spend } from '../../encoding/json/work-budget.ts';
import { needsRead, type CompareFields, type OperationSpec } from './command-spec.ts';
import { OPERATORS, type CompareOperator, type Compare, type KeyCompare } from './command.ts';
import { copyValue, type FoundContent } from './content.ts';
import { FILTER_COMPARE } from './filter-compare.ts';
import { copyKey } from './key.ts';
import { RANGE_COMPARE } from './range-compare.ts';
import { keyProblem, pathProblem } from './write-limits.ts';

export function compareSpecOf({ target }: Compare): OperationSpec<Compare, CompareFields> {
  if (target === 'filter') return FILTER_COMPARE;
  return target === 'range' ? RANGE_COMPARE : KEY_COMPARE;
}

const KEY_COMPARE: OperationSpec<KeyCompare, CompareFields> = {
  rights: needsRead,
  bytes: (compare) => compare.key.bytes.length + (compare.target === 'value' ? compare.value.length : 0),
  validate: (compare) => keyProblem(compare.key) ?? (compare.target === 'value' ? valueProblem(compare) : null),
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

/** Whether a comparison holds for what was found under its key; null for an absent key. */
export function holds(compare: KeyCompare, found: FoundContent | null): boolean {
  switch (compare.target) {
    case 'exists':
      return (found !== null) === compare.exists;
    case 'revision':
      return isOrdered((found?.revision ?? 0) - compare.revision, compare.operator);
    case 'value': {
      const isUnequal = compare.operator === '!=';
      if (found === null || found.contentType !== '') return isUnequal;
      const pointer = parsePointer(compare.path);
      const wanted = new JsonText(compare.value);
      const text = new JsonText(found.value, pointer.steps.length + wanted.depth(0));
      const node = findValue(text, pointer);
      if (node === null) return isUnequal;
      return valueHolds(new TextValue(text, node), compare.operator, new TextValue(wanted, 0));
    }
  }
}

function valueHolds(found: TextValue, operator: CompareOperator, wanted: TextValue): boolean {
  if (operator === '=' || operator === '!=') return equalValues(found, wanted) === (operator === '=');
  const [a, i, b, j] = [found.text, found.value, wanted.text, wanted.value];
  if (a.isNumber(i) && b.isNumber(j)) return isOrdered(compareNumbers(a.source(i), b.source(j)), operator);
  if (!a.isString(i) || !b.isString(j)) return false;
  const [start, end] = [a.start(i), a.end(i)];
  spend((end - start) / 8);
  const order =
    timeOrderOf(b.string(j))?.(a.bytes, start, end) ??
    compareStrings(a.bytes, start, end, b.bytes, b.start(j), b.end(j));
  return isOrdered(order, operator);
}

function valueProblem({ path, operator, value }: KeyCompare & { readonly target: 'value' }): CairnError | null {
  const bound = operator === '=' || operator === '!=' ? null : new JsonText(value, 0);
  const problem = bound?.isString(0) === true ? foreignTimeOf(bound.string(0)) : null;
  return problem === null ? pathProblem(path) : invalidRequest(problem);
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
