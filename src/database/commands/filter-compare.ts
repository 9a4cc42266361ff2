// The comparison "this key's value matches a filter".

import { CairnError, errorOrThrow } from '../../base/errors.js';
import { conditionsOf } from '../../encoding/json/filter/filter.js';
import { Matcher } from '../../encoding/json/filter/matcher.js';
import { parseFilterText } from '../../encoding/json/filter/parse-filter.js';
import { needsRead, type CompareFields, type OperationSpec } from './command-spec.js';
import type { Compare, FilterCompare } from './command.js';
import type { FoundContent } from './content.js';
import type { Effort } from './effort.js';
import { copyKey } from './key.js';
import { keyProblem } from './write-limits.js';

/** The leader compiles each filter on its main thread. */
const MAX_FILTER_COMPARES = 100;

export const FILTER_COMPARE: OperationSpec<FilterCompare, CompareFields> = {
  rights: needsRead,
  bytes: ({ key, filter }) => key.bytes.length + filter.length,
  validate(compare) {
    try {
      parseFilterText(compare.filter);
      return keyProblem(compare.key);
    } catch (error) {
      return errorOrThrow(error);
    }
  },
  readsValue: () => true,
  own: (compare) => ({ ...compare, key: copyKey(compare.key) }),
  encode: ({ key, filter }) => ({ key: key.bytes, filter }),
};

export function isFilterCompare({ target }: Compare): boolean {
  return target === 'filter';
}

export function filterCountProblem(compares: readonly Compare[]): CairnError | null {
  if (compares.length <= MAX_FILTER_COMPARES || compares.filter(isFilterCompare).length <= MAX_FILTER_COMPARES)
    return null;
  return new CairnError('too_large', `a transaction may have at most ${MAX_FILTER_COMPARES} comparisons with a filter`);
}

/** A missing or raw value matches no filter. Throws `too_large`. */
export function matchesFilter(compare: FilterCompare, found: FoundContent | null, effort: Effort): boolean {
  if (found === null || found.contentType !== '') return false;
  const filter = parseFilterText(compare.filter);
  effort.compare(found.value.length * conditionsOf(filter).length);
  try {
    return new Matcher(filter).matches(found.value, 0, found.value.length);
  } catch (error) {
    // A repetition would fail in the same way, so the error must be a verdict.
    throw new CairnError('too_large', errorOrThrow(error).message);
  }
}
