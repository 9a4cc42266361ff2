import { CairnError } from '../../../base/errors.ts';
import { wire } from '../../../encoding/codec/client-protocol.ts';
import { MAX_QUERY_BYTES } from '../../../encoding/json/filter/parse-filter.ts';
import { parseAggregate, parseQuery } from '../../../encoding/json/query/parse-request.ts';
import type { AnyRequest } from '../../../encoding/json/query/request.ts';
import type { AuditedCall } from '../admission.ts';
import { readOptionsOf, stalenessField, type FieldsOf } from '../binary/requests.ts';
import { SinglePageStream } from '../binary/single-page-stream.ts';
import type { Exchange } from '../http/exchange.ts';
import { receiveJson } from '../http/request/body.ts';
import { consistencyOf, LINEARIZABLE, stalenessHeader, type Consistency } from '../http/request/query.ts';
import { clippedKey } from '../../observability/audited-writes.ts';
import type { DataCalls } from './data-calls.ts';
import {
  CONSISTENCY,
  jsonBody,
  LIST_HEADERS,
  MIN_REVISION,
  NOT_MIRRORED,
  ok,
  problem,
  type Schema,
} from './openapi-parts.ts';
import type { HttpOperation, Operation, Route } from './operation.ts';
import { AGGREGATE_BODY, EXPLANATION, GROUPS, QUERY_BODY, QUERY_PAGE } from './query-schemas.ts';
import type { Caller } from '../../../ports/admission-queue.ts';
import { MAX_MEMORY_WAIT_MS } from '../../../ports/memory-budget.ts';
import { withResponseMemory, type Recipient, type ResponseMemory } from '../../../ports/response-memory.ts';
import { MAX_QUERY_PAGE_BYTES } from '../../../database/queries/best-items.ts';

/** A full page, with the ranks of its items and the items that it has dropped. */
const QUERY_BYTES = 1.5 * MAX_QUERY_PAGE_BYTES;
/** The longest wait for memory, as a multiple of the query's timeout. */
const MEMORY_WAIT_TIMEOUTS = 3;

type Parse = (body: Uint8Array) => AnyRequest;

const PARSERS: Readonly<Record<number, Parse>> = {
  [wire.QueryKind.FIND]: parseQuery,
  [wire.QueryKind.AGGREGATE]: parseAggregate,
};

export const QUERY_PROBLEMS: Schema = {
  400: problem('invalid_query, with the path of the mistake in the request; invalid_json, invalid_cursor'),
  404: problem('index_not_found'),
  409: problem('index_refused: the requested index is not ready, or cannot serve this query'),
  410: problem('history_gone: the revision is no longer retained; `minRevision` is the oldest available revision'),
  413: problem('too_large'),
  421: NOT_MIRRORED,
  422: problem(
    'query_too_slow: the query exceeded its time or work limit; `suggestedIndex` describes an index, if one would help',
  ),
  503: problem('overloaded, unavailable; see Retry-After'),
};

/** Finds JSON values by a filter. Its message of the binary protocol carries aggregates too. */
export const QUERY: Operation<'query'> = {
  label: 'query',
  traffic: 'read',
  routes: [
    {
      ...readRoute(parseQuery),
      path: '/api/v1/query',
      operationId: 'query',
      summary: 'Find JSON values that match a filter',
      description: 'The JSON values under a prefix that match a filter. All pages show one snapshot.',
      requestBody: jsonBody(QUERY_BODY),
      responses: {
        200: ok('a page of at most 4 MiB', { oneOf: [QUERY_PAGE, EXPLANATION] }, LIST_HEADERS),
        ...QUERY_PROBLEMS,
      },
    },
  ],
  request: {
    cost: () => 1,
    audited: auditedPrefix,
    isForwarded: false,
    handle(session, { id }, fields) {
      const request = parseMessage(fields);
      const { at: _, ...consistency } = readOptionsOf(fields);
      const progress = session.detailsOf(id);
      if (progress !== undefined) progress.prefix = request.prefix;
      const stream = new SinglePageStream(id, session, (caller) =>
        withQueryMemory(session, caller, request, async (memory) => {
          let stalenessMs = 0;
          const onStaleness = (ms: number): number => (stalenessMs = stalenessField(ms));
          const json = await session.service.query(request, { caller, onStaleness, memory, progress, ...consistency });
          memory.growTo(json.length);
          if (caller.isOpen) session.answerWithin({ id, query: { json, stalenessMs } }, memory.share);
          return null;
        }),
      );
      if (session.addStream(stream)) stream.start();
    },
  },
};

