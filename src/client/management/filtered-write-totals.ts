// Adds up the steps of a patch or a delete by a filter, for the client and the console.

import type { FilteredWriteResult } from '../../base/filtered-write-json.ts';

const MAX_KEPT_FAILURES = 10;

export const ZERO_TOTALS: FilteredWriteResult = {
  matched: 0,
  changed: 0,
  skipped: 0,
  failed: 0,
  failures: [],
  revision: 0,
};

export function withStep(total: FilteredWriteResult, step: FilteredWriteResult): FilteredWriteResult {
  const runId = total.runId ?? step.runId;
  return {
    matched: total.matched + step.matched,
    changed: total.changed + step.changed,
    skipped: total.skipped + step.skipped,
    failed: total.failed + step.failed,
    failures: [...total.failures, ...step.failures].slice(0, MAX_KEPT_FAILURES),
    revision: step.revision,
    ...((total.mayHaveChangedMore ?? step.mayHaveChangedMore) && { mayHaveChangedMore: true }),
    ...(runId && { runId }),
  };
}

/** Adds the counts in the error of a step whose outcome is unknown. An error of the connection has no counts. */
export function withInterruptedStep(
  total: FilteredWriteResult,
  extra: Readonly<Record<string, unknown>>,
): FilteredWriteResult {
  const count = (name: string): number => Number(extra[name] ?? 0);
  return withStep(total, {
    matched: count('matched'),
    changed: count('changed'),
    skipped: count('skipped'),
    failed: count('failed'),
    failures: [],
    revision: total.revision,
    mayHaveChangedMore: true,
  });
}

/** The number of changed keys, for a message. */
export function changedText({ changed, mayHaveChangedMore }: FilteredWriteResult): string {
  return mayHaveChangedMore ? `at least ${changed}` : String(changed);
}
