import { invalidRequest, errorOrThrow, CairnError } from '../../../base/errors.ts';
import { mediaTypeOf } from '../../../base/media-type.ts';
import { jsonProblem, OPEN_BRACE, SPACE, type JsonScanner } from '../../../encoding/codec/json-scan.ts';
import { storedType } from '../../../encoding/codec/stored-type.ts';
import { JsonText } from '../../../encoding/json/json-text.ts';
import { NEVER, type Expiry, type Put } from '../../../database/commands/command.ts';
import { needsWrite } from '../../../database/commands/command-spec.ts';
import { hashKey, type Key } from '../../../database/commands/key.ts';
import { putOf } from '../../../database/commands/put.ts';
import { contentTypeProblem, keyLengthProblem, valueProblem } from '../../../database/commands/write-limits.ts';
import { MAX_USER_KEY_BYTES } from '../../../storage/lsm/row-key.ts';
import type { HttpRequest } from '../../../ports/http.ts';
import { conditionProblem, NO_BYTES, ttlProblem, type CommandChecks, type FieldsOf } from '../binary/requests.ts';
import { Exchange } from '../http/exchange.ts';
import { readBody } from '../http/request/body.ts';
import { writeCondition } from '../http/request/conditions.ts';
import { checkRawContentType, isJsonContentType } from '../http/request/content-type.ts';
import { KEY_OFFSET, KEY_PATH } from '../http/request/key.ts';
import type { Query } from '../http/request/query.ts';
import { parseTtl } from '../http/request/ttl.ts';
import type { AnswerTarget } from '../http/response/answer.ts';
import { answerWritten } from '../http/response/written-answer.ts';
import { prefixed, throwIf } from '../problem.ts';
import { commandRequest, ONE_KEY_REQUEST } from './binary-request.ts';
import {
  header,
  IDEMPOTENCY_KEY,
  IF_MATCH,
  IF_NONE_MATCH,
  json,
  object,
  ok,
  parameter,
  problem,
  rawBody,
  REUSED,
  ttl,
  WRITE_PROBLEMS,
  written,
} from './openapi-parts.ts';
import type { Operation } from './operation.ts';

