import { CairnError } from '../../../base/errors.ts';
import { GroupedKeys } from '../../../base/key-groups.ts';
import { NO_BYTES } from '../binary/requests.ts';
import type { ByteWriter } from '../../../encoding/codec/items/byte-writer.ts';
import { writeItemLines } from '../../../encoding/codec/items/item-line.ts';
import { groupObject } from '../../../encoding/codec/items/list-item.ts';
import { encodeAfter, encodeCursor } from '../../../encoding/codec/range-cursor.ts';
import type { ItemView } from '../../../encoding/codec/versions.ts';
import type { HttpRequest } from '../../../ports/http.ts';
import { MAX_PAGE_WAIT_MS, reserve, withResponseMemory, type ResponseMemory } from '../../../ports/response-memory.ts';
import { takeWithin } from '../budgeted-reads.ts';
import { countItems } from '../../../database/reads/scan-items.ts';
import type { Scan } from '../../../database/reads/scan.ts';
import { RangeStream } from '../binary/range-stream.ts';
import { answerLater, type Exchange } from '../http/exchange.ts';
import { prefersNdjson } from '../http/request/accept.ts';
import { MAX_PAGE_BYTES, nextPageHeader } from '../http/request/pages.ts';
import { stalenessHeader, type Query } from '../http/request/query.ts';
import { readRangeQuery, type RangeRequest } from '../http/request/range-query.ts';
import type { AnswerTarget } from '../http/response/answer.ts';
import { CHUNK_BYTES, streamLines } from '../http/response/line-stream.ts';
import { RangePage } from '../http/response/range-page.ts';
import { projectedScan } from '../projected-reads.ts';
import { rangeNames } from './binary-request.ts';
import { connectionOperation } from './connection.ts';
import { answerFilteredCount } from './filtered-count.ts';
import { GET } from './get.ts';
import {
  array,
  AT,
  boolean,
  CONSISTENCY,
  CURSOR,
  FIELDS,
  integer,
  item,
  json,
  LIMIT,
  LIST_HEADERS,
  MIN_REVISION,
  NOT_MIRRORED,
  object,
  parameter,
  problem,
  revision,
  string,
  type Schema,
} from './openapi-parts.ts';
import type { Operation } from './operation.ts';

const CHUNK_ITEMS = 1000;
/** A stream does not learn how much a full socket has sent. The built-in server sends this much. */
const BYTES_PER_DRAIN = 64 << 10;

const RANGE_PATH = '/api/v1/kv/range';

const groupPrefixes: Schema = {
  ...array({ oneOf: [string, object({ prefixBase64: string })] }),
  description:
    'with `delimiter`: the common prefix of each group of keys, like a folder name; ' +
    'a prefix that is not UTF-8 is an object with `prefixBase64`',
};

