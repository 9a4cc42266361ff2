import { CairnError } from '../../../base/errors.ts';
import type { ResponseFields } from '../../../encoding/codec/client-protocol.ts';
import { ByteWriter } from '../../../encoding/codec/items/byte-writer.ts';
import { writeVersionMembers } from '../../../encoding/codec/items/list-item.ts';
import { viewOf, type StoredVersion } from '../../../encoding/codec/versions.ts';
import type { Projection } from '../../../encoding/json/query/projection.ts';
import { keyLengthProblem, tooManyKeys } from '../../../database/commands/write-limits.ts';
import type { HttpRequest } from '../../../ports/http.ts';
import { withResponseMemory, type ResponseMemory } from '../../../ports/response-memory.ts';
import type { MultiGetResult, ReadOptions } from '../../../database/reads/scan.ts';
import type { Service } from '../../../database/service/service.ts';
import { readOptionsOf, stalenessField, versionFields } from '../binary/requests.ts';
import { answerTooLarge, trackRead } from '../binary/unary-requests.ts';
import type { Exchange } from '../http/exchange.ts';
import { receiveJson } from '../http/request/body.ts';
import { readKeyList, type RequestedKey } from '../http/request/key-list.ts';
import { clip, keyBytes } from '../http/request/key.ts';
import {
  consistencyOf,
  LINEARIZABLE,
  stalenessHeader,
  timestampParameter,
  type Consistency,
  type Query,
} from '../http/request/query.ts';
import type { AnswerTarget } from '../http/response/answer.ts';
import { prefixed, throwIf } from '../problem.ts';
import { fieldsParameter, projectionOf, requestedFields } from '../projected-reads.ts';
import { NO_NAMES, type Session } from './binary-request.ts';
import {
  AT,
  CONSISTENCY,
  FIELDS,
  item,
  keyList,
  LIST_HEADERS,
  MIN_REVISION,
  ok,
  READ_PROBLEMS,
  results,
} from './openapi-parts.ts';
import type { Operation } from './operation.ts';

/** Keys that are read at once. This bounds the memory for a batch of large values. */
const READ_CHUNK_KEYS = 64;
/** About the size of a result in JSON, without its value. */
const MEMBER_BYTES = 128;

/** Reads many keys at one read timestamp. */
export const MULTI_GET: Operation<'multiGet'> = {
  label: 'batch_get',
  traffic: 'read',
  routes: [
    {
      method: 'post',
      path: '/api/v1/kv/batch/get',
      right: 'keys',
      operationId: 'batchGet',
      summary: 'Read several keys',
      parameters: [AT, CONSISTENCY, MIN_REVISION, FIELDS],
      requestBody: keyList,
      responses: {
        200: ok('the values, all read from one snapshot', results({ oneOf: [item, { type: 'null' }] }), LIST_HEADERS),
        ...READ_PROBLEMS,
      },
      isRead: true,
      handle: handleBatchGet,
    },
  ],
  request: {
    label: 'multi_get',
    cost: ({ keys }) => Math.max(1, keys?.length ?? 0),
    audited: NO_NAMES,
    isForwarded: false,
    handle(session, { id }, fields) {
      const keys = fields.keys ?? [];
      const options = readOptionsOf(fields);
      const projection = projectionOf(requestedFields(fields));
      for (const key of keys) throwIf(keyLengthProblem(key.length));
      const { maxBatchKeys, maxFrameBytes } = session.host.limits;
      if (keys.length > maxBatchKeys) throw tooManyKeys(keys.length, maxBatchKeys);
      session.detailsOf(id)?.noteKeys(keys, (key) => key);
      const answered = withResponseMemory(session, maxFrameBytes, (memory) =>
        sendMany(session, id, keys, options, memory, projection),
      );
      trackRead(session, id, -1, answered);
    },
  },
};

function handleBatchGet(target: AnswerTarget, _request: HttpRequest, query: Query): void {
  const at = timestampParameter(query, target.context);
  const consistency = consistencyOf(query);
  const projection = projectionOf(fieldsParameter(query));
  receiveJson(target, (exchange, body) => {
    const { context } = exchange;
    const requested = readKeyList(context, body);
    for (const { key, error } of requested) if (error !== null) throw prefixed(`${JSON.stringify(clip(key))}: `, error);
    exchange.allowance?.charge(requested.length);
    exchange.details.noteKeys(requested, ({ key }) => key);
    const attempt = (memory: ResponseMemory): Promise<void> =>
      read(exchange, requested, at, consistency, memory, projection);
    exchange.failOn(withResponseMemory(exchange, context.limits.maxBodyBytes, attempt));
  });
}

