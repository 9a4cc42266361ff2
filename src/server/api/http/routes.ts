// Every HTTP request passes through `Routes`, so that no handler can forget a check. `Routes` checks the request's
// framing, origin, token and rate limit. It then validates the query and the headers against the OpenAPI description of
// the route, so a handler gets only the parameters that it describes.

import { invalidRequest, CairnError } from '../../../base/errors.ts';
import { FOREIGN_USER_NAME } from '../../../database/access/auth-config.ts';
import type { Identity } from '../../../database/access/identity.ts';
import type { Allowance } from '../../../database/access/rate-limits.ts';
import type { Service } from '../../../database/service/service.ts';
import type { RequestDetails } from '../../observability/request-details.ts';
import { UNKNOWN_KIND, type RequestKind, type RequestSeries } from '../../observability/request-metrics.ts';
import type { HttpRequest, HttpResponse, HttpRoute, RouteHandler } from '../../../ports/http.ts';
import { FOR_KEYS, MAX_AUDITED_ID_LENGTH, type Demand, type AuditedCall, type Right } from '../admission.ts';
import { ipAddressText, networkOf } from '../client-address.ts';
import type { DataCalls } from '../operations/data-calls.ts';
import type { Parameter } from '../operations/openapi-parts.ts';
import type { Route } from '../operations/operation.ts';
import { throwIf } from '../problem.ts';
import { tokenOf } from './authentication.ts';
import { allowedHeaders } from './browser-guard.ts';
import type { HttpContext } from './context.ts';
import { Exchange } from './exchange.ts';
import { prefersAnotherNode, resumesInOutage, TRY_ELSEWHERE } from './failover.ts';
import { readBody } from './request/body.ts';
import { CopiedRequest } from './request/copied-request.ts';
import type { BodyState } from './request/discard-body.ts';
import { EMPTY_QUERY, parseUrlQuery, type Query } from './request/query.ts';
import { headerName } from './request/request-headers.ts';
import type { RequestId } from './request/request-id.ts';
import {
  commonHeaders,
  requestEnded,
  writeFailedStream,
  writeLastAnswer,
  writeProblem,
  type AnswerTarget,
} from './response/answer.ts';
import { REQUEST_WORK } from './turn-limit.ts';

const NAMED_IN_QUERY: ReadonlySet<string> = new Set(['key', 'prefix', 'startKey', 'endKey']);
const USUAL_HEADERS =
  'Accept, Authorization, Content-Type, If-Match, If-None-Match, Idempotency-Key, Last-Event-ID, Prefer, X-Request-Id';
/** Some HTTP libraries send `{}` or `null` instead of no body. */
const MAX_EMPTY_BODY_BYTES = 'null'.length;
const VARIABLE = /\{(\w+)\}/;

/** GET and HEAD take a faster path through the headers. HEAD is answered without a body. */
type Kind = 'get' | 'head' | 'other';

/**
 * What a route demands of its requests. It is worked out once, so that no request pays for that.
 */
interface Checks extends Required<Demand> {
  readonly series: RequestSeries;
  /** The path as the audit log names it. */
  readonly template: string;
  readonly isUnlimited: boolean;
  readonly takesBody: boolean;
  /** Whether the request waits for the gate before its handler runs. */
  readonly isHeldEarly: boolean;
  readonly parameters: ReadonlySet<string>;
  /** The `If-*` headers that a write honours, and `idempotency-key`, in lower case. */
  readonly honouredHeaders: ReadonlySet<string>;
  readonly retryRemedy: string | undefined;
}

const NO_ROUTE = { right: 'anybody' } as const;

/** The routes of one port. */
export class Routes<Calls extends DataCalls> {
  readonly all: HttpRoute[] = [];
  readonly #context: HttpContext;
  readonly #calls: Calls;
  readonly #known: { readonly method: string; readonly path: RegExp }[] = [];

  constructor(context: HttpContext, calls: Calls) {
    this.#context = context;
    this.#calls = calls;
  }

