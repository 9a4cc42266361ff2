import type { CallOptions } from './options.ts';
import type { CallLimits } from './unary-call.ts';

/** A symbol, so that the check of a call's options does not see it. */
export const WHOLE_DEADLINE = Symbol('the deadline of the whole call');

export interface StepOptions extends CallOptions {
  readonly [WHOLE_DEADLINE]?: number;
}

/** The options of a later step of a call. It has the time that is left, but its error names the caller's deadline. */
export function stepOptions(whole: Pick<CallLimits, 'deadlineMs' | 'signal'>, leftMs: number): StepOptions {
  const { deadlineMs, signal } = whole;
  return { deadlineMs: leftMs, [WHOLE_DEADLINE]: deadlineMs, ...(signal && { signal }) };
}
