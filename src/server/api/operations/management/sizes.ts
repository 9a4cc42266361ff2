// The route of `cairn du`. It runs an aggregate over the keys of a prefix (database/queries/size-collector.ts).

import { MAX_LARGEST_VALUES, MAX_SIZE_GROUPS } from '../../../../base/diagnosis-json.ts';
import { invalidRequest } from '../../../../base/errors.ts';
import { parseAggregate } from '../../../../encoding/json/query/parse-request.ts';
import type { AggregateRequest } from '../../../../encoding/json/query/request.ts';
import type { Caller } from '../../../../ports/admission-queue.ts';
import type { HttpRequest } from '../../../../ports/http.ts';
import { answerLater, type Exchange } from '../../http/exchange.ts';
import { allValues, integerParameter, type Query } from '../../http/request/query.ts';
import { commonHeaders, reportUnexpected } from '../../http/response/answer.ts';
import { BodyStream } from '../../http/response/body-stream.ts';
import { prefersNdjson } from '../../http/request/accept.ts';
import { asCairnError, problemObject } from '../../problem.ts';
import { array, boolean, integer, json, object, parameter, problem, revision, string } from '../openapi-parts.ts';
import { withQueryMemory } from '../query.ts';
import type { ManagementCalls } from './calls.ts';
import { managementOperation } from './json-route.ts';

const LIMIT = { minimum: 1, maximum: MAX_SIZE_GROUPS, default: 100 };
const LARGEST = { minimum: 0, maximum: MAX_LARGEST_VALUES, default: 0 };
const MAX_DELIMITERS = 16;
const MAX_DELIMITER_BYTES = 64;
/** The scan of a large cluster takes far longer than a query may. It ends early when its client leaves. */
const TIMEOUT_MS = 24 * 3_600_000;
const PROGRESS_MS = 250;

const keySizes = {
  keys: integer,
  bytes: { ...integer, description: 'the length of the keys and their values, uncompressed and for one replica' },
};
const sizes = object({
  total: object(keySizes),
  groups: array(object({ prefix: string, prefixBase64: string, ...keySizes }, Object.keys(keySizes))),
  ungrouped: { ...object(keySizes), description: 'the keys without a delimiter after the prefix' },
  other: { ...object(keySizes), description: 'the keys that neither `groups` nor `ungrouped` counts' },
  isExact: { ...boolean, description: 'false if there are so many groups that their sizes are only lower bounds' },
  largest: array(object({ key: string, keyBase64: string, bytes: integer }, ['bytes'])),
  revision,
});

export const SIZES = managementOperation({
  method: 'get',
  path: '/api/v1/sizes',
  right: 'keys',
  operationId: 'sizes',
  summary: 'Sum the sizes of the keys under a prefix',
  description:
    'Reads all keys of the prefix. With `Accept: application/x-ndjson`, lines with `examined` and `estimatedKeys` ' +
    'report the progress, and the last line has `done`.',
  parameters: [
    parameter('prefix', 'the default is all keys', string),
    parameter('delimiter', 'a group ends with the first delimiter after the prefix; may be repeated', {
      ...string,
      default: '/',
    }),
    parameter('limit', 'list this many of the largest groups', { ...integer, ...LIMIT }),
    parameter('largest', 'list this many of the largest values', { ...integer, ...LARGEST }),
  ],
  repeatable: 'delimiter',
  responses: {
    200: { description: 'the sizes', content: { ...json(sizes), 'application/x-ndjson': { schema: string } } },
    400: problem('invalid_request, invalid_query'),
    503: problem('overloaded, unavailable; see Retry-After'),
  },
  handle(target, request, query, calls) {
    const aggregate = aggregateOf(request, query);
    const isStream = !target.headOnly && prefersNdjson(request.getHeader('accept'));
    target.details.prefix = aggregate.prefix;
    target.details.isLongByDesign = true;
    answerLater(target, async (exchange) => {
      if (isStream) return streamSizes(exchange, aggregate, calls);
      const caller = interruptibleCaller(exchange);
      exchange.onAborted = () => caller.onAborted?.();
      exchange.answer(200, 'application/json', await sizesOf(exchange, caller, aggregate));
    });
  },
});

function aggregateOf(request: HttpRequest, query: Query): AggregateRequest {
  const delimiters = query.has('delimiter') ? allValues(request.getQuery(), 'delimiter') : ['/'];
  if (
    delimiters.length > MAX_DELIMITERS ||
    delimiters.some((each) => each === '' || Buffer.byteLength(each) > MAX_DELIMITER_BYTES)
  ) {
    throw invalidRequest(
      `delimiter: expected at most ${MAX_DELIMITERS} delimiters of 1 to ${MAX_DELIMITER_BYTES} bytes, such as "/"`,
    );
  }
  const [limit, largest] = [integerParameter(query, 'limit', LIMIT), integerParameter(query, 'largest', LARGEST)];
  const scan = parseAggregate(Buffer.from(JSON.stringify({ prefix: query.get('prefix') ?? '', index: false })));
  return { ...scan, timeoutMs: TIMEOUT_MS, sizes: { delimiters, limit, largest } };
}

/** A split or a shutdown must not wait for a long scan. Both end the scan as they end a stream. */
function interruptibleCaller(exchange: Exchange): Caller {
  const caller: Caller = {
    get isOpen() {
      return exchange.isOpen && exchange.interruption === null;
    },
  };
  exchange.stage = 'streaming';
  exchange.onInterrupted = () => caller.onAborted?.();
  return caller;
}

async function sizesOf(exchange: Exchange, caller: Caller, request: AggregateRequest): Promise<Uint8Array> {
  const { service, details: progress } = exchange;
  try {
    return await withQueryMemory(exchange, caller, request, (memory) =>
      service.query(request, { caller, memory, progress }),
    );
  } catch (error) {
    throw exchange.interruption ?? error;
  }
}

async function streamSizes(
  exchange: Exchange,
  request: AggregateRequest,
  { diagnosis }: ManagementCalls,
): Promise<void> {
  const { context, details } = exchange;
  const caller = interruptibleCaller(exchange);
  const stream = new BodyStream(exchange, {
    begin: () => `application/x-ndjson${commonHeaders(exchange)}\r\nX-Content-Type-Options: nosniff`,
    onAborted: () => caller.onAborted?.(),
  });
  const estimatedKeys = diagnosis.estimateKeys(request.prefix);
  let sent = Promise.resolve();
  const report = (): void => {
    // A read exists only after the caller's rights were checked.
    const examined = details.read?.json.examined;
    if (examined !== undefined && !stream.isBusy) sent = stream.send(lineOf({ examined, estimatedKeys }));
    timer = context.clock.setTimer(PROGRESS_MS, report);
  };
  let timer = context.clock.setTimer(PROGRESS_MS, report);
  let last: Uint8Array;
  try {
    const result = await sizesOf(exchange, caller, request);
    last = Buffer.concat([Buffer.from('{"done":true,'), result.subarray(1), Buffer.from('\n')]);
  } catch (error) {
    if (!stream.hasBegun) throw error;
    reportUnexpected(exchange, error);
    exchange.reportParts([asCairnError(error)]);
    last = lineOf({ done: false, error: problemObject(asCairnError(error)) });
  } finally {
    timer.cancel();
  }
  await sent;
  await stream.end(last);
}

function lineOf(line: object): Uint8Array {
  return Buffer.from(`${JSON.stringify(line)}\n`);
}
