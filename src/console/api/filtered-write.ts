import type { FilteredWriteResult, FilteredWriteStepJson } from '../../base/filtered-write-json.js';
import { NO_STEPS, withStep } from '../../client/management/filtered-write-totals.js';
import { requestJson } from './request.js';

/** `filter` and `patch` are valid JSON text, so their numbers keep every digit. */
interface FilteredWrite {
  readonly prefix: string;
  readonly filter: string;
  /** Without a patch, the keys are deleted. */
  readonly patch?: string;
  readonly timeout: number;
  readonly dryRun?: true;
  readonly ifUnchangedSince?: number;
  readonly signal: AbortSignal;
}

export async function writeByFilter(
  { filter, patch, signal, ...members }: FilteredWrite,
  onProgress?: (matched: number) => void,
): Promise<FilteredWriteResult> {
  const path = `/api/v1/query/${patch === undefined ? 'delete' : 'patch'}`;
  const texts = `"filter":${filter}${patch === undefined ? '' : `,"patch":${patch}`}`;
  let total = NO_STEPS;
  let cursor: string | undefined;
  do {
    const body = `{${texts},${JSON.stringify({ ...members, cursor }).slice(1)}`;
    const step = await requestJson<FilteredWriteStepJson>('POST', path, {
      body,
      signal,
      ...(members.dryRun && { isRead: true }),
    });
    total = withStep(total, step);
    onProgress?.(total.matched);
    cursor = step.cursor;
  } while (cursor !== undefined);
  return total;
}
