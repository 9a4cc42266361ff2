import { ROUTE_RANGE } from '../../observability/metrics.js';
import type { ByteWriter } from '../../codec/items/byte-writer.js';
import { countItems } from '../../reads/scan-items.js';
import type { Scan } from '../../reads/scan.js';
import type { AnswerTarget } from '../http/response/answer.js';
import { encodeCursor } from '../http/request/cursor-token.js';
import { Exchange } from '../http/exchange.js';
import { GET } from './get.js';
import { nextPageHeader } from '../http/request/pages.js';
import { stalenessHeader, type Query } from '../http/request/query.js';
import { RangePage } from '../http/response/range-page.js';
import { RANGE_PARAMETERS, readRangeQuery, type RangeRequest } from '../http/request/range-query.js';
import { streamRange } from '../http/response/range-lines.js';
import type { Route } from '../http/routes.js';
import type { HttpRequest } from '../../ports/http.js';

export const RANGE_PATH = '/api/v1/kv/range';

const RANGE: Route = { metric: ROUTE_RANGE, right: 'keys', parameters: RANGE_PARAMETERS, handle: handleRange };

/**
 * GET and HEAD of /api/v1/kv/range. Without a parameter of a range, and with `versions`, this reads
 * the key "range".
 */
export function rangeOrKey(queryText: string): Route {
  return queryText !== '' && namesRangeParameter(queryText) ? RANGE : GET;
}

function handleRange(target: AnswerTarget, request: HttpRequest, query: Query): void {
  const exchange = new Exchange(target);
  try {
    const range = readRangeQuery(query, target.context.storeBegin());
    const isStream = !target.headOnly && (range.isDownload || acceptsNdjson(request.getHeader('accept')));
    const answer = range.scan.countOnly ? answerCount : isStream ? streamRange : answerPage;
    void run(exchange, range, answer);
  } catch (error) {
    exchange.fail(error);
  }
}

/**
 * Reads of a single key have `at`, `consistency` and `raw` too, so these do not make it a range.
 */
function namesRangeParameter(queryText: string): boolean {
  const parts = queryText.split('&');
  if (parts.some((part) => /^versions(?:=|$)/.test(part))) return false;
  return parts.some((part) => part !== '' && !/^(?:at|consistency|raw)(?:=|$)/.test(part));
}

export function acceptsNdjson(accept: string): boolean {
  return accept.split(',').some((type) => type.split(';')[0]!.trim().toLowerCase() === 'application/x-ndjson');
}

async function run(
  exchange: Exchange,
  range: RangeRequest,
  answer: (exchange: Exchange, range: RangeRequest, scan: Scan, writer: ByteWriter) => Promise<void>,
): Promise<void> {
  const { writers } = exchange.context;
  const writer = writers.take();
  let scan: Scan | null = null;
  try {
    scan = await exchange.service.openScan(range.scan);
    if (exchange.isOpen) await answer(exchange, range, scan, writer);
  } catch (error) {
    exchange.fail(error);
  } finally {
    scan?.close();
    writers.giveBack(writer);
  }
}

async function answerPage(exchange: Exchange, range: RangeRequest, scan: Scan, writer: ByteWriter): Promise<void> {
  const page = new RangePage(range, writer);
  while (!scan.done && page.itemsLeft > 0 && page.bytesLeft > 0) {
    await scan.read(page.itemsLeft, page.bytesLeft, page.take);
    if (!exchange.isOpen) return;
  }
  page.end();
  writer.ascii(',"revision":');
  writer.integer(scan.revision);
  let headers = `application/json${exchange.context.dataHeaders(-1)}`;
  headers += stalenessHeader(range.isStale, scan.stalenessMs);
  if (page.count > 0 && (page.isCut || !scan.done)) {
    const position = { revision: scan.revision, lastKey: page.lastKey.bytes };
    const cursor = encodeCursor(position, range.parameters);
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
