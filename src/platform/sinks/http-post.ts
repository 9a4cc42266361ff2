import http from 'node:http';
import type { Socket } from 'node:net';
import type { Clock } from '../../ports/clock.ts';
import { SINK_TIMEOUT_MS } from '../../ports/sink.ts';
import { networkReason } from './network-reason.ts';

export interface Outcome {
  readonly response: http.IncomingMessage | null;
  /** Why the request has failed, for the error message. Null if the request was written and got a response. */
  readonly failure: string | null;
  /** The other side has closed a connection that had served another request, and has not responded. */
  readonly wasStale: boolean;
}

/** The maximum number of bytes that are read of a response, including its headers. */
const MAX_RESPONSE_BYTES = 64 << 10;
/** If the body takes longer than this after the headers, the connection is closed. The status is still valid. */
const RESPONSE_BODY_MS = 1000;
const CLOSED = 'the connection was closed';
const NOT_HTTP = 'the response is not valid HTTP';

/** Sends one request, and drops the body of its response. When it resolves, the socket no longer reads `body`. */
export function post(
  options: http.RequestOptions,
  body: Uint8Array,
  clock: Clock,
  deadlineMs: number,
): Promise<Outcome> {
  // Small receivers end their lines with a bare line feed, which only the lenient parser accepts.
  const request = http.request({
    ...options,
    method: 'POST',
    maxHeaderSize: MAX_RESPONSE_BYTES,
    insecureHTTPParser: true,
  });
  let response: http.IncomingMessage | null = null;
  let failure: string | null = null;
  let [isWritten, wasStale, bytesRead] = [false, false, 0];

  const abort = (reason: string): void => {
    failure ??= reason;
    request.destroy();
  };
  const onLate = (): void => {
    const what = response === null ? 'there was no response' : 'the receiver did not read the whole batch';
    abort(`${what} within ${SINK_TIMEOUT_MS / 1000} s`);
  };
  let timer = clock.setTimer(deadlineMs - clock.monotonicMs(), onLate);
  const onProgress = (): void => {
    if (response === null) return;
    // A receiver may confirm before it reads the body. Then the body must still get there.
    if (!isWritten) return isSuccess(response) ? undefined : abort(CLOSED);
    if (bytesRead > MAX_RESPONSE_BYTES) return abort(CLOSED);
    timer.cancel();
    timer = clock.setTimer(Math.min(RESPONSE_BODY_MS, deadlineMs - clock.monotonicMs()), onLate);
  };
  const onData = ({ length }: Buffer): void => {
    bytesRead += length;
    // A receiver that echoes the batch as it arrives must still get all of it.
    if (bytesRead > MAX_RESPONSE_BYTES && (response === null || isWritten)) abort(NOT_HTTP);
  };

  request.on('socket', (socket) => {
    // If a write fails after the response has ended, Node.js emits the error on a socket that has no listener.
    if (!request.reusedSocket) socket.on('error', () => undefined);
    socket.off('data', closeIdle).on('data', onData);
  });
  request.on('response', (head) => {
    response = head.resume();
    onProgress();
  });
  request.on('upgrade', () => abort(NOT_HTTP));
  request.on('error', (error: NodeJS.ErrnoException) => {
    if (error.code?.startsWith('HPE_') === true) return abort(NOT_HTTP);
    wasStale = failure === null && response === null && request.reusedSocket;
    abort(networkReason(error) ?? CLOSED);
  });
  request.write(body, (error) => {
    // Node.js reports no error for a write that the end of the socket has cut off.
    if (error || request.socket?.destroyed !== false) return;
    isWritten = true;
    onProgress();
  });
  request.end();
  return new Promise((resolve) => {
    request.on('close', () => {
      timer.cancel();
      request.socket?.off('data', onData).on('data', closeIdle);
      resolve({ response, failure: response !== null && isWritten ? null : (failure ?? CLOSED), wasStale });
    });
  });
}

/** Nobody has asked for these bytes, and the next request must not take their rest for its response. */
function closeIdle(this: Socket): void {
  this.destroy();
}

export function isSuccess({ statusCode = 0 }: http.IncomingMessage): boolean {
  return statusCode >= 200 && statusCode < 300;
}