  add(operation: RequestKind, routes: readonly Route<Calls>[]): void {
    for (const route of routes) {
      const pattern = patternOf(route);
      const path = new RegExp(`^${pattern.replace(/:\w+/g, '[^/]+').replace('*', '.*')}$`);
      for (const method of route.method === 'get' ? (['get', 'head'] as const) : [route.method]) {
        const kind = method === 'get' || method === 'head' ? method : 'other';
        this.all.push({ method, pattern, handler: this.#handler(operation, route, route.path, kind) });
        this.#known.push({ method: method.toUpperCase(), path });
      }
    }
  }

  /** Replaces the parts of a node that has reopened. The object stays, because waiting requests refer to it. */
  switchTo(calls: Partial<Calls>): void {
    Object.assign(this.#calls, calls);
  }

  /**
   * Answers OPTIONS, and all requests without a route with 405 or 404. Must be called last. `hint`
   * is the end of the message of a 404.
   */
  others(hint: string): void {
    const checks = this.#checksOf(UNKNOWN_KIND, NO_ROUTE, '');
    const handler: RouteHandler = (response, request) => {
      const method = request.getMethod().toUpperCase();
      const path = request.getUrl();
      const target = this.#admit(response, request, checks, method === 'HEAD' ? 'head' : 'other');
      if (target === null) return;
      const allow = this.#allowed(path);
      if (method === 'OPTIONS') answerOptions(target, request, allow === '' ? method : allow);
      else writeProblem(target, allow === '' ? notFound(method, path, hint) : notAllowed(method, path, allow));
    };
    this.all.push({ method: 'any', pattern: '/*', handler });
  }

  #handler(operation: RequestKind, route: Route<Calls>, template: string, kind: Kind): RouteHandler {
    const checks = this.#checksOf(operation, route, template);
    const own: RouteHandler = (response, request) => this.#receive(route, checks, response, request, kind);
    if (route.fallback === undefined) return own;
    const { operation: other, applies } = route.fallback;
    const fallback = this.#handler(other, other.routes[0]!, template, kind);
    return (response, request) => (applies(request.getQuery() ?? '') ? fallback : own)(response, request);
  }

  #checksOf(operation: RequestKind, route: Demand & Partial<Route<Calls>>, template: string): Checks {
    const namesIn = (part: Parameter['in']): string[] =>
      (route.parameters ?? []).filter((each) => each.in === part).map(({ name }) => name);
    const headers = route.ignoresIdempotencyKey
      ? ['idempotency-key']
      : namesIn('header').map((name) => name.toLowerCase());
    return {
      series: this.#context.metrics.http.series(operation),
      template,
      right: route.right,
      isAboutAccess: route.isAboutAccess === true,
      isUnlimited: route.isUnlimited === true,
      takesBody: route.requestBody !== undefined,
      isHeldEarly: route.requestBody === undefined && route.isNeverHeld !== true,
      parameters: new Set(namesIn('query')),
      honouredHeaders: new Set(headers.filter((name) => name.startsWith('if-') || name === 'idempotency-key')),
      retryRemedy: route.retryRemedy,
    };
  }

  /** The methods that a path has, for the header `Allow`; '' when it has none. */
  #allowed(path: string): string {
    const methods = this.#known.filter((route) => route.path.test(path)).map(({ method }) => method);
    return methods.length === 0 ? '' : [...new Set(methods), 'OPTIONS'].join(', ');
  }

  /** Checks what must hold for all calls, then runs the handler. */
  #receive(route: Route<Calls>, checks: Checks, response: HttpResponse, request: HttpRequest, kind: Kind): void {
    const target = this.#admit(response, request, checks, kind);
    if (target === null) return;
    const { headers, gate } = this.#context;
    try {
      if (kind === 'other' && route.isRead !== true) checkWrite(checks, target);
      const query = queryOf(route, checks, request.getQuery());
      if (!checks.takesBody && headers.isChunked) return this.#awaitEmptyBody(route, target, request, query);
      if (!checks.takesBody) requireEmptyBody(headers.contentLength);
      // Such a handler may fail after the body has passed unnoticed.
      if (!checks.takesBody) target.bodyState = 'complete';
      if (gate.isHolding && checks.isHeldEarly) this.#hold(route, target, request, query);
      else route.handle(target, request, query, this.#calls);
    } catch (error) {
      writeProblem(target, error);
    }
  }