/** Reads keys in order at one read timestamp: as pages, as a stream, or as a count. */
export const RANGE: Operation<'range'> = {
  label: 'range',
  traffic: 'read',
  routes: [
    {
      method: 'get',
      path: RANGE_PATH,
      right: 'keys',
      operationId: 'range',
      summary: 'Read or count a range of keys',
      description:
        'Reads the keys from `startKey` up to, but not including, `endKey`, in byte order and from one snapshot. ' +
        'If the request has no parameters other than `at`, `consistency`, `minRevision` and `fields`, ' +
        'it instead reads the single key whose name is "range"; pass `prefix=` to read all keys.',
      parameters: [
        parameter('startKey', 'the first key of the range', string),
        parameter('endKey', 'the end of the range; this key itself is excluded', string),
        parameter('prefix', 'only keys with this prefix', string),
        LIMIT,
        CURSOR,
        parameter(
          'after',
          'the cursor of an earlier page, or empty for the first page; continues after that page at the present time, ' +
            'so it never expires, and `limit` may change',
          string,
        ),
        parameter('reverse', 'return the keys in descending order', boolean),
        parameter('keysOnly', 'return the keys without their values', boolean),
        FIELDS,
        AT,
        CONSISTENCY,
        MIN_REVISION,
        parameter('download', 'stream NDJSON as an attachment, which a browser saves as a file', boolean),
        parameter('count', 'only count the keys; not with the parameters that shape pages, such as limit and reverse', {
          ...boolean,
          default: false,
        }),
        parameter(
          'filter',
          'with count=true and no startKey or endKey: count only the values that match this query filter (JSON)',
          string,
        ),
        parameter(
          'delimiter',
          'group the keys that are identical up to the first delimiter after the prefix, like folders',
          {
            ...string,
            minLength: 1,
          },
        ),
      ],
      responses: {
        200: {
          description:
            'a page of at most 4 MiB; with Accept: application/x-ndjson, a stream of all items, one per line, ' +
            'whose last line has "done": true, `count` and `revision`',
          headers: { ...LIST_HEADERS, Link: { schema: string, description: 'the URL of the next page (rel="next")' } },
          content: {
            ...json({
              oneOf: [
                object({ items: array(item), prefixes: groupPrefixes, revision, cursor: string }, [
                  'items',
                  'revision',
                ]),
                {
                  ...object({ count: integer, revision }),
                  description: 'the number of keys in the range, returned with count=true',
                },
              ],
            }),
            'application/x-ndjson': {},
          },
        },
        400: problem('invalid_request, invalid_cursor; for a filter or fields: invalid_query, invalid_json'),
        410: problem(
          'history_gone: the revision is no longer retained; `minRevision` is the oldest available revision',
        ),
        421: NOT_MIRRORED,
        422: problem('query_too_slow: the count with a filter exceeded its time limit'),
      },
      fallback: { operation: GET, applies: readsKey },
      handle: handleRange,
    },
  ],

  request: {
    cost: () => 1,
    audited: rangeNames,
    isForwarded: false,
    handle(session, { id }, fields) {
      session.detailsOf(id)?.noteRange({ startKey: fields.startKey ?? NO_BYTES, endKey: fields.endKey ?? null });
      const stream = new RangeStream(id, fields, session, session.host.limits);
      if (session.addStream(stream)) stream.start(session.service, fields);
    },
  },
};

/** Gives a range or a watch credits for more pages. */
export const RANGE_MORE = connectionOperation<'rangeMore'>(RANGE, (session, _, { rangeId, credits }) =>
  session.continueStream(rangeId ?? 0, credits ?? 0),
);

export const RANGE_STOP = connectionOperation<'rangeStop'>(RANGE, (session, _, { rangeId, isLate }) =>
  session.endStream(rangeId ?? 0, isLate === true),
);

function handleRange(target: AnswerTarget, request: HttpRequest, query: Query): void {
  const range = readRangeQuery(query, target.context);
  target.details.noteRange(range.scan);
  if (query.has('filter')) return answerFilteredCount(target, query, range);
  const isStream = !target.headOnly && (range.isDownload || prefersNdjson(request.getHeader('accept')));
  const answer = range.scan.countOnly ? answerCount : isStream ? streamRange : answerPage;
  const isLines = answer === streamRange && !range.hasLimit && range.fields === undefined;
  const retryBytes = (isStream ? CHUNK_BYTES : MAX_PAGE_BYTES) + target.context.limits.maxValueBytes;
  const attempt = async (exchange: Exchange, memory: ResponseMemory): Promise<void> => {
    const options = isLines ? { ...range.scan, lines: true as const } : range.scan;
    const scan = projectedScan(await exchange.service.openScan(options), range.fields);
    try {
      if (exchange.isOpen)
        await exchange.context.writers.use((writer) => answer(exchange, range, scan, writer, memory));
    } finally {
      scan.close();
    }
  };
  // With `at`, a request with `after` would read at the same expired revision.
  const mayUseAfter = query.has('cursor') && !query.has('at');
  answerLater(target, (exchange) => {
    const answering = withResponseMemory(exchange, retryBytes, (memory) => attempt(exchange, memory));
    return mayUseAfter ? answering.catch(suggestAfter) : answering;
  });
}

function suggestAfter(error: unknown): never {
  if (!(error instanceof CairnError) || error.code !== 'history_gone') throw error;
  const remedy = 'to continue at the newest revision, pass the cursor as after instead of cursor';
  throw new CairnError(error.code, `${error.message}; ${remedy}`, { extra: { ...error.extra }, cause: error });
}

