import type { Identity } from '../../access/identity.js';
import type { ClusterRight } from '../../access/roles.js';
import type { Allowance } from '../../access/rate-limits.js';
import { CairnError } from '../../base/errors.js';
import { addressText, networkOf } from '../client-address.js';
import { ROUTE_OTHER } from '../../observability/metrics.js';
import { identify } from './authentication.js';
import { commonHeaders, requestEnded, writeLastAnswer, writeProblem, type AnswerTarget } from './response/answer.js';
import { auditedCall, pathTemplate } from './audited-call.js';
import type { HttpContext } from './context.js';
import { EMPTY_QUERY, parseQuery, type Query } from './request/query.js';
import { headerName } from './request/request-headers.js';
import type { HttpRequest, HttpResponse, HttpRoute, RouteHandler } from '../../ports/http.js';

/**
 * One call and what it accepts. `Routes` refuses other parameters, and other conditions of a write, before
 * the handler runs: ignoring them would change what the client asked for. A read ignores the conditions
 * that it does not know, as caches and SDKs add them.
 */
export interface Route {
  /** A ROUTE_ constant of the metrics. */
  readonly metric: number;
  /**
   * Who may call it when the node has authentication. `keys`: whoever has the right to each key, which
   * the service of the target checks. `user`: any user. Else a right to the cluster.
   */
  readonly right: 'anybody' | 'keys' | 'user' | ClusterRight;
  /**
   * It changes users and rights. So it needs a user as soon as there is one, even while the others need
   * none.
   */
  readonly isAboutAccess?: true;
  /** Rate limits don't count it: the node must also answer it when a client sends too much else. */
  readonly isUnlimited?: true;
  /** Names of query parameters. Default: none. */
  readonly parameters?: ReadonlySet<string>;
  /** Any query is accepted and has no effect. */
  readonly ignoresQuery?: true;
  /** The parameter that may come several times, if there is one. */
  readonly repeatable?: string;
  /** It changes nothing, although its method is not GET. */
  readonly isRead?: true;
  /** Lower-case names of the `If-*` headers that a write honours, and `idempotency-key`. */
  readonly honouredHeaders?: ReadonlySet<string>;
  /** Default: a body is ignored. */
  readonly takesBody?: true;
  /**
   * Runs after the checks. The context has the request's headers. An error that it throws becomes
   * the answer, but a handler that has made an `Exchange` must answer errors through that.
   */
  handle(target: AnswerTarget, request: HttpRequest, query: Query): void;
}

/** GET and HEAD take a faster path through the headers. HEAD is answered without a body. */
type Kind = 'get' | 'head' | 'other';
type Method = 'get' | 'head' | 'put' | 'post' | 'patch' | 'delete';

const NOTHING: ReadonlySet<string> = new Set();
/** For requests without a route. */
const NO_ROUTE: Pick<Route, 'metric' | 'right' | 'isAboutAccess' | 'isUnlimited' | 'takesBody'> = {
  metric: ROUTE_OTHER,
  right: 'anybody',
};

/**
 * The routes of one port. Every request first passes `#admit`, and then `#receive` when it has a
 * route, so no route can forget a check.
 */
export class Routes {
  /** For the server. */
  readonly all: HttpRoute[] = [];
  readonly #context: HttpContext;
  readonly #known: { readonly method: string; readonly path: RegExp }[] = [];

  constructor(context: HttpContext) {
    this.#context = context;
  }

