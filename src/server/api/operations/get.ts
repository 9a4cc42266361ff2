import { CairnError } from '../../../base/errors.ts';
import { viewOf, type StoredVersion } from '../../../encoding/codec/versions.ts';
import type { Projection } from '../../../encoding/json/query/projection.ts';
import type { HttpRequest } from '../../../ports/http.ts';
import { DiskRead } from '../../../database/reads/disk-read.ts';
import type { ConfirmationWaiter, ReadConfirmation } from '../../../database/reads/read-confirmation.ts';
import type { ReadOptions } from '../../../database/reads/scan.ts';
import { NO_BYTES, readOptionsOf } from '../binary/requests.ts';
import { isLarge, sendLargeVersion, withinBudget } from '../budgeted-reads.ts';
import { Exchange } from '../http/exchange.ts';
import { KEY_OFFSET, KEY_PATH } from '../http/request/key.ts';
import {
  booleanParameter,
  consistencyOf,
  LINEARIZABLE,
  STALE,
  STALE_QUERY,
  timestampParameter,
  type Consistency,
  type Query,
} from '../http/request/query.ts';
import { writeProblem, type AnswerTarget } from '../http/response/answer.ts';
import { NOT_STALE } from '../http/response/revision-head.ts';
import { keyTextOf, writeVersion } from '../http/response/version-answer.ts';
import { fieldsParameter, projectedGet, projectionOf, requestedFields } from '../projected-reads.ts';
import { ONE_KEY_REQUEST } from './binary-request.ts';
import {
  array,
  AT,
  boolean,
  CONSISTENCY,
  CURSOR,
  DATA_HEADERS,
  FIELDS,
  IF_NONE_MATCH,
  inPath,
  json,
  LIMIT,
  MIN_REVISION,
  object,
  parameter,
  rawBody,
  READ_PROBLEMS,
  revision,
  string,
} from './openapi-parts.ts';
import type { Operation } from './operation.ts';
import { answerVersions, isVersionsQuery } from './versions.ts';

const WITH_VERSIONS = parameter(
  'versions',
  'list the retained versions of the key, newest first; use `limit` and `cursor` to page through them',
  {
    ...boolean,
    default: false,
  },
);
const RAW = parameter('raw', 'return only the value, without key and revision; cannot be combined with versions', {
  ...boolean,
  default: false,
});

const pastVersion = object(
  {
    value: {},
    valueBase64: string,
    contentType: string,
    revision,
    expiresAt: string,
    expired: {
      ...boolean,
      description:
        'true if this version ended because its time to live ran out, and not because it was overwritten or deleted',
    },
    deleted: {
      ...boolean,
      description: 'true if this version records a deletion of the key, and therefore has no value',
    },
  },
  ['revision'],
);
const versionsPage = object(
  {
    key: string,
    versions: { ...array(pastVersion), description: 'the versions of the key, newest first' },
    minRevision: {
      ...revision,
      description: 'the oldest revision that the history still has; a read with `at` cannot go further back',
    },
    cursor: string,
  },
  ['key', 'versions', 'minRevision'],
);

/** Reads one key. */
export const GET: Operation<'get'> = {
  label: 'get',
  traffic: 'read',
  routes: [
    {
      method: 'get',
      path: KEY_PATH,
      right: 'keys',
      operationId: 'get',
      summary: 'Read a key, or list its versions',
      parameters: [AT, CONSISTENCY, MIN_REVISION, FIELDS, WITH_VERSIONS, LIMIT, CURSOR, RAW, IF_NONE_MATCH],
      responses: {
        200: {
          description:
            'The value. A raw value is returned with its content type. With versions=true, ' +
            'a page of at most 4 MiB of the retained versions.',
          headers: {
            ...DATA_HEADERS,
            Link: { schema: string, description: 'with versions=true, the URL of the next page (rel="next")' },
          },
          content: {
            ...json({
              oneOf: [
                object({ key: string, value: {}, revision, expiresAt: string }, ['key', 'value', 'revision']),
                versionsPage,
              ],
            }),
            '*/*': { schema: rawBody },
          },
        },
        304: { description: 'the key still has the revision given in If-None-Match', headers: DATA_HEADERS },
        ...READ_PROBLEMS,
      },
      pathParameter: inPath(
        'key',
        { ...string, minLength: 1 },
        '1 to 4,096 bytes of percent-encoded UTF-8; slashes need no encoding',
      ),
      head: {
        operationId: 'head',
        summary: 'Check whether a key exists',
        responses: {
          200: { description: 'the same headers as GET, without the body', headers: DATA_HEADERS },
          404: { description: 'the key does not exist' },
        },
      },
      handle: handleGet,
    },
  ],
  request: {
    ...ONE_KEY_REQUEST,
    isForwarded: true,
    handle(sink, { id }, fields) {
      const projection = projectionOf(requestedFields(fields));
      // Only the general path projects, so that the path for keys in memory stays short.
      if (projection === null) sink.get(id, fields.key ?? NO_BYTES, readOptionsOf(fields));
      else sink.requests.get(sink, id, fields.key ?? NO_BYTES, readOptionsOf(fields), projection);
    },
  },
};

/** What a request asks for, beside its key. */
interface GetParameters {
  readonly ifNoneMatch: string;
  readonly consistency: Consistency;
  readonly isRaw: boolean;
}

/**
 * Answers before it returns when the key is in memory and needs no confirmation. That path makes no promise and no
 * closure, and its body is a view of scratch memory.
 */