const VERSIONS_PARAMETER = /(?:^|&)versions(?:[=&]|$)/;
/** Any parameter that a read of one key does not have. */
const RANGE_PARAMETER = /(?:^|&)(?!&|$|(?:at|consistency|minRevision|raw|fields)(?:[=&]|$))/;

/**
 * The key "range" has the same path as ranges. The query reads that key if it has `versions`, or
 * only parameters that a read of one key has too.
 */
function readsKey(queryText: string): boolean {
  return VERSIONS_PARAMETER.test(queryText) || !RANGE_PARAMETER.test(queryText);
}

async function answerPage(
  exchange: Exchange,
  range: RangeRequest,
  scan: Scan,
  writer: ByteWriter,
  memory: ResponseMemory,
): Promise<void> {
  const page = new RangePage(range, writer);
  while (!scan.done && page.itemsLeft > 0 && page.bytesLeft > 0) {
    await scan.read(page.itemsLeft, page.bytesLeft, takeWithin(memory, page.take));
    memory.check();
    if (!exchange.isOpen) return;
  }
  page.end();
  writer.ascii(',"revision":');
  writer.integer(scan.revision);
  let headers = `application/json${exchange.context.dataHeaders(-1)}`;
  headers += stalenessHeader(range.isStale, scan.stalenessMs);
  if (page.count > 0 && (page.isCut || !scan.done)) {
    const position = { revision: scan.revision, lastKey: page.lastKey };
    const encode = range.parameters.positionName === 'after' ? encodeAfter : encodeCursor;
    const cursor = encode(position, range.parameters.text);
    writer.ascii(`,"cursor":"${cursor}"`);
    headers += nextPageHeader(RANGE_PATH, range.parameters, cursor);
  }
  writer.ascii('}');
  exchange.answer(200, headers, writer.view());
}

async function answerCount(exchange: Exchange, range: RangeRequest, scan: Scan): Promise<void> {
  let keys = 0;
  while (!scan.done) {
    for (const { count = 1 } of await countItems(scan)) keys += count;
    if (!exchange.isOpen) return;
  }
  const headers = `application/json${exchange.context.dataHeaders(-1)}${stalenessHeader(range.isStale, scan.stalenessMs)}`;
  exchange.answer(200, headers, `{"count":${keys},"revision":${scan.revision}}`);
}

/** Sends a whole range. The last line is {"done":true,"count","revision"}. */
function streamRange(
  exchange: Exchange,
  range: RangeRequest,
  scan: Scan,
  writer: ByteWriter,
  memory: ResponseMemory,
): Promise<void> {
  const limit = range.hasLimit ? range.limit : Number.MAX_SAFE_INTEGER;
  let count = 0;
  const groups = range.scan.groups === undefined ? null : new GroupedKeys(range.scan.groups);
  const take = (item: ItemView): void => {
    const { key, keyStart, keyLength } = item;
    const group = groups?.next(key.subarray(keyStart, keyStart + keyLength)) ?? null;
    if (group === 'again') return;
    if (group === null) count += writeItemLines(writer, item, range.scan.keysOnly);
    else {
      writer.utf8(`${groupObject(group)}\n`);
      count++;
    }
  };
  const staleness = stalenessHeader(range.isStale, scan.stalenessMs);
  const disposition = range.isDownload ? '\r\nContent-Disposition: attachment' : '';
  const { share } = memory;
  share.socket = exchange.response;
  const write = async (flush: () => Promise<boolean>): Promise<void> => {
    await scan.read(Math.min(CHUNK_ITEMS, limit), CHUNK_BYTES, takeWithin(memory, take));
    memory.check();
    for (;;) {
      const chunkBytes = writer.length;
      share.resize(chunkBytes);
      share.awaitClient(() => exchange.isOpen && exchange.response.close());
      if (!(await flush())) return;
      share.release();
      if (scan.done || count >= limit) break;
      // A stream cannot start again, so it reserves as much as its last chunk has needed.
      await reserve(exchange, share, chunkBytes, MAX_PAGE_WAIT_MS);
      await scan.read(Math.min(CHUNK_ITEMS, limit - count), CHUNK_BYTES, take);
    }
    writer.ascii(`{"done":true,"count":${count},"revision":${scan.revision}}\n`);
  };
  return streamLines(exchange, writer, staleness + disposition, write, () => share.progressed(BYTES_PER_DRAIN));
}
