// Patches and deletes by a filter have their own routes and messages. An older node therefore rejects them, whereas it
// might ignore a new field `filter` in an existing message.

import { invalidRequest } from '../../../base/errors.js';
import type { FilteredWriteStepJson } from '../../../base/filtered-write-json.js';
import { prefixRange } from '../../../base/key-ranges.js';
import type { Identity } from '../../../database/access/identity.js';
import { FilteredWriteStep, type StepContext } from '../../../database/service/filtered-write.js';
import { MAX_QUERY_BYTES } from '../../../encoding/json/filter/parse-filter.js';
import { SinglePageStream } from '../binary/single-page-stream.js';
import type { Exchange } from '../http/exchange.js';
import { receiveJson } from '../http/request/body.js';
import {
  encodePosition,
  parseFilteredWrite,
  type ChangeKind,
  type FilteredWriteRequest,
} from '../http/request/filtered-write-body.js';
import { throwIf } from '../problem.js';
import {
  anyPatch,
  array,
  boolean,
  duration,
  integer,
  jsonBody,
  LIST_HEADERS,
  object,
  ok,
  problem,
  revision,
  string,
  type Schema,
} from './openapi-parts.js';
import type { Operation } from './operation.js';
import { SELECTION } from './query-schemas.js';
import { auditedPrefix, QUERY_PROBLEMS } from './query.js';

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
const PATCH_MEMBERS = {
  ...DELETE_MEMBERS,
  patch: anyPatch,
  ttl: {
    ...duration,
    description: 'seconds until the keys expire, or 0 for never; by default each key keeps its expiry',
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
    warnings: {
      ...array(string),
      description: 'warnings about probable mistakes in the request; only in the first response',
    },
    cursor: string,
  },
  ['matched', 'changed', 'skipped', 'failed', 'failures', 'revision', 'lastRevision'],
);

export const PATCH_MANY: Operation<'patchMany'> = filteredWrite('patch', {
  ...object(PATCH_MEMBERS, ['prefix', 'filter', 'patch']),
  examples: [{ ...EXAMPLE, patch: { status: 'late' } }],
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
        summary: `${kind === 'patch' ? 'Patch' : 'Delete'} the values that match a filter`,
        description:
          `Runs a ${kind} on the next page of keys that match a filter. Each key changes atomically, ` +
          'but the request is not a transaction.',
        requestBody: jsonBody(body),
        responses: {
          200: ok(
            'how many keys this request matched and changed; if the response has a `cursor`, ' +
              'repeat the request with it to process the remaining keys',
            STEP,
            LIST_HEADERS,
          ),
          ...QUERY_PROBLEMS,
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
      handle(session, { id, idempotencyKey }, { json }) {
        if (idempotencyKey) throw invalidRequest(`a ${kind} by a filter does not support an idempotency key`);
        const request = parseFilteredWrite(kind, json ?? new Uint8Array(0));
        const stream = new SinglePageStream(id, session, async (caller) => {
          const { service, host, identity, allowance } = session;
          const step = await runStep(
            { service, clock: host.clock, limits: host.limits, caller, allowance },
            identity,
            request,
          );
          return { id, query: { json: Buffer.from(step, 'utf8') } };
        });
        if (session.addStream(stream)) stream.start();
      },
    },
  };
}

async function answer(exchange: Exchange, kind: ChangeKind, json: Uint8Array): Promise<void> {
  const { context, service, identity, allowance, audited } = exchange;
  if (audited !== null) Object.assign(audited.names, auditedPrefix({ json }));
  const step = await runStep(
    { service, clock: context.clock, limits: context.limits, caller: exchange, allowance },
    identity,
    parseFilteredWrite(kind, json),
  );
  exchange.answer(200, `application/json${context.dataHeaders(-1)}`, step);
}

/** Returns the JSON of the response. */
async function runStep(
  context: StepContext,
  identity: Identity | null,
  request: FilteredWriteRequest,
): Promise<string> {
  // The service checks each key too, but a missing right would then stop the run halfway.
  throwIf(identity?.rangeRefusal('write', prefixRange(request.query.prefix)) ?? null);
  const { next, ...result } = await new FilteredWriteStep(context, request).run();
  const { warnings, parameters } = request;
  const step: FilteredWriteStepJson = {
    ...result,
    ...(warnings.length > 0 && { warnings }),
    ...(next && { cursor: encodePosition(next, parameters) }),
  };
  return JSON.stringify(step);
}
