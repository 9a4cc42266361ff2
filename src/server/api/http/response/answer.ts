import type { Identity } from '../../../../database/access/identity.ts';
import { AssertionFailure } from '../../../../base/assert.ts';
import { copyBytes } from '../../../../base/bytes.ts';
import type { CairnError } from '../../../../base/errors.ts';
import type { Revision } from '../../../../base/times.ts';
import type { HttpResponse } from '../../../../ports/http.ts';
import type { MemoryShare } from '../../../../ports/memory-budget.ts';
import type { Service } from '../../../../database/service/service.ts';
import type { AdmittedRequest, Right } from '../../admission.ts';
import { asCairnError, PLUGIN_LABEL, problemObject, RETRY_AFTER_SECONDS, statusLine, statusOf } from '../../problem.ts';
import { spreadRetry, TRY_ELSEWHERE, TRY_ELSEWHERE_HEADERS } from '../failover.ts';
import { discardBody, type IncomingBody } from '../request/discard-body.ts';
import { stalenessHeader } from '../request/query.ts';
import { cachingHeader, type Caching } from './caching.ts';
import { ReaderTimeout } from './reader-timeout.ts';
import { NOT_STALE, type HeadFields } from './revision-head.ts';

/**
 * The state that is needed to respond to one request. A synchronous handler uses this object directly. A handler that
 * responds later creates an `Exchange` from it.
 */
export interface AnswerTarget extends AdmittedRequest, HeadFields, IncomingBody {
  /** Who sends the request; null while authentication is off. */
  readonly identity: Identity | null;
  /** What the route demands. */
  readonly right: Right;
  readonly isAboutAccess: boolean;
  /** The service with the rights of this client. */
  readonly service: Service;
  readonly startedMs: number;
  /** -1 until the handler has decoded the key. */
  partition: number;
  /** True for HEAD: the answer has headers and no body. */
  readonly headOnly: boolean;
  /**
   * True when the end of this request is in doubt, so that nobody can tell where the next one
   * begins. The answer then closes the connection.
   */
  isLast: boolean;
  /** True during the route's handler, unless the request has waited at the gate. */
  readonly isArriving?: boolean;
  /** The memory that was reserved for the response. */
  readonly share?: MemoryShare | null;
}

/**
 * Writes a whole answer. `headers` begins with the value of Content-Type; further headers follow
 * after line breaks. Must run inside the route handler or a cork.
 */
export function writeAnswer(
  target: AnswerTarget,
  status: number,
  headers: string,
  body: string | Uint8Array,
  caching: Caching = 'never',
): void {
  const { context, response, isLast } = target;
  let head = headers + commonHeaders(target, caching);
  if (isLast) {
    writeLastAnswer(target, status, 'Content-Type', head, target.headOnly ? '' : body);
    return;
  }
  const closes = context.draining || (context.cutOff.isActive && letsGo(target, status, headers));
  const hasBody = !target.headOnly && status !== 304;
  if (closes && hasBody) return writeLastAnswer(target, status, 'Content-Type', head, body);
  if (status !== 200) response.writeStatus(statusLine(status));
  if (!hasBody) {
    // The length would have to be that of the 200, or of the endless stream.
    if (status !== 304 && caching !== 'stream') head += `\r\nContent-Length: ${Buffer.byteLength(body)}`;
    if (closes) head += '\r\nConnection: close';
    response.writeHeader('Content-Type', head).endWithoutBody();
  } else {
    response.writeHeader('Content-Type', head);
    sendBody(target, response, body);
  }
  requestEnded(target, status);
}

/** A node that is cut off closes a connection on which it has failed, so that a load balancer can choose again. */
function letsGo({ context, series, startedMs }: AnswerTarget, status: number, headers: string): boolean {
  if (status !== 409 && status !== 503 && status !== 504) return false;
  if (series.traffic === 'management' || headers.endsWith(TRY_ELSEWHERE_HEADERS)) return false;
  return context.failureCloser.closes(startedMs, context.clock.monotonicMs());
}

/**
 * Answers 200 with the JSON in the context's writer, and the revision as ETag. Does what
 * `writeAnswer` does, without making a string.
 */