function handleGet(target: AnswerTarget, request: HttpRequest, query: Query): void {
  try {
    const { service } = target;
    const { key, headers, memory } = target.context;
    const path = request.getUrl();
    key.decode(path, KEY_OFFSET);
    target.details.key = key.text();
    let consistency = LINEARIZABLE;
    let isRaw = false;
    let at = 0;
    let projection: Projection | null = null;
    if (query === STALE_QUERY) consistency = STALE;
    else if (query.size > 0) {
      if (isVersionsQuery(query)) return answerVersions(target, query);
      isRaw = booleanParameter(query, 'raw');
      consistency = consistencyOf(query);
      at = timestampParameter(query, target.context);
      projection = projectionOf(fieldsParameter(query));
    }
    const parameters = { ifNoneMatch: headers.ifNoneMatch, consistency, isRaw };
    if (at !== 0 || projection !== null) return readLater(new Exchange(target), parameters, { at }, projection);
    // A request that has waited at the gate began too long ago to bound its staleness.
    const nowMs = target.isArriving === true ? target.startedMs : undefined;
    const outcome = withinBudget(service.tryGet(key.bytes, 0, key.length, consistency, nowMs), service, memory);
    target.partition = service.triedPartition;
    if (outcome === 'found' || outcome === 'absent') writeOutcome(target, outcome, parameters);
    else if (outcome === 'blocked') readLater(new Exchange(target), parameters, { at });
    else new HeldGet(new Exchange(target), path, parameters).waitFor(outcome);
  } catch (error) {
    writeProblem(target, error);
  }
}

/** Answers with what `tryGet` has just found for the key in the context's decoder. */
function writeOutcome(target: AnswerTarget, outcome: 'found' | 'absent', parameters: GetParameters): void {
  const { service, context } = target;
  const stalenessMs = parameters.consistency === LINEARIZABLE ? NOT_STALE : (service.stalenessMs ?? 0);
  if (outcome === 'absent') writeProblem(target, notFound(context.key.text(), stalenessMs));
  else writeVersion(target, context.key, service.found, parameters.ifNoneMatch, stalenessMs, parameters.isRaw);
}

/** A GET that waits for a confirmation, for the disk, or for both. Decoding the path again costs less than a copy. */
class HeldGet implements ConfirmationWaiter {
  readonly #exchange: Exchange;
  readonly #path: string;
  readonly #parameters: GetParameters;
  #awaited: ReadConfirmation | DiskRead | null = null;

  constructor(exchange: Exchange, path: string, parameters: GetParameters) {
    this.#exchange = exchange;
    this.#path = path;
    this.#parameters = parameters;
  }

  waitFor(awaited: ReadConfirmation | DiskRead): void {
    this.#awaited = awaited;
    if (awaited instanceof DiskRead) awaited.begin(() => this.#retry());
    else awaited.wait(this);
  }

  confirmationEnded(): void {
    this.#retry();
  }

  #retry(): void {
    const exchange = this.#exchange;
    if (!exchange.isOpen) return;
    const { service } = exchange;
    const { key, memory } = exchange.context;
    const { options } = this.#awaited!;
    try {
      key.decode(this.#path, KEY_OFFSET);
      const outcome = withinBudget(service.tryGet(key.bytes, 0, key.length, options), service, memory);
      if (outcome instanceof DiskRead) return this.waitFor(outcome);
      if (outcome !== 'found' && outcome !== 'absent') return readLater(exchange, this.#parameters, options);
      exchange.answerWith((target) => writeOutcome(target, outcome, this.#parameters));
    } catch (error) {
      exchange.fail(error);
    }
  }
}

/** Reads the key in the context's decoder. The read may wait for the disk, for another node, or for memory. */
function readLater(
  exchange: Exchange,
  parameters: GetParameters,
  { at, confirmation, diskRead }: ReadOptions,
  projection: Projection | null = null,
): void {
  const { ifNoneMatch, consistency, isRaw } = parameters;
  const { context, service } = exchange;
  const key = context.key.hashed(context.partitionCount);
  const { partition } = key;
  exchange.partition = partition;
  const keyBytes = { bytes: key.bytes, length: key.bytes.length };
  const isStale = consistency !== LINEARIZABLE;
  let stalenessMs = isStale ? 0 : NOT_STALE;
  const answer = (version: StoredVersion | null): void => {
    if (version === null) {
      exchange.fail(notFound(keyTextOf(keyBytes), stalenessMs));
      return;
    }
    exchange.answerWith((target) => writeVersion(target, keyBytes, viewOf(version), ifNoneMatch, stalenessMs, isRaw));
  };
  const options: ReadOptions = isStale
    ? { at, confirmation, diskRead, caller: exchange, onStaleness: (ms) => (stalenessMs = ms), ...consistency }
    : { at, confirmation, diskRead, caller: exchange };
  const read = (): Promise<StoredVersion | null> => projectedGet(service.get(key, options), projection);
  const answerWithinBudget = (version: StoredVersion | null): void => {
    if (isLarge(version)) exchange.failOn(sendLargeVersion(exchange, version, read, answer));
    else answer(version);
  };
  read().then(answerWithinBudget, (error: unknown) => exchange.fail(error));
}

function notFound(key: string, stalenessMs: number): CairnError {
  const details = stalenessMs === NOT_STALE ? {} : { extra: { stalenessMs } };
  // The key "range" has the same path as ranges.
  const hint = key === 'range' ? '; to read a range, add a parameter such as "prefix=" (all keys)' : '';
  return new CairnError('key_not_found', `there is no key ${JSON.stringify(key)}${hint}`, details);
}
