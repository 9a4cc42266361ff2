import type { FilteredWriteResult, FilteredWriteStepJson } from '../../base/filtered-write-json.ts';
import { ZERO_TOTALS, withInterruptedStep, withStep } from '../../client/management/filtered-write-totals.ts';
import { ApiError, requestJson, type RequestOptions } from './request.ts';

const RETRY_MS = 1000;
/** A step may have changed keys if it ends with one of these statuses. 0 means that there was no response. */
const UNCERTAIN_STATUSES = [0, 500, 502, 504];

/** `filter` and the change are valid JSON text, so their numbers keep every digit. */
interface FilteredWrite {
  readonly prefix: string;
  readonly filter: string;
  /** Without a change, the keys are deleted. */
  readonly change?: { readonly member: 'patch' | 'update'; readonly json: string };
  readonly timeout: number;
  readonly dryRun?: true;
  readonly ifUnchangedSince?: number;
  readonly signal: AbortSignal;
}

export async function writeByFilter(
  { filter, change, signal, ...members }: FilteredWrite,
  onProgress?: (total: FilteredWriteResult) => void,
): Promise<FilteredWriteResult> {
  const path = `/api/v1/query/${change === undefined ? 'delete' : 'patch'}`;
  const texts = `"filter":${filter}${change === undefined ? '' : `,"${change.member}":${change.json}`}`;
  let total = ZERO_TOTALS;
  let cursor: string | undefined;
  do {
    const body = `{${texts},${JSON.stringify({ ...members, cursor }).slice(1)}`;
    const step = await sendStep(path, { body, signal, ...(members.dryRun && { isRead: true }) }).catch(
      (error: unknown) => {
        const isUncertain = error instanceof ApiError && UNCERTAIN_STATUSES.includes(error.status);
        if (isUncertain) onProgress?.(withInterruptedStep(total, error.details));
        throw error;
      },
    );
    total = withStep(total, step);
    onProgress?.(total);
    cursor = step.cursor;
  } while (cursor !== undefined);
  return total;
}

/** A step can use up the user's rate limit. The next step then waits until it is admitted, or the user cancels. */
async function sendStep(path: string, options: RequestOptions): Promise<FilteredWriteStepJson> {
  for (;;) {
    try {
      return await requestJson('POST', path, options);
    } catch (error) {
      // The run continues after rejected keys, and its totals list them.
      if (error instanceof ApiError && error.code === 'batch_failed')
        return error.details as unknown as FilteredWriteStepJson;
      if (!(error instanceof ApiError) || error.code !== 'rate_limited') throw error;
    }
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
}
