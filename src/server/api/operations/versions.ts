import { compareBytes, copyBytes } from '../../../base/bytes.ts';
import { invalidRequest, CairnError } from '../../../base/errors.ts';
import { ALL_KEYS } from '../../../base/key-ranges.ts';
import { decodeCursor, encodeCursor } from '../../../encoding/codec/range-cursor.ts';
import type { ByteWriter } from '../../../encoding/codec/items/byte-writer.ts';
import { writePastVersion } from '../../../encoding/codec/items/list-item.ts';
import { hashKey, type Key } from '../../../database/commands/key.ts';
import { keyLengthProblem } from '../../../database/commands/write-limits.ts';
import type { VersionsPage } from '../../../database/reads/scan.ts';
import { trackRead } from '../binary/unary-requests.ts';
import { answerLater, type Exchange } from '../http/exchange.ts';
import { limitParameter, MAX_PAGE_BYTES, nextPageHeader, PageParameters } from '../http/request/pages.ts';
import { booleanParameter, consistencyOf, LINEARIZABLE, type Query } from '../http/request/query.ts';
import type { AnswerTarget } from '../http/response/answer.ts';
import { throwIf } from '../problem.ts';
import { ONE_KEY_REQUEST } from './binary-request.ts';
import type { Operation } from './operation.ts';
import { withResponseMemory, type ResponseMemory } from '../../../ports/response-memory.ts';

/** Lists the versions of a key. Over HTTP, the route of GET calls `answerVersions`. */
export const VERSIONS: Operation<'versions'> = {
  label: 'versions',
  traffic: 'read',
  routes: [],
  request: {
    ...ONE_KEY_REQUEST,
    isForwarded: true,
    handle(sink, { id }, { key: given, before, limit }) {
      const { service } = sink.requests;
      throwIf(keyLengthProblem(given?.length ?? 0));
      const key = hashKey(copyBytes(given!), service.partitionCount);
      sink.detailsOf?.(id)?.noteKey(key.bytes);
      const answered = withResponseMemory(sink, 0, async (memory) => {
        const { versions, ...page } = await service.versions(key, {
          before: before ?? 0,
          limit: limit ?? 0,
          caller: sink,
        });
        memory.add(valueBytesOf(versions));
        sink.answerWithin({ id, versions: { versions: [...versions], ...page } }, memory.share);
      });
      trackRead(sink, id, key.partition, answered);
    },
  },
};

/** `GET /kv/{key}?versions=true`, checked. */
interface VersionsRequest {
  readonly key: Key;
  /** The key as JSON text. */
  readonly keyJson: string;
  readonly path: string;
  readonly limit: number;
  /** Only versions below this revision are listed; 0 lists all. */
  readonly before: number;
  /** The parameters that a cursor is bound to. */
  readonly parameters: PageParameters;
}

/** Throws `invalid_request` for parameters that need `versions=true`. */
export function isVersionsQuery(query: Query): boolean {
  if (booleanParameter(query, 'versions')) return true;
  const extra = ['limit', 'cursor'].find((name) => query.has(name));
  if (extra === undefined) return false;
  throw invalidRequest(`the parameter ${extra} requires versions=true`);
}

/** Lists the versions of the key in the context's decoder. */
export function answerVersions(target: AnswerTarget, query: Query): void {
  const { metrics, writers } = target.context;
  answerLater({ ...target, requestId: target.requestId, series: metrics.http.series(VERSIONS) }, async (exchange) => {
    const request = readVersionsQuery(exchange, query);
    exchange.partition = request.key.partition;
    await withResponseMemory(exchange, MAX_PAGE_BYTES + exchange.context.limits.maxValueBytes, (memory) =>
      writers.use((writer) => answerPage(exchange, request, writer, memory)),
    );
  });
}

function readVersionsQuery({ context }: Exchange, query: Query): VersionsRequest {
  if (query.has('at')) {
    throw invalidRequest(
      'at and versions cannot be combined; use "at" to read one past version, or versions=true to list the versions',
    );
  }
  if (booleanParameter(query, 'raw')) {
    throw invalidRequest('the parameters raw and versions cannot be combined');
  }
  if (query.has('fields')) {
    throw invalidRequest('fields and versions cannot be combined; use "at" to read the fields of one past version');
  }
  if (consistencyOf(query) !== LINEARIZABLE) {
    throw invalidRequest('versions=true cannot be combined with consistency=stale');
  }
  const key = context.key.hashed(context.partitionCount);
  const parameters = new PageParameters(query);
  const cursor = query.get('cursor');
  const position = cursor === undefined ? null : decodeCursor(cursor, parameters.text, ALL_KEYS);
  if (position !== null && compareBytes(position.lastKey, key.bytes) !== 0) {
    throw new CairnError('invalid_cursor', 'cursor: this cursor belongs to another key');
  }
  return {
    key,
    keyJson: context.key.jsonText(),
    path: `/api/v1/kv/${encodeURIComponent(context.key.text())}`,
    limit: limitParameter(query),
    before: position?.revision ?? 0,
    parameters,
  };
}

/** The service gives smaller pages, so that the event loop can go on between them. */
async function answerPage(
  exchange: Exchange,
  request: VersionsRequest,
  writer: ByteWriter,
  memory: ResponseMemory,
): Promise<void> {
  const { context } = exchange;
  const { key, limit } = request;
  let { before } = request;
  let count = 0;
  let isCut = false;
  let page: VersionsPage;
  writer.ascii('{"key":');
  writer.utf8(request.keyJson);
  writer.ascii(',"versions":[');
  do {
    page = await exchange.service.versions(key, { before, limit: limit - count, caller: exchange });
    if (!exchange.isOpen) return;
    memory.add(valueBytesOf(page.versions));
    for (const version of page.versions) {
      const start = writer.length;
      if (count > 0) writer.ascii(',');
      writePastVersion(writer, version);
      // Each page has at least one version.
      isCut = count > 0 && writer.length > MAX_PAGE_BYTES;
      if (isCut) {
        writer.length = start;
        break;
      }
      count++;
      before = version.revision;
    }
    if (!page.done) await new Promise<void>((resolve) => context.clock.defer(resolve));
  } while (!page.done && !isCut && count < limit && writer.length < MAX_PAGE_BYTES);
  const { minRevision } = page;
  if (before === 0) throw notFound(request.keyJson, minRevision);
  writer.ascii('],"minRevision":');
  writer.integer(minRevision);
  let headers = `application/json${context.dataHeaders(key.partition)}`;
  if (isCut || !page.done) {
    const cursor = encodeCursor({ revision: before, lastKey: key.bytes }, request.parameters.text);
    writer.ascii(`,"cursor":"${cursor}"`);
    headers += nextPageHeader(request.path, request.parameters, cursor);
  }
  writer.ascii('}');
  exchange.answer(200, headers, writer.view());
}

function valueBytesOf(versions: VersionsPage['versions']): number {
  return versions.reduce((sum, { value }) => sum + value.length, 0);
}

function notFound(keyJson: string, minRevision: number): CairnError {
  const problem = `there is no key ${keyJson}, and there was none since revision ${minRevision}`;
  return new CairnError('key_not_found', problem, { extra: { minRevision } });
}
