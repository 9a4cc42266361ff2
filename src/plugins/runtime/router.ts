import { found } from '../../client/found.ts';
import { RouteError } from './route-error.ts';
import type { RouteHandler, RouteMethod } from './types.ts';

const METHODS: readonly string[] = ['GET', 'POST', 'PUT', 'PATCH', 'DELETE'] satisfies RouteMethod[];
const MAX_ROUTES = 256;
const MAX_PATH_LENGTH = 256;
const PARAMETER = /^:[A-Za-z_]\w*$/;
/** Clients remove the segments `.` and `..`, and other routers give `*`, `{}` and `()` a meaning. */
const FIXED_SEGMENT = /^(?!\.\.?$|:)[\p{L}\p{M}\p{N}\-._~:@+=,]+$/u;

export interface Route {
  /** The method and the path as they were added, such as `GET /users/:id`. */
  readonly name: string;
  readonly method: string;
  /** A segment that begins with a colon is a parameter. */
  readonly segments: readonly string[];
  readonly handler: RouteHandler;
}

export interface Match {
  readonly route: Route;
  readonly params: Readonly<Record<string, string>>;
}

/**
 * Finds the route of a call. If several fit, a fixed segment wins over a parameter, from the left.
 * So the order in which a plugin adds its routes has no meaning.
 */
export class PluginRouter {
  readonly #names: string[] = [];
  /** The routes by their number of segments, each list in the order of precedence. */
  readonly #byLength = new Map<number, Route[]>();

  get names(): readonly string[] {
    return this.#names;
  }

  /** Throws a TypeError for a route that is wrong or can never be called. */
  add(method: unknown, path: unknown, handler: unknown): void {
    if (typeof method !== 'string' || !METHODS.includes(method)) {
      throw wrong(`one of the methods ${METHODS.join(', ')}`, found(method));
    }
    const segments = checkedSegments(path);
    const name = `${method} /${segments.join('/')}`;
    if (typeof handler !== 'function') throw wrong(`a function that handles ${name}`, found(handler));
    if (this.#names.length === MAX_ROUTES) throw wrong(`at most ${MAX_ROUTES} routes`, `one more: ${name}`);
    const others = this.#byLength.get(segments.length) ?? [];
    const twin = others.find((other) => other.method === method && shapeOf(other.segments) === shapeOf(segments));
    if (twin !== undefined) throw wrong('each route once', `${name} after ${twin.name}`);
    const route = { name, method, segments, handler: handler as RouteHandler };
    this.#byLength.set(segments.length, [...others, route].sort(byPrecedence));
    this.#names.push(name);
  }

  /** `path` is not decoded. Throws a RouteError with the status 400, 404 or 405. */
  find(method: string, path: string): Match {
    const given = path.slice(1).split('/');
    const segments = path.includes('%') ? given.map(decoded) : given;
    const routes = this.#byLength.get(segments.length) ?? [];
    for (const route of routes) {
      if (route.method === method && fits(route, segments)) return { route, params: paramsOf(route, segments) };
    }
    const methods = METHODS.filter((each) => routes.some((route) => route.method === each && fits(route, segments)));
    if (methods.length === 0) {
      throw new RouteError(404, 'route_not_found', `the plugin has no route ${method} ${path || '/'}`);
    }
    const allow = methods.map((each) => (each === 'GET' ? 'GET, HEAD' : each)).join(', ');
    throw new RouteError(405, 'method_not_allowed', `this route does not support ${method}; use ${allow}`, { allow });
  }
}

function checkedSegments(path: unknown): string[] {
  if (typeof path !== 'string' || !path.startsWith('/') || path.length > MAX_PATH_LENGTH) {
    throw wrong(`a path of up to ${MAX_PATH_LENGTH} characters that begins with a slash`, found(path));
  }
  const segments = path.slice(1).split('/');
  for (const [i, segment] of segments.entries()) {
    const isTrailingSlash = segment === '' && i === segments.length - 1;
    if (isTrailingSlash || FIXED_SEGMENT.test(segment)) continue;
    if (!PARAMETER.test(segment) || segment === ':__proto__') {
      throw wrong('a :parameter, or letters, digits and -._~:@+=, between slashes', `${found(segment)} in ${path}`);
    }
    if (segments.indexOf(segment) < i) throw wrong('each parameter once', `${segment} twice in ${path}`);
  }
  return segments;
}

function isParameter(segment: string): boolean {
  return segment.startsWith(':');
}

/** Paths of one shape fit the same calls. */
function shapeOf(segments: readonly string[]): string {
  return segments.map((segment) => (isParameter(segment) ? ':' : segment)).join('/');
}

function byPrecedence(a: Route, b: Route): number {
  const differs = a.segments.findIndex((segment, i) => isParameter(segment) !== isParameter(b.segments[i]!));
  if (differs === -1) return 0;
  return isParameter(a.segments[differs]!) ? 1 : -1;
}

function fits(route: Route, segments: readonly string[]): boolean {
  return route.segments.every((own, i) => (isParameter(own) ? segments[i] !== '' : own === segments[i]));
}

function paramsOf(route: Route, segments: readonly string[]): Record<string, string> {
  const params: Record<string, string> = {};
  route.segments.forEach((own, i) => {
    if (isParameter(own)) params[own.slice(1)] = segments[i]!;
  });
  return params;
}

function decoded(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    throw new RouteError(400, 'invalid_request', `expected a path of percent-encoded UTF-8, found ${found(segment)}`);
  }
}

function wrong(expected: string, what: string): TypeError {
  return new TypeError(`plugin.route: expected ${expected}, found ${what}`);
}
