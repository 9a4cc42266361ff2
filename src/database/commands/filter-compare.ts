// The comparison "this key's value matches a filter".

import { CairnError, errorOrThrow } from '../../base/errors.ts';
import { Matcher } from '../../encoding/json/filter/matcher.ts';
import { parseFilterText } from '../../encoding/json/filter/parse-filter.ts';
import type { WorkBudget } from '../../encoding/json/work-budget.ts';
import { needsRead, type CompareFields, type OperationSpec } from './command-spec.ts';
import type { Compare, FilterCompare } from './command.ts';
import type { FoundContent } from './content.ts';
import { copyKey } from './key.ts';
import { keyProblem } from './write-limits.ts';

/** A transaction is validated several times on its way, so parsing its filters may take only a part of its budget. */
export const MAX_FILTER_PARSING_STEPS = 1_000_000;

export const FILTER_COMPARE: OperationSpec<FilterCompare, CompareFields> = {
  rights: needsRead,
  bytes: ({ key, filter }) => key.bytes.length + filter.length,
  validate: ({ key }) => keyProblem(key),
  readsValue: () => true,
  own: (compare) => ({ ...compare, key: copyKey(compare.key) }),
  encode: ({ key, filter }) => ({ key: key.bytes, filter }),
};

export function isFilterCompare({ target }: Compare): boolean {
  return target === 'filter';
}

/** All filters of a transaction share `budget`. */
export function filterProblem({ filter }: FilterCompare, budget: WorkBudget): CairnError | null {
  try {
    budget.run(() => parseFilterText(filter));
    return null;
  } catch (error) {
    return errorOrThrow(error);
  }
}

/** A missing or raw value matches no filter. Throws `too_large`. */
export function matchesFilter(compare: FilterCompare, found: FoundContent | null): boolean {
  if (found === null || found.contentType !== '') return false;
  const filter = parseFilterText(compare.filter);
  try {
    return new Matcher(filter).matches(found.value, 0, found.value.length);
  } catch (error) {
    // A repetition would fail in the same way, so the error must be a verdict.
    throw new CairnError('too_large', errorOrThrow(error).message);
  }
}
