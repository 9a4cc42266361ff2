import { OPEN_BRACE, SPACE } from '../../../encoding/codec/json-scan.js';
import { invalidRequest, errorOrThrow, type CairnError } from '../../../base/errors.js';
import type { JsonScanner } from '../../../encoding/codec/json-scan.js';
import { NEVER, type Put } from '../../../database/commands/command.js';
import type { Condition } from '../../../database/commands/condition.js';
import { needsWrite } from '../../../database/commands/command-spec.js';
import { hashKey } from '../../../database/commands/key.js';
import { putOf, storedType } from '../../../database/commands/put.js';
import { contentTypeProblem, keyLengthProblem, valueProblem } from '../../../database/commands/write-limits.js';
import { MAX_USER_KEY_BYTES } from '../../../storage/lsm/row-key.js';
import type { HttpRequest } from '../../../ports/http.js';
import { conditionProblem, NO_BYTES, ttlProblem, type CommandChecks, type FieldsOf } from '../binary/requests.js';
import { Exchange } from '../http/exchange.js';
import { readBody } from '../http/request/body.js';
import { writeCondition } from '../http/request/conditions.js';
import { checkRawContentType, isJsonContentType, mediaTypeOf } from '../http/request/content-type.js';
import { KEY_OFFSET, KEY_PATH } from '../http/request/key.js';
import { parseTtl } from '../http/request/ttl.js';
import type { AnswerTarget } from '../http/response/answer.js';
import { answerWritten, type WrittenKey } from '../http/response/written-answer.js';
import { prefixed, throwIf } from '../problem.js';
import { commandRequest, ONE_KEY_REQUEST } from './binary-request.js';
import {
  IDEMPOTENCY_KEY,
  IF_MATCH,
  IF_NONE_MATCH,
  json,
  object,
  ok,
  PREFER,
  problem,
  rawBody,
  REUSED,
  ttl,
  WRITE_PROBLEMS,
  written,
} from './openapi-parts.js';
import type { Operation } from './operation.js';

