import { invalidRequest, CairnError } from '../../../base/errors.ts';
import { mediaTypeOf } from '../../../base/media-type.ts';
import { MAX_TTL_SECONDS, MIN_TTL_SECONDS, parseDuration } from '../../../base/times.ts';
import { validateJson } from '../../../encoding/codec/json-scan.ts';
import { JsonText } from '../../../encoding/json/json-text.ts';
import type { Expiry, Patch } from '../../../database/commands/command.ts';
import { needsReadAndWrite } from '../../../database/commands/command-spec.ts';
import { hashKey } from '../../../database/commands/key.ts';
import { PATCH_FORMATS, patchOf } from '../../../database/commands/patch.ts';
import { keyLengthProblem, valueProblem } from '../../../database/commands/write-limits.ts';
import type { HttpRequest } from '../../../ports/http.ts';
import { conditionProblem, ttlProblem, type CommandChecks, type FieldsOf } from '../binary/requests.ts';
import { Exchange } from '../http/exchange.ts';
import { readBody } from '../http/request/body.ts';
import { writeCondition } from '../http/request/conditions.ts';
import { isJsonContentType } from '../http/request/content-type.ts';
import { KEY_OFFSET, KEY_PATH } from '../http/request/key.ts';
import { booleanParameter, type Query } from '../http/request/query.ts';
import type { AnswerTarget } from '../http/response/answer.ts';
import { answerWritten } from '../http/response/written-answer.ts';
import { throwIf } from '../problem.ts';
import { commandRequest, ONE_KEY_REQUEST } from './binary-request.ts';
import {
  boolean,
  durationSchema,
  header,
  IDEMPOTENCY_KEY,
  IF_MATCH,
  IF_NONE_MATCH,
  jsonPatch,
  mergePatch,
  ok,
  parameter,
  problem,
  REUSED,
  update,
  UPSERT,
  WRITE_PROBLEMS,
  written,
} from './openapi-parts.ts';
import type { Operation } from './operation.ts';

const MERGE_PATCH = 'application/merge-patch+json';
const JSON_PATCH = 'application/json-patch+json';
const PATCH_TYPES = `${MERGE_PATCH} or ${JSON_PATCH}`;
const EMPTY_UPDATE = Buffer.from('{"$set":{}}');

/** Changes a JSON value by a merge patch (RFC 7396), a JSON patch (RFC 6902) or an update. */
export const PATCH: Operation<'patch'> = {
  label: 'patch',
  traffic: 'write',
  routes: [
    {
      method: 'patch',
      path: KEY_PATH,
      right: 'keys',
      operationId: 'patch',
      summary: 'Patch or update a JSON value',
      description:
        'The Content-Type selects the kind of change. With application/json, the body is an update, and {} changes ' +
        'only the expiry. A merge patch creates the key if it is absent.',
      parameters: [
        parameter(
          'ttl',
          'seconds until the key expires, or a duration such as 10m; 0 for never; by default the expiry is unchanged',
          {
            ...durationSchema,
            minimum: 0,
            maximum: 1e9,
          },
        ),
        parameter('upsert', `${UPSERT}; a patch rejects this parameter`, boolean),
        IF_MATCH,
        IF_NONE_MATCH,
        IDEMPOTENCY_KEY,
        header('Prefer', 'with return=representation, the response includes the new value'),
      ],
      requestBody: {
        required: true,
        // RFC 7396 allows any JSON. Describing only objects keeps generated clients from sending a JSON patch as one.
        content: {
          [MERGE_PATCH]: { schema: mergePatch },
          [JSON_PATCH]: { schema: jsonPatch },
          'application/json': { schema: update },
        },
      },
      responses: {
        200: ok('the patch is applied', written),
        404: problem(
          'key_not_found: a JSON patch, an update without upsert, or an empty patch with a ttl, requires an existing key',
        ),
        415: problem('unsupported_media_type: a merge patch and a JSON patch need their own Content-Type'),
        422: problem(
          'patch_failed: the patch cannot be applied at `path`; schema_violation: ' +
            `the result does not fit its schema; ${REUSED}`,
        ),
        ...WRITE_PROBLEMS,
      },
      handle: handlePatch,
    },
  ],
  request: commandRequest({
    ...ONE_KEY_REQUEST,
    decode(fields, checks) {
      throwIf(patchProblem(fields, checks));
      return {
        command: patchOf(hashKey(fields.key!, checks.partitionCount), fields),
        returnsValues: fields.returnValue === true,
      };
    },
  }),
};

