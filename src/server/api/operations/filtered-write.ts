// Patches and deletes by a filter have their own routes and messages.

import { CairnError, invalidRequest } from '../../../base/errors.ts';
import type { FilteredWriteStepJson } from '../../../base/filtered-write-json.ts';
import { covers, prefixRange } from '../../../base/key-ranges.ts';
import type { Identity } from '../../../database/access/identity.ts';
import { FilteredWriteStep, type StepResult } from '../../../database/service/filtered-write.ts';
import type { Match } from '../../../database/service/match-page.ts';
import { newRunId } from '../../../database/service/run-slots.ts';
import { MAX_QUERY_BYTES } from '../../../encoding/json/filter/parse-filter.ts';
import type { Random } from '../../../ports/random.ts';
import { MAX_USER_KEY_BYTES } from '../../../storage/lsm/row-key.ts';
import { sessionCallOf, type FieldsOf } from '../binary/requests.ts';
import { SinglePageStream } from '../binary/single-page-stream.ts';
import type { Exchange } from '../http/exchange.ts';
import { receiveJson } from '../http/request/body.ts';
import {
  encodePosition,
  parseFilteredWrite,
  STEP_KEYS,
  type ChangeKind,
  type FilteredWriteRequest,
} from '../http/request/filtered-write-body.ts';
import { writeProblem } from '../http/response/answer.ts';
import { throwIf } from '../problem.ts';
import {
  anyPatch,
  array,
  boolean,
  durationSchema,
  integer,
  jsonBody,
  LIST_HEADERS,
  object,
  ok,
  problem,
  problemWith,
  revision,
  string,
  update,
  type Schema,
} from './openapi-parts.ts';
import type { Operation } from './operation.ts';
import { SELECTION } from './query-schemas.ts';
import { observedCalls } from '../observed-calls.ts';
import { auditedPrefix, QUERY_PROBLEMS } from './query.ts';

/** Only a client of this minor version of the protocol sends its updates in the member "patch". */
const MINOR_WITH_UPDATES_IN_PATCH = 18;

const DELETE_MEMBERS = {
  prefix: SELECTION.prefix,
  filter: SELECTION.filter,
  dryRun: { ...boolean, description: 'count the matching keys without changing them', default: false },
  ifUnchangedSince: { ...revision, description: 'skips the keys that were written after this revision' },
  index: SELECTION.index,
  timeout: SELECTION.timeout,
  cursor: {
    type: ['string', 'null'],
    description: 'to continue with the remaining keys, the `cursor` of the previous response',
  },
};
export const PATCH_MEMBERS = {
  ...DELETE_MEMBERS,
  patch: anyPatch,
  update,
  ttl: {
    ...durationSchema,
    description: 'seconds until the keys expire, or 0 for never; by default each key keeps its expiry',
  },
  runId: {
    ...string,
    description:
      'the `runId` from a dry run of the same update or JSON patch; for 24 hours, a run that is repeated with this id ' +
      'patches only the keys that it has not patched yet',
  },
};
const EXAMPLE = { prefix: 'order:', filter: { status: 'open' }, dryRun: true };
const STEP = object(
  {
    matched: integer,
    changed: integer,
    skipped: {
      ...integer,
      description:
        'the number of keys left unchanged because they no longer matched the filter, ' +
        'or were written after `ifUnchangedSince`',
    },
    failed: {
      ...integer,
      description: 'the number of keys whose write was rejected; `failures` lists up to 10 of them',
    },
    failures: array(object({ key: string, code: string, message: string }, ['key', 'code', 'message'])),
    revision: {
      ...revision,
      description:
        'the revision of the data before this operation changed any key; ' +
        'pass it as `at` in a read to see the old values. ' +
        'Requests that continue with `cursor` return the same revision',
    },
    lastRevision: {
      ...revision,
      description:
        'a revision that includes all writes of this request; pass it as `minRevision` in a stale read to see them',
    },
    mayHaveChangedMore: {
      ...boolean,
      description: 'true if the outcome of a write is unknown, so more keys may have changed than `changed` reports',
    },
    runId: { ...string, description: 'only in the first response to a dry run of an update or a JSON patch' },
    cursor: string,
  },
  ['matched', 'changed', 'skipped', 'failed', 'failures', 'revision', 'lastRevision'],
);

export const PATCH_MANY: Operation<'patchMany'> = filteredWrite('patch', {
  ...object(PATCH_MEMBERS, ['prefix', 'filter']),
  description: 'needs either `patch` or `update`',
  examples: [
    { ...EXAMPLE, patch: { status: 'late' } },
    { ...EXAMPLE, update: { $inc: { reminders: 1 } } },
  ],
});

export const DELETE_MANY: Operation<'deleteMany'> = filteredWrite('delete', {
  ...object(DELETE_MEMBERS, ['prefix', 'filter']),
  examples: [EXAMPLE],
});

