// uWebSockets.js frees a connection's handlers as soon as the connection closes. If that happens inside the handler of
// a chunk, its parser still goes on with the bytes that it has read, calls freed code, and ends the process. So nothing
// may close a connection inside that handler (rule bad-input-costs-one-connection). Besides `close`, that rules out
// ending the last response of a connection, because the library closes at once unless the socket is corked. It corks
// the socket for each read, but only until 16 KiB have been written.

import { copyBytes, NO_BYTES } from '../../../../base/bytes.ts';
import type { BodyHandler, HttpResponse } from '../../../../ports/http.ts';
import type { HttpContext } from '../context.ts';

/** One read of 512 KiB holds fewer chunks than this. */
const MIN_FLOOD_CHUNKS = 1 << 17;

interface Upload {
  readonly context: HttpContext;
  readonly response: HttpResponse;
}

/** Must be called inside the route's handler. `handler` may respond, and may get the last chunk after an abort. */
export function listenForBody({ context, response }: Upload, handler: BodyHandler): void {
  const { contentLength, asksToClose } = context.headers;
  // uWebSockets.js does not report an empty body if the head has arrived in several reads.
  if (contentLength === 0) handler(NO_BYTES, true);
  else response.onData(asksToClose ? withLateEnd(context, handler) : handler);
}

function withLateEnd({ clock }: HttpContext, handler: BodyHandler): BodyHandler {
  return (chunk, isLast) => {
    if (!isLast) return handler(chunk, false);
    const copy = copyBytes(chunk instanceof Uint8Array ? chunk : new Uint8Array(chunk));
    clock.defer(() => handler(copy, true));
  };
}

/** Drops the rest of the body without a call into JavaScript for each chunk, which could block the event loop. */
export function ignoreBody(response: HttpResponse): void {
  response.collectBody?.(0, () => {});
}

/**
 * Counts a chunk against the `TurnLimit`. `chunks` is the number of chunks that the body has had. Returns true if the
 * response has been ended, in which case the handler of `onAborted` does not run.
 */
export function stopsFlood({ context, response }: Upload, chunks: number): boolean {
  if (chunks % MIN_FLOOD_CHUNKS !== 0 || !context.turnLimit.isExceededBy(MIN_FLOOD_CHUNKS)) return false;
  // The connection stays open while earlier responses are unsent.
  ignoreBody(response);
  // This read began within the body, so the socket is still corked, and closes only after the read.
  response.writeStatus('400 Bad Request').end('', true);
  return true;
}