export function writeRevisionAnswer(target: AnswerTarget, revision: Revision, stalenessMs = NOT_STALE): void {
  const { context, response } = target;
  const body = context.written.view();
  if (target.isLast || target.headOnly || context.draining) {
    const staleness = stalenessHeader(stalenessMs !== NOT_STALE, stalenessMs);
    writeAnswer(target, 200, `${context.jsonHead(target.partition)}${revision}"${staleness}`, body);
    return;
  }
  response.writeStatus(context.revisionHead.of(target, revision, stalenessMs));
  sendBody(target, response, body);
  requestEnded(target, 200);
}

export function writeJson(target: AnswerTarget, body: object, status = 200): void {
  writeAnswer(target, status, 'application/json', JSON.stringify(body));
}

/**
 * Writes the answer that closes the connection, at the end of the loop turn. After an immediate
 * answer uWebSockets would serve the next request of the same input, even if it has closed the
 * connection (`body-listener.ts`). `name` is that of the first header.
 */
export function writeLastAnswer(
  target: AnswerTarget,
  status: number,
  name: string,
  headers: string,
  body: string | Uint8Array,
): void {
  const { context, response } = target;
  const kept = typeof body === 'string' ? body : copyBytes(body);
  target.details.bytes += kept.length;
  let isAborted = false;
  response.onAborted(() => (isAborted = true));
  context.begin();
  context.clock.defer(() => {
    context.end();
    // Also without a body: `endWithoutBody` leaves the connection open.
    const write = (): void => void response.writeStatus(statusLine(status)).writeHeader(name, headers).end(kept, true);
    if (!isAborted) response.cork(write);
    requestEnded(target, isAborted ? 'aborted' : status);
  });
}

/** The headers that every answer has. */
export function commonHeaders(
  { context, requestId, cors, allowance }: AnswerTarget,
  caching: Caching = 'never',
): string {
  const rate = allowance === null ? '' : allowance.headers;
  return `${cachingHeader(caching)}\r\nX-Request-Id: ${requestId}${cors}${rate}${context.keepAliveHeader}`;
}

/** Counts and times a request, and reports a slow one. Called exactly once for each request. */
export function requestEnded(target: AnswerTarget, status: number | 'aborted'): void {
  const { admission, clock } = target.context;
  admission.ended(target, status, clock.monotonicMs() - target.startedMs);
}

/**
 * Sends the body. Keeps one copy of the rest while the client reads slowly.
 *
 * `end` would buffer without a limit: uWebSockets parses pipelined requests while their answers
 * wait, so 126 KB of GETs for a value of 100 KB took 300 MB. With `tryEnd` the response stays open
 * until it is sent, and uWebSockets closes a connection that sends another request before that.
 */
function sendBody(target: AnswerTarget, response: HttpResponse, body: string | Uint8Array): void {
  const sizeBytes = typeof body === 'string' ? Buffer.byteLength(body) : body.length;
  target.details.bytes += sizeBytes;
  const isWhole = response.tryEnd(body, sizeBytes)[1];
  if (!isWhole) sendRest(target, body, sizeBytes);
}

/** This is a function of its own, as its closures would make every call of `sendBody` allocate. */
function sendRest(target: AnswerTarget, body: string | Uint8Array, sizeBytes: number): void {
  const { context, response } = target;
  const sentBytes = response.getWriteOffset();
  const rest = copyBytes(typeof body === 'string' ? Buffer.from(body) : body, sentBytes);
  const share = context.memory.share('response');
  if (target.share) share.absorb(target.share);
  share.resize(rest.length);
  share.socket = response;
  share.awaitClient(() => response.close());
  const timeout = new ReaderTimeout(context.clock, response, () => true);
  let isOpen = true;
  const finish = (): void => {
    if (!isOpen) return;
    isOpen = false;
    timeout.cancel();
    share.release();
    context.end();
  };
  context.begin();
  if (target.isArriving) context.pipelining.pending(response);
  response.onAborted(() => {
    context.pipelining.aborted(target);
    finish();
  });
  response.onWritable((offset) => {
    const [, isSent] = response.tryEnd(rest.subarray(offset - sentBytes), sizeBytes);
    if (isSent) finish();
    else {
      timeout.progressed(true);
      share.progressed(response.getWriteOffset() - offset);
    }
    return isSent;
  });
}

