// How the HTTP ports of a node that is cut off let go of requests and of kept-alive connections (../cut-off.ts).

import { CairnError } from '../../../base/errors.ts';
import type { HttpRequest } from '../../../ports/http.ts';
import type { Random } from '../../../ports/random.ts';
import type { RequestSeries } from '../../observability/request-metrics.ts';

/** The refusal of a request whose caller has another node. */
export const TRY_ELSEWHERE = new CairnError('unavailable', 'this node is cut off from its cluster; use another node');
/**
 * The refusal has these headers and no body, so nginx keeps its connection. nginx cannot tell from a status that
 * nothing was executed, because a plugin may respond with any status.
 */
export const TRY_ELSEWHERE_HEADERS = '\r\nX-Cairn-Cut-Off: true\r\nX-Accel-Redirect: @cairn_cut_off';

const STALE_READ = /(?:^|&)consistency=stale(?:&|$)/;
const SLOW_FAILURE_MS = 1000;
const FAST_FAILURE_INTERVAL_MS = 100;
const MAX_SPREAD_MS = 9000;

/** `isAdmitted` is false if this node would not even serve a stale read, for example because its rights are too old. */
export function prefersAnotherNode(request: HttpRequest, { traffic }: RequestSeries, isAdmitted: boolean): boolean {
  if (traffic === 'management' || request.getHeader('x-cairn-failover') !== 'true') return false;
  return !isAdmitted || !STALE_READ.test(request.getQuery() ?? '');
}

/**
 * Tells the reader of an event stream when to reconnect. By the standard, each stream starts with an empty id, and each
 * blank line saves the stream's id. So the first block of a resumed stream must repeat `lastEventId`.
 */
export function retryBlock(delayMs: number, lastEventId = ''): Buffer {
  const id = lastEventId === '' ? '' : `id: ${lastEventId}\n`;
  return Buffer.from(`retry: ${delayMs}\n${id}\n`);
}

/** A TLS handshake takes over 1 ms of the main thread, so streams that end together return about 10 ms apart. */
export function spreadRetry(streamCount: number, random: Pick<Random, 'uint32'>, lastEventId = ''): Buffer {
  return retryBlock(1000 + (random.uint32() % Math.min(1 + 10 * streamCount, MAX_SPREAD_MS)), lastEventId);
}

/** Whether an EventSource reconnects to a node that cannot check its rights, because that node has no leader. */
export function resumesInOutage(request: HttpRequest, { label }: RequestSeries, refusal: unknown): boolean {
  const isOutage = refusal instanceof CairnError && refusal.code === 'unavailable' && refusal !== TRY_ELSEWHERE;
  if (!isOutage || label !== 'watch') return false;
  return request.getHeader('accept') === 'text/event-stream' && request.getHeader('last-event-id') !== '';
}

/** Decides which failures close their connection. A caller that fails at once must not reconnect for every request. */
export class FailureCloser {
  #nextFastMs = 0;

  closes(startedMs: number, nowMs: number): boolean {
    if (nowMs - startedMs >= SLOW_FAILURE_MS) return true;
    if (nowMs < this.#nextFastMs) return false;
    this.#nextFastMs = nowMs + FAST_FAILURE_INTERVAL_MS;
    return true;
  }
}