/** Counts, sums and groups the JSON values that match a filter. */
export const AGGREGATE: HttpOperation = {
  label: 'aggregate',
  traffic: 'read',
  routes: [
    {
      ...readRoute(parseAggregate),
      path: '/api/v1/aggregate',
      operationId: 'aggregate',
      summary: 'Count, sum and group JSON values',
      description:
        'Counts, sums and groups the JSON values under a prefix that match a filter, all read from one snapshot.',
      requestBody: jsonBody(AGGREGATE_BODY),
      responses: { 200: ok('the sorted groups', { oneOf: [GROUPS, EXPLANATION] }, LIST_HEADERS), ...QUERY_PROBLEMS },
    },
  ],
};

function readRoute(parse: Parse): Pick<Route<DataCalls>, 'method' | 'right' | 'isRead' | 'parameters' | 'handle'> {
  return {
    method: 'post',
    right: 'keys',
    isRead: true,
    parameters: [CONSISTENCY, MIN_REVISION],
    handle(target, _request, query) {
      const consistency = consistencyOf(query);
      receiveJson(
        target,
        (exchange, body) => exchange.failOn(answer(exchange, parse(body), consistency)),
        MAX_QUERY_BYTES,
      );
    },
  };
}

function answer(exchange: Exchange, request: AnyRequest, consistency: Consistency): Promise<void> {
  if (exchange.audited !== null) exchange.audited.names['prefix'] = request.prefix;
  const progress = exchange.details;
  progress.prefix = request.prefix;
  let stalenessMs = 0;
  const onStaleness = (ms: number): number => (stalenessMs = ms);
  return withQueryMemory(exchange, exchange, request, async (memory) => {
    const json = await exchange.service.query(request, {
      caller: exchange,
      onStaleness,
      memory,
      progress,
      ...consistency,
    });
    memory.growTo(json.length);
    const staleness = stalenessHeader(consistency !== LINEARIZABLE, stalenessMs);
    exchange.answer(200, `application/json${exchange.context.dataHeaders(-1)}${staleness}`, json);
  });
}

/**
 * A query without room returns its permit, so a whole burst soon waits for memory, behind queries that may each run for
 * long. The wait therefore follows the query's timeout (rule busy-nodes-queue).
 */
export function withQueryMemory<T>(
  recipient: Recipient,
  caller: Caller,
  { timeoutMs }: AnyRequest,
  attempt: (memory: ResponseMemory) => Promise<T>,
): Promise<T> {
  const maxWaitMs = Math.max(MAX_MEMORY_WAIT_MS, MEMORY_WAIT_TIMEOUTS * timeoutMs);
  return withResponseMemory(recipient, QUERY_BYTES, attempt, maxWaitMs, caller);
}

function parseMessage({ kind, json }: FieldsOf<'query'>): AnyRequest {
  const parse = PARSERS[kind ?? wire.QueryKind.FIND];
  if (parse !== undefined) return parse(json ?? new Uint8Array(0));
  throw new CairnError('not_implemented', `this node does not support query kind ${kind}; upgrade the node`);
}

/** The audit log gets no filter, as its operands are values. */
export function auditedPrefix({ json }: Pick<FieldsOf<'query'>, 'json'>): AuditedCall['names'] {
  if (!json || json.length > MAX_QUERY_BYTES) return {};
  try {
    const { prefix, dryRun } = JSON.parse(Buffer.from(json).toString('utf8')) as Record<string, unknown>;
    if (typeof prefix !== 'string') return {};
    return { prefix: clippedKey(Buffer.from(prefix, 'utf8')), ...(dryRun === true && { dryRun: 'true' }) };
  } catch {
    // The handler refuses such a request, and says why.
    return {};
  }
}