function filteredWrite<Kind extends ChangeKind>(kind: Kind, body: Schema): Operation<`${Kind}Many`> {
  return {
    label: `${kind}_many`,
    traffic: 'write',
    routes: [
      {
        method: 'post',
        path: `/api/v1/query/${kind}`,
        right: 'keys',
        operationId: `${kind}Many`,
        summary: `${kind === 'patch' ? 'Patch or update' : 'Delete'} the values that match a filter`,
        description:
          `Runs ${kind === 'patch' ? 'a patch or an update' : 'a delete'} on the next page of keys that match a filter. Each key changes atomically, ` +
          'but the request is not a transaction.',
        retryRemedy: 'pass the revision of a dry run as "ifUnchangedSince"',
        requestBody: jsonBody(body),
        responses: {
          200: ok(
            'how many keys this request matched and changed; if the response has a `cursor`, ' +
              'repeat the request with it to process the remaining keys',
            STEP,
            LIST_HEADERS,
          ),
          ...QUERY_PROBLEMS,
          422: problemWith(
            'batch_failed: some keys were rejected, and the others were changed; a `cursor` continues with the ' +
              'remaining keys; query_too_slow: the search exceeded its `timeout`',
            STEP.properties,
          ),
          504: problem('deadline_exceeded: the outcome of a write is unknown; `changed` counts the confirmed writes'),
          507: problem('disk_full'),
        },
        handle: (target) =>
          receiveJson(target, (exchange, json) => exchange.failOn(answer(exchange, kind, json)), MAX_QUERY_BYTES),
      },
    ],
    request: {
      cost: () => 1,
      audited: auditedPrefix,
      isForwarded: false,
      handle(session, { id, idempotencyKey, session: slot }, { json, onlySelects, keys }) {
        if (idempotencyKey) throw invalidRequest(`a ${kind} by a filter does not support an idempotency key`);
        const patchMayBeUpdate = session.clientMinor === MINOR_WITH_UPDATES_IN_PATCH;
        const request = parseFilteredWrite(
          kind,
          json ?? new Uint8Array(0),
          session.host.dataOrigin(),
          patchMayBeUpdate,
        );
        const selected = selectedKeysOf(keys ?? [], request);
        const call = selected.length > 0 ? sessionCallOf(slot ?? {}) : null;
        const details = session.detailsOf(id);
        if (details !== undefined) details.prefix = request.query.prefix;
        const stream = new SinglePageStream(id, session, async (caller) => {
          const { host, identity, allowance } = session;
          const service = observedCalls(session.service, details);
          checkRights(identity, request);
          const context = { service, clock: host.clock, limits: host.limits, caller, allowance };
          const step = new FilteredWriteStep(context, request, call);
          const result = await (onlySelects ? step.select() : call === null ? step.run() : step.write(selected));
          session.reportParts?.(id, step.errors);
          const text = responseText(request, result, host.random);
          return { id, query: { json: Buffer.from(text, 'utf8'), keys: [...result.unwritten] } };
        });
        if (session.addStream(stream)) stream.start();
      },
    },
  };
}

/** Copies the keys. They must lie under the prefix, because the audit log names only the prefix. */
function selectedKeysOf(keys: NonNullable<FieldsOf<'patchMany'>['keys']>, request: FilteredWriteRequest): Match[] {
  if (keys.length > (request.isDry ? 0 : STEP_KEYS)) {
    throw invalidRequest(`keys: expected at most ${STEP_KEYS}, and none in a dry run; found ${keys.length}`);
  }
  const ranges = [prefixRange(request.query.prefix)];
  return keys.map(({ key, revision, number }) => {
    const isKey = key && key.length > 0 && key.length <= MAX_USER_KEY_BYTES && covers(ranges, key);
    if (isKey && revision && (number ?? 0) < STEP_KEYS) return { key: Buffer.from(key), revision, number: number ?? 0 };
    throw invalidRequest('keys: send the keys unchanged, as the response to the same request has returned them');
  });
}

async function answer(exchange: Exchange, kind: ChangeKind, json: Uint8Array): Promise<void> {
  const { context, identity, allowance, audited, details } = exchange;
  if (audited !== null) Object.assign(audited.names, auditedPrefix({ json }));
  const request = parseFilteredWrite(kind, json, context.dataOrigin());
  checkRights(identity, request);
  details.prefix = request.query.prefix;
  const service = observedCalls(exchange.service, details);
  const { clock, limits, random } = context;
  const step = new FilteredWriteStep({ service, clock, limits, caller: exchange, allowance }, request);
  const result = await step.run();
  exchange.reportParts(step.errors);
  const text = responseText(request, result, random);
  if (result.failed === 0 || request.isDry) {
    exchange.answer(200, `application/json${context.dataHeaders(-1)}`, text);
    return;
  }
  const { key, message } = result.failures[0]!;
  const detail = `${result.failed} of the keys failed, and ${result.changed} changed. ${JSON.stringify(key)}: ${message}`;
  exchange.answerWith((target) =>
    writeProblem(target, new CairnError('batch_failed', detail), `,${text.slice(1, -1)}`),
  );
}

/** The service checks each key too, but a missing right would then stop the run halfway. */
function checkRights(identity: Identity | null, { query }: FilteredWriteRequest): void {
  throwIf(identity?.rangeRefusal('write', prefixRange(query.prefix)) ?? null);
}

function responseText(request: FilteredWriteRequest, result: StepResult, random: Pick<Random, 'uint32'>): string {
  const { parameters, change, isDry, position } = request;
  const { next, unwritten: _unwritten, ...counts } = result;
  const offersRunId = isDry && position === null && change.kind === 'patch' && change.format !== 'merge';
  const step: FilteredWriteStepJson = {
    ...counts,
    ...(offersRunId && { runId: request.runId ?? newRunId(result.revision, request, random) }),
    ...(next && { cursor: encodePosition(next, parameters) }),
  };
  return JSON.stringify(step);
}
