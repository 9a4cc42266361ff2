import { CairnError } from '../../base/errors.js';
import { ROUTE_GET } from '../../observability/metrics.js';
import type { StoredVersion } from '../../codec/versions.js';
import type { ReadOptions } from '../../reads/scan.js';
import { writeProblem, type AnswerTarget } from '../http/response/answer.js';
import { Exchange } from '../http/exchange.js';
import { booleanParameter, instantParameter, isStaleRead, stalenessHeader, type Query } from '../http/request/query.js';
import type { Route } from '../http/routes.js';
import { answerVersions, isVersionsQuery } from './versions.js';
import { writeVersion } from '../http/response/version-answer.js';
import { viewOf } from '../../codec/versions.js';
import type { HttpRequest } from '../../ports/http.js';

export const KEY_OFFSET = '/api/v1/kv/'.length;

/** GET and HEAD of one key. */
export const GET: Route = {
  metric: ROUTE_GET,
  right: 'keys',
  parameters: new Set(['at', 'consistency', 'versions', 'limit', 'cursor', 'raw']),
  handle: handleGet,
};

/**
 * Answers before it returns when the key is in memory. That path makes no promise and no closure,
 * and its body is a view of scratch memory.
 */
function handleGet(target: AnswerTarget, request: HttpRequest, query: Query): void {
  try {
    const { service } = target;
    const { key, headers } = target.context;
    const { ifNoneMatch } = headers;
    key.decode(request.getUrl(), KEY_OFFSET);
    let isStale = false;
    let isRaw = false;
    if (query.size > 0) {
      if (isVersionsQuery(query)) {
        answerVersions(target, query);
        return;
      }
      isRaw = booleanParameter(query, 'raw');
      isStale = isStaleRead(query);
      const at = instantParameter(query, target.context.storeBegin());
      if (at !== 0) {
        readLater(new Exchange(target), at, ifNoneMatch, isStale, isRaw);
        return;
      }
    }
    const outcome = service.tryGet(key.bytes, 0, key.length);
    target.partition = service.triedPartition;
    switch (outcome) {
      case 'found':
        // What `tryGet` finds is the latest, so it is 0 ms old.
        writeVersion(target, key.jsonText(), service.found, ifNoneMatch, stalenessHeader(isStale, 0), isRaw);
        return;
      case 'absent':
        writeProblem(target, notFound(key.text(), isStale, 0));
        return;
      case 'blocked':
        readLater(new Exchange(target), 0, ifNoneMatch, isStale, isRaw);
        return;
    }
  } catch (error) {
    writeProblem(target, error);
  }
}

/** Reads the key in the context's decoder. The read may wait for the disk or for another node. */
function readLater(exchange: Exchange, at: number, ifNoneMatch: string, isStale: boolean, isRaw: boolean): void {
  const { context, service } = exchange;
  const key = context.key.placed(context.partitionCount);
  const { partition } = key;
  exchange.partition = partition;
  const keyText = context.key.text();
  const keyJson = context.key.jsonText();
  let stalenessMs = 0;
  const answer = (version: StoredVersion | null): void => {
    if (version === null) {
      exchange.fail(notFound(keyText, isStale, stalenessMs));
      return;
    }
    exchange.answerWith((target) => {
      const staleness = stalenessHeader(isStale, stalenessMs);
      writeVersion(target, keyJson, viewOf(version), ifNoneMatch, staleness, isRaw);
    });
  };
  const options: ReadOptions = isStale
    ? { at, consistency: 'stale', caller: exchange, onStaleness: (ms) => (stalenessMs = ms) }
    : { at, caller: exchange };
  service
    .get(key, options)
    .then(answer)
    .catch((error: unknown) => exchange.fail(error));
}

function notFound(key: string, isStale: boolean, stalenessMs: number): CairnError {
  const details = isStale ? { extra: { stalenessMs } } : {};
  // The key "range" has the same path as ranges.
  const hint = key === 'range' ? '; to read a range, add a parameter such as "prefix=" (all keys)' : '';
  return new CairnError('key_not_found', `there is no key ${JSON.stringify(key)}${hint}`, details);
}