function handlePatch(target: AnswerTarget, request: HttpRequest, query: Query): void {
  const exchange = new Exchange(target);
  const { headers, key, limits, partitionCount } = target.context;
  try {
    key.decode(request.getUrl(), KEY_OFFSET);
    const early = key.hashed(partitionCount);
    exchange.partition = early.partition;
    exchange.details.key = early.bytes;
    const format = formatOf(headers.contentType);
    const upsert = query.get('upsert') === undefined ? {} : { upsert: booleanParameter(query, 'upsert') };
    const condition = writeCondition(target);
    const expiry = expiryParameter(query);
    exchange.checkBeforeContinue(needsReadAndWrite, early);
    readBody(exchange, limits.maxValueBytes, (body) => {
      const isTouch = expiry !== null && upsert.upsert === undefined;
      const change = format === 'update' ? updateOf(body, isTouch) : { format, patch: body };
      const hashed = exchange.placed(early, partitionCount);
      exchange.write({ kind: 'patch', key: hashed, ...change, ...upsert, expiry, condition }, (outcome) =>
        answerWritten(exchange, hashed, outcome),
      );
    });
  } catch (error) {
    exchange.fail(error);
  }
}

function formatOf(contentType: string): Patch['format'] {
  const type = mediaTypeOf(contentType);
  if (type === MERGE_PATCH) return 'merge';
  if (type === JSON_PATCH) return 'json';
  if (isJsonContentType(contentType)) return 'update';
  const expected = `expected application/json, ${PATCH_TYPES}`;
  throw new CairnError('unsupported_media_type', `Content-Type: ${expected}, found ${JSON.stringify(contentType)}`);
}

/** Plain JSON is an update. A list, or an object without operators, is a patch that lacks its type. */
function updateOf(body: Uint8Array, isTouch: boolean): Pick<Patch, 'format' | 'patch'> {
  validateJson(body, 0, body.length);
  const text = new JsonText(body, 1);
  const names = text.isObject(0) ? text.children(0) : null;
  // Every cluster version can change an expiry with the empty merge patch, whereas an update needs version 21.
  if (names?.length === 0)
    return isTouch ? { format: 'merge', patch: body } : { format: 'update', patch: EMPTY_UPDATE };
  if (text.isArray(0) || names?.every((name) => !text.string(name).startsWith('$'))) {
    const problem = 'a body of plain JSON is an update, such as {"$set":{"age":31}}, but this body has no operators';
    throw new CairnError('unsupported_media_type', `${problem}. For a patch, send the Content-Type ${PATCH_TYPES}`);
  }
  return { format: 'update', patch: body };
}

/** `?ttl=`. Null when it is missing: the key keeps its expiry. 0: the key never expires. */
function expiryParameter(query: Query): Expiry | null {
  const text = query.get('ttl');
  if (text === undefined) return null;
  const ttlSeconds = parseDuration(text, 's');
  if (ttlSeconds === 0 || (ttlSeconds >= MIN_TTL_SECONDS && ttlSeconds <= MAX_TTL_SECONDS)) {
    return { ttlSeconds, expiresAtMs: 0 };
  }
  const expected = `0 for never, or seconds from ${MIN_TTL_SECONDS} to ${MAX_TTL_SECONDS}, or a duration such as 10m`;
  throw invalidRequest(`ttl: expected ${expected}, found "${text.slice(0, 40)}"`);
}

export function patchProblem(fields: FieldsOf<'patch'>, { limits }: CommandChecks): CairnError | null {
  const { key, patch, format, condition, ttlSeconds } = fields;
  if (PATCH_FORMATS[format ?? 0] === undefined) {
    return invalidRequest(
      `unknown patch format ${format}; use 0 for a merge patch, 1 for a JSON patch or 2 for an update`,
    );
  }
  return (
    keyLengthProblem(key?.length ?? 0) ??
    ttlProblem(ttlSeconds ?? 0, 'ttl_seconds') ??
    conditionProblem(condition) ??
    valueProblem(patch?.length ?? 0, limits.maxValueBytes)
  );
}
