// The node executes each step of a patch or a delete by a filter. The client follows the cursors, and adds the counts.

import type { FilteredWriteResult, FilteredWriteStepJson } from '../base/filtered-write-json.js';
import { encodeRequestFrame, MINOR_WITH_FILTERED_WRITES } from '../encoding/codec/client-protocol.js';
import type { Calls } from './calls.js';
import type { Channel } from './channel.js';
import { OPTIONS } from './check-options.js';
import { asUncertain, ClientError } from './errors.js';
import { NO_BYTES, patchFields, wanted } from './fields.js';
import { filterText } from './filter-text.js';
import { parseJson } from './json-value.js';
import { NO_STEPS, withInterruptedStep, withStep } from './management/filtered-write-totals.js';
import type { DeleteManyOptions, PatchManyOptions } from './query-types.js';
import { callOptionsOf, givenMembers, selectionMembers } from './query.js';

interface FilteredWriteCall {
  readonly message: 'patchMany' | 'deleteMany';
  /** The members of the request as JSON text. */
  readonly members: readonly string[];
  /** A step whose response is lost may be sent again. */
  readonly isIdempotent: boolean;
}

export function deleteMany(calls: Calls, options: DeleteManyOptions): Promise<FilteredWriteResult> {
  const members = selectionMembers(options, OPTIONS.deleteMany);
  return runSteps(calls, { message: 'deleteMany', members, isIdempotent: true }, options);
}

export function patchMany(calls: Calls, options: PatchManyOptions): Promise<FilteredWriteResult> {
  const selection = selectionMembers(options, OPTIONS.patchMany);
  const patch = filterText(patchFields(options.patch, undefined, 'options.patch').patch, 'options.patch');
  const members = [...selection, `"patch":${patch}`, ...givenMembers({ ttl: options.ttlSeconds })];
  // A JSON patch may append to an array. With `ifUnchangedSince`, a repeated step skips the patched keys.
  const isIdempotent = patch.trimStart().startsWith('{') || options.ifUnchangedSince !== undefined;
  return runSteps(calls, { message: 'patchMany', members, isIdempotent }, options);
}

async function runSteps(
  calls: Calls,
  run: FilteredWriteCall,
  options: DeleteManyOptions,
): Promise<FilteredWriteResult> {
  if (options.filter === undefined)
    throw new TypeError('options.filter is required: pass a filter such as { status: "open" }');
  let total = NO_STEPS;
  let cursor: string | undefined;
  do {
    const step = await sendStep(calls, run, options, cursor).catch((error: unknown) => {
      if (error instanceof ClientError && error.outcome === 'unknown') {
        options.onProgress?.(withInterruptedStep(total, error.extra));
      }
      throw total.changed > 0 || total.mayHaveChangedMore ? asUncertain(error) : error;
    });
    if (calls.consistency.isStale) calls.consistency.demand(step.lastRevision);
    total = withStep(total, step);
    options.onProgress?.(total);
    cursor = step.cursor;
  } while (cursor !== undefined);
  return total;
}

function sendStep(
  calls: Calls,
  run: FilteredWriteCall,
  options: DeleteManyOptions,
  cursor?: string,
): Promise<FilteredWriteStepJson> {
  const { dryRun, ifUnchangedSince } = options;
  const members = [...run.members, ...givenMembers({ dryRun, ifUnchangedSince, cursor })];
  const json = Buffer.from(`{${members.join()}}`, 'utf8');
  return calls.unary(callOptionsOf(calls, options), calls.pool, {
    isRead: dryRun === true,
    isStoppable: true,
    isUnrepeatable: !run.isIdempotent,
    isOnlyIdempotent: run.isIdempotent,
    check: requireFilteredWrites,
    encode: (id) => encodeRequestFrame({ id, [run.message]: { json } }),
    decode(response, isUncertain): FilteredWriteStepJson {
      const step = parseJson(wanted(response.query, response).json ?? NO_BYTES) as FilteredWriteStepJson;
      return isUncertain ? { ...step, mayHaveChangedMore: true } : step;
    },
  });
}

function requireFilteredWrites({ endpoint, server }: Channel): void {
  if ((server.versionMinor ?? 0) >= MINOR_WITH_FILTERED_WRITES) return;
  const expected = 'cannot patch or delete by a filter';
  throw new ClientError(
    'not_implemented',
    `${endpoint}: this node runs an older release, which ${expected}; upgrade it`,
    'refused',
  );
}
