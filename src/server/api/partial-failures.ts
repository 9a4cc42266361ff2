// The status of a batch does not tell why its keys have failed, and a stream can break after it has been counted as a
// success. The request counters keep the status that the client got, so such *partial failures* have a counter of their
// own. It counts only what the operator must fix, because the error alerts include all of it.

import { CairnError, SlowClientError, type ErrorCode } from '../../base/errors.ts';
import type { RequestSeries } from '../observability/request-metrics.ts';
import { knownCode, statusOf } from './problem.ts';

/** These codes have a 5xx status, but are caused by a planned restart, a split, or the client. */
const HARMLESS_CODES: ReadonlySet<ErrorCode> = new Set(['shutting_down', 'protocol_error', 'not_implemented']);

/** Counts the first server error among the outcomes of a request's parts, if there is one. */
export function countPartialFailure(series: RequestSeries | undefined, outcomes: readonly unknown[]): void {
  const error = outcomes.find(isServerError);
  if (error !== undefined) series?.countPartialFailure(knownCode(error.code));
}

function isServerError(outcome: unknown): outcome is CairnError {
  if (!(outcome instanceof CairnError) || outcome instanceof SlowClientError) return false;
  return statusOf(outcome.code) >= 500 && !HARMLESS_CODES.has(outcome.code);
}