const FIRST_OF_BYTE_ORDER_MARK = 0xef;
/** A look at the first member costs the same for a value of any size. */
const HEAD_BYTES = 64;
const ENVELOPE_START = /^\s*\{\s*"(?:value|ttl)"\s*:/;
/** `fetch()` sends the first for a string, and people guess the second. */
const MISTAKEN_TYPE = /^text\/(?:plain|json)\s*(?:;|$)/i;

/** What a body may have beyond its value: names, braces, the ttl and white space. */
const ENVELOPE_BYTES = MAX_USER_KEY_BYTES + 1024;

const VIOLATION = problem(
  `schema_violation: violations lists where the value does not fit the schema of its prefix; ${REUSED}`,
);

/** Stores the value of one key. */
export const PUT: Operation<'put'> = {
  label: 'put',
  traffic: 'write',
  routes: [
    {
      method: 'put',
      path: KEY_PATH,
      right: 'keys',
      operationId: 'put',
      summary: 'Write a key',
      parameters: [IF_MATCH, IF_NONE_MATCH, IDEMPOTENCY_KEY, PREFER],
      requestBody: {
        required: true,
        content: {
          ...json(object({ value: {}, ttl }, ['value'])),
          '*/*': { schema: rawBody },
        },
      },
      responses: {
        200: ok('the value is stored', written),
        415: problem('unsupported_media_type'),
        422: VIOLATION,
        ...WRITE_PROBLEMS,
      },
      handle: handlePut,
    },
  ],
  request: commandRequest({
    ...ONE_KEY_REQUEST,
    decode(fields, checks) {
      throwIf(putProblem(fields, checks));
      return { command: putOf(hashKey(fields.key!, checks.partitionCount), fields) };
    },
  }),
};

function handlePut(target: AnswerTarget, request: HttpRequest): void {
  const exchange = new Exchange(target);
  const { headers, key, limits, partitionCount } = target.context;
  try {
    // Copies the key: other requests may use the decoder before the body is complete.
    key.decode(request.getUrl(), KEY_OFFSET);
    const early = key.hashed(partitionCount);
    exchange.partition = early.partition;
    exchange.details.key = early.bytes;
    const { contentType } = headers;
    const isJson = isJsonContentType(contentType);
    if (!isJson) checkRawContentType(contentType);
    const condition = writeCondition(target);
    const { maxValueBytes } = limits;
    exchange.checkBeforeContinue(needsWrite, early);
    readBody(
      exchange,
      isJson ? maxValueBytes + ENVELOPE_BYTES : maxValueBytes,
      (body) => {
        const put: WrittenKey = { key: exchange.placed(early, partitionCount) };
        if (isJson) putJson(exchange, put, body, condition);
        else putRaw(exchange, put, { value: body, contentType, expiry: NEVER, condition });
      },
      !isJson,
    );
  } catch (error) {
    exchange.fail(error);
  }
}

function putRaw(exchange: Exchange, put: WrittenKey, raw: Omit<Put, 'kind' | 'key'>): void {
  const hint = envelopeHint(raw.contentType, raw.value);
  write(exchange, hint === null ? put : { ...put, hint }, raw);
}

function putJson(exchange: Exchange, put: WrittenKey, body: Uint8Array, condition: Condition | null): void {
  const { scanner, limits } = exchange.context;
  scanner.reset(body, 0, body.length);
  let valueStart = -1;
  let valueEnd = 0;
  let ttlSeconds = 0;
  try {
    scanner.enterObject();
  } catch (error) {
    // The usual mistake is to send the value alone.
    throw prefixed(`${EXPECTED}; `, errorOrThrow(error));
  }
  while (scanner.nextMember()) {
    switch (envelopeMember(scanner, body)) {
      case 'value':
        if (valueStart !== -1) throw repeated('value');
        scanner.value();
        valueStart = scanner.valueStart;
        valueEnd = scanner.valueEnd;
        break;
      case 'ttl':
        if (ttlSeconds !== 0) throw repeated('ttl');
        scanner.value();
        ttlSeconds = parseTtl(scanner.valueText());
        break;
    }
  }
  scanner.finish();
  scanner.release();
  if (valueStart === -1) {
    throw invalidRequest(`${EXPECTED}, found no "value"`);
  }
  throwIf(valueProblem(valueEnd - valueStart, limits.maxValueBytes));
  const expiry = ttlSeconds === 0 ? NEVER : { ttlSeconds, expiresAtMs: 0 };
  write(exchange, put, { value: body.subarray(valueStart, valueEnd), contentType: '', expiry, condition });
}

/** Names each member, as a spread would take 0.4 us. */
function write(
  exchange: Exchange,
  written: WrittenKey,
  { value, contentType, expiry, condition }: Omit<Put, 'kind' | 'key'>,
): void {
  const { key } = written;
  exchange.write({ kind: 'put', key, value, contentType, expiry, condition }, (outcome) =>
    answerWritten(exchange, written, outcome),
  );
}

const EXPECTED = 'the body: expected {"value": ..., "ttl"?: seconds}';

const VALUE = Buffer.from('value');
const TTL = Buffer.from('ttl');

function envelopeMember(scanner: JsonScanner, body: Uint8Array): 'value' | 'ttl' {
  if (nameIs(scanner, body, VALUE)) return 'value';
  if (nameIs(scanner, body, TTL)) return 'ttl';
  const name = scanner.name();
  // The body may write the same names with escapes.
  if (name === 'value' || name === 'ttl') return name;
  throw invalidRequest(`${EXPECTED}, found a member ${JSON.stringify(name)}`);
}

function nameIs(scanner: JsonScanner, body: Uint8Array, name: Uint8Array): boolean {
  const start = scanner.nameStart;
  if (scanner.nameEnd - start !== name.length) return false;
  for (let i = 0; i < name.length; i++) if (body[start + i] !== name[i]) return false;
  return true;
}

function repeated(name: string): CairnError {
  return invalidRequest(`the body: "${name}" appears twice`);
}

export function putProblem(
  put: FieldsOf<'put'>,
  { limits: { maxValueBytes }, checkJson }: CommandChecks,
): CairnError | null {
  const value = put.value ?? NO_BYTES;
  const contentType = storedType(put.contentType);
  return (
    contentTypeProblem(contentType) ??
    keyLengthProblem(put.key?.length ?? 0) ??
    ttlProblem(put.fractionalTtlSeconds ?? 0, 'fractional_ttl_seconds') ??
    conditionProblem(put.condition) ??
    valueProblem(value.length, maxValueBytes) ??
    (contentType === '' ? checkJson(value, 0, value.length) : null)
  );
}

/** What to tell a client whose raw value was probably meant as {"value": ...}; null for others. */
function envelopeHint(contentType: string, value: Uint8Array): string | null {
  const first = value.length === 0 ? 0 : value[0]!;
  if (first !== OPEN_BRACE && first > SPACE && first !== FIRST_OF_BYTE_ORDER_MARK) return null;
  if (!MISTAKEN_TYPE.test(contentType)) return null;
  const head = Buffer.from(value.buffer, value.byteOffset, Math.min(value.length, HEAD_BYTES)).toString('utf8');
  if (!ENVELOPE_START.test(head)) return null;
  return (
    `the whole body was stored as bytes that never expire, as its Content-Type is ${mediaTypeOf(contentType)}; ` +
    'send Content-Type: application/json to store its "value" with its "ttl"'
  );
}
