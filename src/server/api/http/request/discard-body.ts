// Many clients send the whole body before they read the response. If the connection closes while they send, they
// report a broken pipe and never see why the request was rejected. A connection closes right after the response if the
// request is chunked or has `Connection: close`, and otherwise at the idle timeout. So an error response waits until the
// rest of the body has been read and discarded.

import type { BodyHandler, HttpResponse } from '../../../../ports/http.ts';
import type { HttpContext } from '../context.ts';
import { ignoreBody, listenForBody, stopsFlood } from './body-listener.ts';

const MAX_DISCARDED_BYTES = 256 << 20;
/** A client that sends nothing for this long is probably waiting for the response. */
const SILENCE_MS = 1000;

/** `unread`: the body has no listener. `reading`: `readBody` listens. `complete`: there is nothing to wait for. */
export type BodyState = 'unread' | 'reading' | 'complete';

export interface IncomingBody {
  readonly context: HttpContext;
  readonly response: HttpResponse;
  bodyState: BodyState;
  /** `readBody` passes on the chunks of a rejected request, because only the route's handler may call `onData`. */
  onDiscardedChunk?: BodyHandler | null;
}

/** Calls `respond` when the body has ended, stalls or exceeds the limit. Calls `onAborted` if the client leaves first. */
export function discardBody(request: IncomingBody, respond: () => void, onAborted: () => void): void {
  const { context, response } = request;
  let discardedBytes = 0;
  let checkedBytes = 0;
  let chunks = 0;
  let timer = context.clock.setTimer(SILENCE_MS, checkProgress);

  function finish(callback: () => void): void {
    if (request.bodyState === 'complete') return;
    request.bodyState = 'complete';
    timer.cancel();
    callback();
    context.end();
  }

  function respondEarly(): void {
    ignoreBody(response);
    finish(respond);
  }

  function checkProgress(): void {
    if (discardedBytes === checkedBytes) return respondEarly();
    checkedBytes = discardedBytes;
    timer = context.clock.setTimer(SILENCE_MS, checkProgress);
  }

  function discard(chunk: ArrayBuffer | Uint8Array, isLast: boolean): void {
    if (request.bodyState === 'complete') return;
    discardedBytes += chunk.byteLength;
    if (isLast) finish(respond);
    else if (discardedBytes > MAX_DISCARDED_BYTES) respondEarly();
    else if (stopsFlood(request, ++chunks)) finish(onAborted);
  }

  context.begin();
  response.onAborted(() => finish(onAborted));
  if (request.bodyState === 'unread') listenForBody(request, discard);
  else request.onDiscardedChunk = discard;
}