  /** Adds a route for GET and HEAD. `route` may depend on the query, '' without one. */
  read(pattern: string, route: Route | ((query: string) => Route)): void {
    const choose = typeof route === 'function' ? route : null;
    const template = pathTemplate(pattern);
    for (const kind of ['get', 'head'] as const) {
      this.#add(kind, pattern, (response, request) => {
        const chosen = choose === null ? (route as Route) : choose(request.getQuery() ?? '');
        this.#receive(chosen, response, request, kind, template);
      });
    }
  }

  write(method: 'put' | 'post' | 'patch' | 'delete', pattern: string, route: Route): void {
    const template = pathTemplate(pattern);
    this.#add(method, pattern, (response, request) => this.#receive(route, response, request, 'other', template));
  }

  /**
   * Answers OPTIONS, and all requests without a route with 405 or 404. Must be called last. `hint`
   * is the end of the message of a 404.
   */
  others(hint: string): void {
    const handler: RouteHandler = (response, request) => {
      const method = request.getMethod().toUpperCase();
      const path = request.getUrl();
      const target = this.#admit(response, request, NO_ROUTE, method === 'HEAD' ? 'head' : 'other', '');
      if (target === null) return;
      const allow = this.#allowed(path);
      if (method === 'OPTIONS') answerOptions(target, request, allow === '' ? method : allow);
      else writeProblem(target, allow === '' ? notFound(method, path, hint) : notAllowed(method, path, allow));
    };
    this.all.push({ method: 'any', pattern: '/*', handler });
  }

  #add(method: Method, pattern: string, handler: RouteHandler): void {
    this.all.push({ method, pattern, handler });
    const path = pattern.replace(/:\w+/g, '[^/]+').replace('*', '.*');
    this.#known.push({ method: method.toUpperCase(), path: new RegExp(`^${path}$`) });
  }

  /** The methods that a path has, for the header `Allow`; '' when it has none. */
  #allowed(path: string): string {
    const methods = this.#known.filter((route) => route.path.test(path)).map(({ method }) => method);
    return methods.length === 0 ? '' : [...new Set(methods), 'OPTIONS'].join(', ');
  }

  /** Checks what must hold for all calls, then runs the handler. */
  #receive(route: Route, response: HttpResponse, request: HttpRequest, kind: Kind, template: string): void {
    const target = this.#admit(response, request, route, kind, template);
    if (target === null) return;
    const { headers, mistakes } = this.#context;
    try {
      if (kind === 'other' && route.isRead !== true) checkWrite(route, target);
      if (route.takesBody !== true && headers.hasBody) mistakes.warnOnce('body', target.requestId);
      route.handle(target, request, queryOf(route, target, request.getQuery()));
    } catch (error) {
      writeProblem(target, error);
    }
  }

  /**
   * Gives a request its id and its start time, and checks its length, `Host`, `Origin`, token and rate.
   * Returns null when it has refused the request. `requestEnded` is the counterpart. `template`: the path
   * as the audit log names it.
   */
  #admit(
    response: HttpResponse,
    request: HttpRequest,
    route: typeof NO_ROUTE,
    kind: Kind,
    template: string,
  ): AnswerTarget | null {
    const context = this.#context;
    const { headers } = context;
    const framingProblem = kind === 'other' ? headers.read(request) : headers.readFew(request);
    // uWebSockets hides all headers after one without a name, perhaps also the length.
    const isUnsized = route.takesBody === true && headers.contentLength === -1;
    let refusal: unknown =
      framingProblem ?? context.guard.refusal(request, response, context.access?.isRequired === true);
    let identity: Identity | null = null;
    if (refusal === null && context.access !== null) {
      try {
        identity = identify(context.access, route, request, context.guard);
      } catch (error) {
        refusal = error;
      }
    }
    const startedMs = context.clock.monotonicMs();
    const { audit, rateLimits } = context;
    const isCountedByAddress = identity === null && rateLimits.countsAddresses;
    const needsAddress = audit !== null || isCountedByAddress || route.isAboutAccess === true;
    const address = needsAddress ? addressText(response.getRemoteAddress()) : '';
    let allowance: Allowance | null = null;
    if (refusal === null && route.isUnlimited !== true) {
      allowance = identity === null ? rateLimits.ofNetwork(networkOf(address)) : rateLimits.ofUser(identity);
      if (allowance !== null) refusal = allowance.take(startedMs);
    }
    const target: AnswerTarget = {
      context,
      response,
      identity,
      right: route.right,
      isAboutAccess: route.isAboutAccess === true,
      service: context.serviceFor(identity),
      allowance,
      address,
      audited: audit === null ? null : auditedCall(template, request, identity),
      route: route.metric,
      startedMs,
      requestId: context.requestIds.idOf(request),
      partition: -1,
      headOnly: kind === 'head',
      cors: context.guard.corsHeaders(request),
      isLast: framingProblem !== null || headers.isChunked || isUnsized,
    };
    if (refusal === null) return target;
    writeProblem(target, refusal);
    return null;
  }
}

function checkWrite(route: Route, { context, requestId }: AnswerTarget): void {
  const { headers, mistakes } = context;
  headers.checkWrite(route.takesBody === true);
  if (headers.toHonour.length > 0) checkHonoured(headers.toHonour, route.honouredHeaders ?? NOTHING);
  if (headers.mistake !== null) mistakes.warnOnce(headers.mistake, requestId);
}

function queryOf(route: Route, { context, requestId }: AnswerTarget, text = ''): Query {
  if (route.ignoresQuery !== true) return parseQuery(text, route.parameters ?? NOTHING, route.repeatable);
  if (text !== '') context.mistakes.warnOnce('query', requestId);
  return EMPTY_QUERY;
}

function checkHonoured(found: readonly string[], honoured: ReadonlySet<string>): void {
  for (const name of found) {
    if (!honoured.has(name)) {
      const expected =
        honoured.size === 0
          ? 'no If-* header and no Idempotency-Key'
          : `only ${[...honoured].map(headerName).join(', ')}`;
      throw new CairnError('invalid_request', `expected ${expected} on this call, found ${headerName(name)}`);
    }
  }
}

/** OPTIONS, with the answer to a browser's preflight when its origin is allowed. */
function answerOptions(target: AnswerTarget, request: HttpRequest, allow: string): void {
  const { context, response, cors } = target;
  let headers = `${allow}${context.dataHeaders(-1)}${commonHeaders(target)}`;
  if (cors !== '' && request.getHeader('access-control-request-method') !== '') {
    headers +=
      `\r\nAccess-Control-Allow-Methods: ${allow}` +
      '\r\nAccess-Control-Allow-Headers: Accept, Authorization, Content-Type, If-Match, If-None-Match, Idempotency-Key, Last-Event-ID, Prefer, X-Request-Id' +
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
  return new CairnError('method_not_allowed', `${path.slice(0, 100)}: expected one of ${allow}; found ${method}`, {
    extra: { allow },
  });
}

function notFound(method: string, path: string, hint: string): CairnError {
  return new CairnError('route_not_found', `there is no route ${method} ${path.slice(0, 100)}; ${hint}`);
}