/** Answers an HTTP request. */
async function read(
  exchange: Exchange,
  requested: readonly RequestedKey[],
  at: number,
  consistency: Consistency,
  memory: ResponseMemory,
  projection: Projection | null,
): Promise<void> {
  const { context } = exchange;
  const keys = requested.map(({ key }) => keyBytes(key));
  const writer = new ByteWriter(4096);
  writer.ascii('{"results":{');
  let stalenessMs: number | undefined;
  let timestamp = at;
  let versions: readonly (StoredVersion | null)[] = [];
  let start = 0;
  let next = 0;
  for (const [index, { key }] of requested.entries()) {
    if (index > 0) writer.ascii(',');
    writer.utf8(JSON.stringify(key));
    writer.ascii(':');
    if (next === versions.length) {
      const result = await readChunk(exchange.service, keys, start, consistency, timestamp, memory, projection);
      if (!exchange.isOpen) return;
      if (start === 0) stalenessMs = result.stalenessMs;
      start += READ_CHUNK_KEYS;
      next = 0;
      versions = result.versions;
      timestamp = result.revision;
      // One allocation for the chunk leaves less garbage than repeated doubling.
      const valueBytes = Math.min(memory.bytes, context.limits.maxBodyBytes) - writer.length;
      if (valueBytes > 0) writer.room(valueBytes + versions.length * MEMBER_BYTES);
    }
    const version = versions[next++]!;
    if (version === null) {
      writer.ascii('null');
    } else {
      exchange.details.noteValue(index, version.value.length);
      writer.ascii('{');
      writeVersionMembers(writer, viewOf(version));
      writer.ascii('}');
    }
    if (writer.length > context.limits.maxBodyBytes) {
      throw new CairnError(
        'too_large',
        `the requested values exceed the response limit of ${context.limits.maxBodyBytes} bytes; ask for fewer keys`,
        {
          extra: { limitBytes: context.limits.maxBodyBytes },
        },
      );
    }
  }
  writer.ascii('}}');
  const staleness = stalenessHeader(consistency !== LINEARIZABLE, stalenessMs);
  const headers = `application/json${context.dataHeaders(-1)}${staleness}`;
  memory.growTo(writer.length);
  exchange.answer(200, headers, writer.view());
}

/** Answers a request of the binary protocol. */
async function sendMany(
  session: Session,
  id: number,
  keys: readonly Uint8Array[],
  options: ReadOptions,
  memory: ResponseMemory,
  projection: Projection | null,
): Promise<void> {
  const { service, host } = session;
  const { maxFrameBytes } = host.limits;
  let revision = options.at;
  let stalenessMs = 0;
  let valueBytes = 0;
  const details = session.detailsOf(id);
  const versions: NonNullable<ResponseFields['get']>[] = [];
  do {
    const result = await readChunk(service, keys, versions.length, options, revision, memory, projection);
    if (versions.length === 0) stalenessMs = stalenessField(result.stalenessMs);
    revision = result.revision;
    for (const version of result.versions) {
      valueBytes += version?.value.length ?? 0;
      details?.noteValue(versions.length, version?.value.length);
      versions.push(versionFields(version));
    }
    if (valueBytes > maxFrameBytes) throw answerTooLarge(maxFrameBytes);
    memory.growTo(valueBytes);
  } while (versions.length < keys.length);
  session.answerWithin({ id, multiGet: { revision, versions, stalenessMs } }, memory.share);
}

/** The first chunk chooses the read timestamp, also for the partitions of the other chunks. */
function readChunk(
  service: Service,
  keys: readonly Uint8Array[],
  start: number,
  options: Omit<ReadOptions, 'at'>,
  at: number,
  memory: ResponseMemory,
  projection: Projection | null,
): Promise<MultiGetResult> {
  const isWhole = keys.length <= READ_CHUNK_KEYS;
  const chunk = isWhole ? keys : keys.slice(start, start + READ_CHUNK_KEYS);
  const read = { at, everywhere: options.everywhere === true || !isWhole, memory };
  const keptBytes = memory.bytes;
  const reading = service.multiGet(chunk, options.consistency === undefined ? read : { ...options, ...read });
  if (projection === null) return reading;
  return reading.then((result) => {
    const versions = result.versions.map((version) => projection.ofVersion(version));
    // The whole values are dropped here, so the next chunk can use their memory.
    memory.bytes = versions.reduce((sum, version) => sum + (version?.value.length ?? 0), keptBytes);
    return { ...result, versions };
  });
}