/** `members` is further JSON for the problem, each member with a comma before it. */
export function writeProblem(target: AnswerTarget, error: unknown, members = ''): void {
  if (target.response.owesContinue === true) {
    // Without `100 Continue`, the client may send its body or omit it, so no request can follow.
    target.response.owesContinue = false;
    target.isLast = true;
    target.bodyState = 'complete';
  }
  if (target.bodyState !== 'complete') {
    const write = (): void => writeProblem(target, error, members);
    const respond = target.isLast ? write : (): void => void target.response.cork(write);
    discardBody(target, respond, () => requestEnded(target, 'aborted'));
    return;
  }
  if (error === TRY_ELSEWHERE)
    return writeAnswer(target, 503, `text/plain${target.context.dataHeaders(-1)}${TRY_ELSEWHERE_HEADERS}`, '');
  reportUnexpected(target, error);
  const known = asCairnError(error);
  const repeated = target.series.label === PLUGIN_LABEL ? `,"error":${JSON.stringify(known.message)}` : '';
  writeAnswer(
    target,
    statusOf(known.code),
    `application/problem+json${target.context.dataHeaders(target.partition)}${problemHeaders(known)}`,
    `${unclosedProblem(known)}${repeated}${members},"requestId":${JSON.stringify(target.requestId)}}`,
  );
}

/** Sends an event stream that has only an `error` event. A browser reconnects after that, but not after a 503. */
export function writeFailedStream(target: AnswerTarget, error: CairnError, lastEventId: string): void {
  const { context, requestId } = target;
  // On the same connection, the browser would return to the same node.
  target.isLast = true;
  const event = `event: error\ndata: ${JSON.stringify({ ...problemObject(error), requestId })}\n\n`;
  const body = spreadRetry(Infinity, context.random, lastEventId).toString() + event;
  writeAnswer(target, 200, `text/event-stream; charset=utf-8${context.dataHeaders(-1)}`, body);
}

/** An overloaded node repeats one error to thousands of requests, so the text of that error is cached. */
const OVERLOAD_TEXTS = new WeakMap<CairnError, string>();

/** The JSON of a problem without its closing brace. */
function unclosedProblem(error: CairnError): string {
  const text = OVERLOAD_TEXTS.get(error) ?? JSON.stringify(problemObject(error)).slice(0, -1);
  if (error.code === 'overloaded') OVERLOAD_TEXTS.set(error, text);
  return text;
}

/** Logs an error that is answered with 500. A broken invariant also ends the process. */
export function reportUnexpected({ context, requestId }: AnswerTarget, error: unknown): void {
  if (error instanceof AssertionFailure) {
    queueMicrotask(() => {
      throw error;
    });
  }
  const known = asCairnError(error);
  if (known !== error || statusOf(known.code) === 500) {
    context.logger.error({ err: error, requestId }, 'an HTTP request failed');
  }
}

/** The header with its line break, or '' if the request should not be repeated. */
function retryAfterHeader(error: CairnError): string {
  switch (error.code) {
    case 'overloaded':
    case 'key_locked':
    case 'unavailable':
    case 'plugin_unavailable':
    case 'shutting_down':
    case 'not_leader':
    case 'not_ready':
    case 'disk_full':
      return `\r\nRetry-After: ${RETRY_AFTER_SECONDS}`;
    case 'rate_limited':
    case 'batch_interrupted':
      return `\r\nRetry-After: ${Number(error.extra?.['retryAfter'] ?? RETRY_AFTER_SECONDS)}`;
    default:
      return '';
  }
}

function problemHeaders(error: CairnError): string {
  switch (error.code) {
    case 'unauthenticated':
      return '\r\nWWW-Authenticate: Bearer realm="cairn"';
    case 'method_not_allowed': {
      const allow = error.extra?.['allow'];
      return `\r\nAllow: ${typeof allow === 'string' ? allow : ''}`;
    }
    case 'key_not_found': {
      const stalenessMs = error.extra?.['stalenessMs'];
      return stalenessHeader(typeof stalenessMs === 'number', Number(stalenessMs));
    }
    case 'precondition_failed': {
      const revision = error.extra?.['currentRevision'];
      return typeof revision === 'number' && revision > 0 ? `\r\nETag: "${revision}"` : '';
    }
    default:
      return retryAfterHeader(error);
  }
}