  /** Runs the handler of an admitted request when the gate opens. */
  #hold(route: Route<Calls>, target: AnswerTarget, request: HttpRequest, query: Query): void {
    const copy = copyOf(route, request);
    const leaveGate = this.#context.gate.wait(copy.bytes, () => this.#resume(route, held, copy, query));
    const held = new Exchange(target);
    held.stage = 'waiting';
    held.onAborted = leaveGate;
  }

  /** Some clients and proxies send an empty body in chunks, so only its end tells whether a request has a body. */
  #awaitEmptyBody(route: Route<Calls>, target: AnswerTarget, request: HttpRequest, query: Query): void {
    const copy = copyOf(route, request);
    const waiting = new Exchange(target);
    readBody(waiting, this.#context.limits.maxBodyBytes, (body) => {
      requireEmptyBody(body.length);
      this.#resume(route, waiting, copy, query);
    });
  }

  #resume(route: Route<Calls>, waiting: Exchange, request: CopiedRequest, query: Query): void {
    const { headers, admission } = this.#context;
    waiting.answerWith((resumed) => {
      headers.read(request);
      throwIf(admission.refusal(resumed.identity, resumed));
      route.handle(resumed, request, query, this.#calls);
    });
  }

  /**
   * Gives a request its id and its start time, and checks its length, `Host`, `Origin`, token and
   * rate. Returns null when it has refused the request. `requestEnded` is the counterpart.
   */
  #admit(response: HttpResponse, request: HttpRequest, checks: Checks, kind: Kind): AnswerTarget | null {
    const context = this.#context;
    if (context.turnLimit.isExceededBy(REQUEST_WORK)) {
      response.close();
      return null;
    }
    const { headers, admission, guard, proxies } = context;
    const framingProblem = kind === 'other' ? headers.read(request) : headers.readFew(request);
    const target = new HandledRequest(context, response, checks);
    target.headOnly = kind === 'head';
    target.cors = guard.corsHeaders(headers.origin);
    // uWebSockets hides all headers after one without a name, perhaps also the length.
    const isUnsized = checks.takesBody && headers.contentLength === -1;
    target.isLast = framingProblem !== null || headers.isChunked || isUnsized;
    if (framingProblem === null && headers.hasBody) target.bodyState = 'unread';
    let refusal: unknown = framingProblem ?? guard.refusal(headers, request, response, admission.needsUser(FOR_KEYS));
    if (refusal === null && admission.needsUser(checks)) {
      try {
        target.identity = admission.identify(tokenOf(request, guard), checks);
        target.service = context.serviceFor(target.identity);
      } catch (error) {
        refusal = error;
      }
    }
    if (context.cutOff.isActive && prefersAnotherNode(request, checks.series, refusal === null))
      refusal = TRY_ELSEWHERE;
    const { identity } = target;
    if (!proxies.isEmpty) target.address = proxies.clientOf(ipAddressText(response.getRemoteAddress()), request);
    else if (checks.isAboutAccess || admission.needsAddress(identity) || target.details.isProfiled)
      target.address = ipAddressText(response.getRemoteAddress());
    if (refusal === null && !checks.isUnlimited) {
      const { address } = target;
      target.allowance = admission.allowance(identity, identity !== null || address === '' ? '' : networkOf(address));
      if (target.allowance !== null) refusal = target.allowance.take(target.startedMs);
    }
    if (admission.isAudited) target.audited = auditedCall(checks.template, request, identity);
    if (refusal === null) return target;
    if (resumesInOutage(request, checks.series, refusal))
      writeFailedStream(target, refusal as CairnError, request.getHeader('last-event-id'));
    else writeProblem(target, refusal);
    return null;
  }
}

function patternOf({ path }: Route<never>): string {
  return path.replace(/\{(?:key|prefix|file|path)\}/, '*').replace(/\{(\w+)\}/g, ':$1');
}

function copyOf(route: Route<never>, request: HttpRequest): CopiedRequest {
  return new CopiedRequest(request, patternOf(route).split('/:').length - 1);
}

function checkWrite(checks: Checks, { context: { headers } }: AnswerTarget): void {
  headers.checkWrite(checks.takesBody);
  if (headers.toHonour.length > 0) checkHonoured(headers.toHonour, checks);
}

/** A body that is ignored may hold a condition or a filter, without which the call does more than its caller meant. */
function requireEmptyBody(bytes: number): void {
  if (bytes <= MAX_EMPTY_BODY_BYTES) return;
  throw invalidRequest('this call takes no body; put its parameters into the URL, and its conditions into headers');
}

function queryOf(route: Route<never>, { parameters }: Checks, text = ''): Query {
  if (route.passesQuery === true || route.ignoresQuery === true) return EMPTY_QUERY;
  return parseUrlQuery(text, parameters, route.repeatable);
}

