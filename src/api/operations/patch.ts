import { CairnError } from '../../base/errors.js';
import { parseDuration } from '../../base/times.js';
import { MAX_TTL_SECONDS, MIN_TTL_SECONDS, type Expiry } from '../../commands/command.js';
import type { Patch } from '../../commands/patch.js';
import { ROUTE_PATCH } from '../../observability/metrics.js';
import type { AnswerTarget } from '../http/response/answer.js';
import { readBody } from '../http/request/body.js';
import { writeCondition } from '../http/request/conditions.js';
import { mediaTypeOf } from '../http/request/content-type.js';
import { Exchange } from '../http/exchange.js';
import { KEY_OFFSET } from './get.js';
import type { Query } from '../http/request/query.js';
import type { Route } from '../http/routes.js';
import type { HttpRequest } from '../../ports/http.js';
import { answerWritten } from '../http/response/written-answer.js';

const MERGE_PATCH = 'application/merge-patch+json';
const JSON_PATCH = 'application/json-patch+json';

export const PATCH: Route = {
  metric: ROUTE_PATCH,
  right: 'keys',
  parameters: new Set(['ttl']),
  honouredHeaders: new Set(['if-match', 'if-none-match', 'idempotency-key']),
  takesBody: true,
  handle: handlePatch,
};

function handlePatch(target: AnswerTarget, request: HttpRequest, query: Query): void {
  const exchange = new Exchange(target);
  const { headers, key, limits, partitionCount } = target.context;
  try {
    key.decode(request.getUrl(), KEY_OFFSET);
    const placed = key.placed(partitionCount);
    const keyJson = key.jsonText();
    exchange.partition = placed.partition;
    const format = formatOf(headers.contentType);
    const condition = writeCondition(target);
    const expiry = expiryParameter(query);
    readBody(exchange, limits.maxValueBytes, (patch) => {
      exchange.write({ kind: 'patch', key: placed, format, patch, expiry, condition }, (outcome) =>
        answerWritten(exchange, { key: placed, keyJson }, outcome),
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
  const expected = `expected ${MERGE_PATCH} or ${JSON_PATCH}`;
  throw new CairnError('unsupported_media_type', `Content-Type: ${expected}, found ${JSON.stringify(contentType)}`);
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
  throw new CairnError('invalid_request', `ttl: expected ${expected}, found "${text.slice(0, 40)}"`);
}
