import { invalidRequest } from '../../../base/errors.ts';
import type { GroupsJson } from '../../../base/query-json.ts';
import { validateJson } from '../../../encoding/codec/json-scan.ts';
import { parseAggregate } from '../../../encoding/json/query/parse-request.ts';
import { answerLater } from '../http/exchange.ts';
import { consistencyOf, stalenessHeader, type Query } from '../http/request/query.ts';
import type { RangeRequest } from '../http/request/range-query.ts';
import type { AnswerTarget } from '../http/response/answer.ts';

/** Answers `GET /kv/range?count=true&filter=`, by an aggregate with one group. */
export function answerFilteredCount(target: AnswerTarget, query: Query, { scan, isStale }: RangeRequest): void {
  if (!scan.countOnly || query.has('startKey') || query.has('endKey')) {
    throw invalidRequest(
      'filter needs count=true, and allows no startKey or endKey; POST /api/v1/query finds the values',
    );
  }
  const filter = Buffer.from(query.get('filter')!);
  // Text that is more than one value could add members to the request.
  validateJson(filter, 0, filter.length);
  const body = `{"prefix":${JSON.stringify(query.get('prefix') ?? '')},"filter":${filter.toString()}}`;
  const request = { ...parseAggregate(Buffer.from(body)), at: scan.at || null };
  answerLater(target, async (exchange) => {
    let stalenessMs = 0;
    const onStaleness = (ms: number): number => (stalenessMs = ms);
    const options = { caller: exchange, onStaleness, progress: exchange.details, ...consistencyOf(query) };
    const json = await exchange.service.query(request, options);
    const { groups, revision } = JSON.parse(Buffer.from(json).toString()) as GroupsJson;
    const headers = `application/json${exchange.context.dataHeaders(-1)}${stalenessHeader(isStale, stalenessMs)}`;
    exchange.answer(200, headers, JSON.stringify({ count: groups[0]?.count ?? 0, revision }));
  });
}