function checkHonoured(found: readonly string[], { honouredHeaders: honoured, retryRemedy }: Checks): void {
  const name = found.find((each) => !honoured.has(each));
  if (name === undefined) return;
  const problem = `this call does not support the header ${headerName(name)}`;
  if (name === 'idempotency-key' && retryRemedy !== undefined) {
    throw invalidRequest(`${problem}; omit it, and to make a retry safe, ${retryRemedy}`);
  }
  const expected =
    honoured.size === 0 ? 'no If-* header and no Idempotency-Key' : `only ${[...honoured].map(headerName).join(', ')}`;
  throw invalidRequest(`${problem}; it accepts ${expected}`);
}

/** OPTIONS, with the answer to a browser's preflight when its origin is allowed. */
function answerOptions(target: AnswerTarget, request: HttpRequest, allow: string): void {
  const { context, response, cors } = target;
  let headers = `${allow}${context.dataHeaders(-1)}${commonHeaders(target)}`;
  if (cors !== '' && request.getHeader('access-control-request-method') !== '') {
    headers +=
      `\r\nAccess-Control-Allow-Methods: ${allow}` +
      `\r\nAccess-Control-Allow-Headers: ${allowedHeaders(USUAL_HEADERS, request.getHeader('access-control-request-headers'))}` +
      '\r\nAccess-Control-Max-Age: 600';
  }
  if (target.isLast) {
    writeLastAnswer(target, 204, 'Allow', headers, '');
    return;
  }
  if (context.draining) headers += '\r\nConnection: close';
  response.writeStatus('204 No Content').writeHeader('Allow', headers).endWithoutBody();
  requestEnded(target, 204);
}

function notAllowed(method: string, path: string, allow: string): CairnError {
  return new CairnError(
    'method_not_allowed',
    `${path.slice(0, 100)}: the method ${method} is not supported; use ${allow}`,
    {
      extra: { allow },
    },
  );
}

function notFound(method: string, path: string, hint: string): CairnError {
  return new CairnError('route_not_found', `there is no route ${method} ${path.slice(0, 100)}; ${hint}`);
}

/** A request during its handler. It begins as that of an anonymous client, and `Routes` adds the rest. */
class HandledRequest implements AnswerTarget {
  readonly context: HttpContext;
  readonly response: HttpResponse;
  readonly right: Right;
  readonly isAboutAccess: boolean;
  readonly series: RequestSeries;
  readonly startedMs: number;
  readonly id: RequestId;
  readonly details: RequestDetails;
  readonly isArriving = true;
  identity: Identity | null = null;
  service: Service;
  allowance: Allowance | null = null;
  address = '';
  audited: AuditedCall | null = null;
  partition = -1;
  headOnly = false;
  cors = '';
  isLast = false;
  bodyState: BodyState = 'complete';

  /** The context must have the headers of this request. */
  constructor(context: HttpContext, response: HttpResponse, route: Required<Demand> & { series: RequestSeries }) {
    this.context = context;
    this.response = response;
    this.right = route.right;
    this.isAboutAccess = route.isAboutAccess;
    this.series = route.series;
    this.startedMs = context.clock.monotonicMs();
    this.id = context.requestIds.idOf(context.headers.requestId);
    this.service = context.serviceFor(null);
    this.details = context.admission.newDetails();
  }

  get user(): string | undefined {
    return this.identity?.user;
  }

  get requestId(): string {
    return this.context.requestIds.textOf(this.id);
  }
}

/**
 * `template` is the path of the route. It is '' without a route, as such a path may have secrets.
 */
function auditedCall(template: string, request: HttpRequest, identity: Identity | null): AuditedCall {
  const names: Record<string, string> = {};
  const variable = VARIABLE.exec(template);
  if (variable !== null) {
    const [text, name = ''] = variable;
    const isWholeRest = template.endsWith(text) && (name === 'key' || name === 'prefix' || name === 'path');
    const found = isWholeRest ? request.getUrl().slice(variable.index) : (request.getParameter(0) ?? '');
    const whole = decoded(found);
    // No token has a "#", and names of another issuer's users may differ only at their end.
    names[name] = isWholeRest || FOREIGN_USER_NAME.test(whole) ? whole : whole.slice(0, MAX_AUDITED_ID_LENGTH);
  }
  for (const part of (request.getQuery() ?? '').split('&')) {
    const end = part.indexOf('=');
    const name = part.slice(0, end);
    if (NAMED_IN_QUERY.has(name)) names[name] = decoded(part.slice(end + 1).replaceAll('+', ' '));
  }
  const what = `${request.getMethod().toUpperCase()} ${template === '' ? '(no route)' : template}`;
  return { what, names, user: identity?.user ?? null };
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}