const FIRST_OF_BYTE_ORDER_MARK = 0xef;
/** A look at the first member costs the same for a value of any size. */
const HEAD_BYTES = 64;
/** The groups are a byte order mark in Latin-1, and the first name. */
const ENVELOPE_START = /^(\xef\xbb\xbf)?\s*\{\s*"(\w+)"\s*:/;
/** "value", "ttl", and what people write instead of "ttl". Keyv's own data has "value" and "expires". */
const ENVELOPE_NAME = /^(?:value|(?:ttl|TTL|expir(?!e[sd]$))\w*|ex|EX|maxAge|max_age|timeToLive|time_to_live)$/;
const BYTES_TYPE = 'application/octet-stream';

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
      parameters: [
        parameter('ttl', 'seconds until the key expires, or a duration such as 10m; not with a `ttl` in the body', ttl),
        IF_MATCH,
        IF_NONE_MATCH,
        IDEMPOTENCY_KEY,
        header(
          'Prefer',
          'with return=representation, the response includes the new value; ' +
            'with handling=lenient, a raw value may be {"value": ...}',
        ),
      ],
      requestBody: {
        required: true,
        content: {
          ...json(object({ value: {}, ttl }, ['value'])),
          '*/*': { schema: rawBody },
        },
      },
      responses: {
        200: ok('the value is stored', written),
        415: problem('unsupported_media_type: for example a Content-Encoding, or {"value": ...} sent as text/plain'),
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

function handlePut(target: AnswerTarget, request: HttpRequest, query: Query): void {
  const exchange = new Exchange(target);
  const { headers, key, limits, partitionCount } = target.context;
  try {
    // Copies the key: other requests may use the decoder before the body is complete.
    key.decode(request.getUrl(), KEY_OFFSET);
    const early = key.hashed(partitionCount);
    exchange.partition = early.partition;
    exchange.details.key = early.bytes;
    const { contentType, isLenient } = headers;
    const isJson = isJsonContentType(contentType);
    if (!isJson) checkRawContentType(contentType);
    const condition = writeCondition(target);
    const expiry = expiryOf(query);
    const { maxValueBytes } = limits;
    exchange.checkBeforeContinue(needsWrite, early);
    readBody(
      exchange,
      isJson ? maxValueBytes + ENVELOPE_BYTES : maxValueBytes,
      (body) => {
        const placed = exchange.placed(early, partitionCount);
        if (isJson) return putJson(exchange, placed, body, { expiry, condition });
        if (!isLenient) refuseEnvelope(body, contentType);
        write(exchange, placed, { value: body, contentType, expiry, condition });
      },
      !isJson,
    );
  } catch (error) {
    exchange.fail(error);
  }
}

/** As in the body, 0 is rejected: a caller that computes the remaining time does not mean "never" by it. */
function expiryOf(query: Query): Expiry {
  const text = query.get('ttl');
  return text === undefined ? NEVER : { ttlSeconds: parseTtl(JSON.stringify(text)), expiresAtMs: 0 };
}

function refuseEnvelope(body: Uint8Array, contentType: string): void {
  if (mayBeginObject(body) && mediaTypeOf(contentType) !== BYTES_TYPE && isEnvelope(body)) {
    throw new CairnError(
      'unsupported_media_type',
      `the body is {"value": ...}, but the Content-Type ${contentType} would store all of it as raw bytes; ` +
        `send application/json to store its "value", with a "ttl" if it should expire. ` +
        `To store these bytes, send ${BYTES_TYPE}, or add the header Prefer: handling=lenient`,
    );
  }
}

function putJson(exchange: Exchange, key: Key, body: Uint8Array, given: Pick<Put, 'expiry' | 'condition'>): void {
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
        if (given.expiry !== NEVER) throw invalidRequest('both the URL and the body have a ttl; remove one of them');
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
  const expiry = ttlSeconds === 0 ? given.expiry : { ttlSeconds, expiresAtMs: 0 };
  const value = body.subarray(valueStart, valueEnd);
  write(exchange, key, { value, contentType: '', expiry, condition: given.condition });
}

/** Names each member, as a spread would take 0.4 us. */
function write(
  exchange: Exchange,
  key: Key,
  { value, contentType, expiry, condition }: Omit<Put, 'kind' | 'key'>,
): void {
  exchange.write({ kind: 'put', key, value, contentType, expiry, condition }, (outcome) =>
    answerWritten(exchange, key, outcome),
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
  const contentType = storedType(put.contentType, value);
  return (
    contentTypeProblem(contentType) ??
    keyLengthProblem(put.key?.length ?? 0) ??
    ttlProblem(put.fractionalTtlSeconds ?? 0, 'fractional_ttl_seconds') ??
    conditionProblem(put.condition) ??
    valueProblem(value.length, maxValueBytes) ??
    (contentType === '' ? checkJson(value, 0, value.length) : null)
  );
}

/** The first byte spares most raw values any further test. */
function mayBeginObject(body: Uint8Array): boolean {
  const first = body[0] ?? 0;
  return first === OPEN_BRACE || first <= SPACE || first === FIRST_OF_BYTE_ORDER_MARK;
}

/** Whether the bytes are the JSON body of a PUT. A document with other members, such as a "unit", is ordinary data. */
function isEnvelope(body: Uint8Array): boolean {
  const head = Buffer.from(body.buffer, body.byteOffset, Math.min(body.length, HEAD_BYTES)).toString('latin1');
  const start = ENVELOPE_START.exec(head);
  if (start === null || !ENVELOPE_NAME.test(start[2]!)) return false;
  const json = body.subarray(start[1]?.length ?? 0);
  if (jsonProblem(json, 0, json.length) !== null) return false;
  const text = new JsonText(json, 1);
  const names = text.children(0);
  return (
    names.some((name) => text.isAscii(name, 'value')) && names.every((name) => ENVELOPE_NAME.test(text.string(name)))
  );
}
