// A patch or a delete by a filter writes each key with a compare-and-swap. If other clients keep writing the key, its
// revision is always outdated by the time that the write reaches the leader.
//
// The condition therefore also carries the filter, and the leader applies the filter to the value that the write
// replaces.

import { errorOrThrow, type CairnError } from '../../base/errors.ts';
import { Matcher } from '../../encoding/json/filter/matcher.ts';
import { parseFilterText } from '../../encoding/json/filter/parse-filter.ts';
import { JsonText } from '../../encoding/json/json-text.ts';
import { MergePatch } from '../../encoding/json/merge-patch.ts';
import { WorkBudget } from '../../encoding/json/work-budget.ts';
import type { Delete, Patch } from './command.ts';
import { failureOf } from './condition.ts';
import { contentOf } from './content.ts';
import type { State, Version } from './state.ts';

export function hasFilter({ condition }: Delete | Patch): boolean {
  return condition?.orFilter !== undefined;
}

/** Returns null if the command may replace `version`, which `state` has just read. */
export function conditionFailure(
  command: Delete | Patch,
  version: Version | null,
  state: State,
  budget?: WorkBudget,
): CairnError | null {
  const { condition } = command;
  if (condition === null) return null;
  const failure = failureOf(condition, version, state);
  if (failure === null || version === null || condition.orFilter === undefined) return failure;
  const { value, contentType } = contentOf(version);
  if (contentType !== '') return failure;
  const { orFilter } = condition;
  budget ??= new WorkBudget();
  budget.allowFor(value.length);
  try {
    return budget.run(() => {
      if (!new Matcher(parseFilterText(orFilter, true)).matches(value, 0, value.length)) return failure;
      const isMerge = command.kind === 'patch' && command.format === 'merge';
      return isMerge ? new MergePatch(command.patch).typeConflict(new JsonText(value), 0) : null;
    });
  } catch (error) {
    return errorOrThrow(error);
  }
}
