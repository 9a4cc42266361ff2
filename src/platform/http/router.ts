import type { HttpRoute, RouteHandler } from '../../ports/http.ts';

export interface FoundRoute {
  readonly handler: RouteHandler;
  readonly parameters: readonly string[];
}

interface Candidate extends HttpRoute {
  /** The text before the first parameter or `*`. */
  readonly prefix: string;
  /** Null if the pattern has no parameter. Most requests are thus routed without a regular expression. */
  readonly expression: RegExp | null;
}

const NO_PARAMETERS: readonly string[] = [];

/** Finds the route of a request, in the order that `HttpRoute` states. */
export class HttpRouter {
  /** The routes of a method, followed by those for any method. */
  readonly #byMethod = new Map<string, readonly Candidate[]>();

  constructor(routes: readonly HttpRoute[]) {
    const candidates = routes
      .map((route) => ({ route, rank: rankOf(route) }))
      .sort((a, b) => (a.rank < b.rank ? -1 : a.rank > b.rank ? 1 : 0))
      .map(({ route }) => candidateOf(route));
    for (const { method } of routes) {
      const ofMethod = candidates.filter((route) => route.method === method || route.method === 'any');
      this.#byMethod.set(method, ofMethod);
    }
  }

  find(lowerCaseMethod: string, path: string): FoundRoute | null {
    for (const route of this.#byMethod.get(lowerCaseMethod) ?? this.#byMethod.get('any') ?? []) {
      const parameters = parametersOf(route, path);
      if (parameters !== null) return { handler: route.handler, parameters };
    }
    return null;
  }
}

function candidateOf({ method, pattern, handler }: HttpRoute): Candidate {
  const prefix = pattern.replace(/(?<=\/)(?::.*|\*)$/, '');
  return { method, pattern, handler, prefix, expression: pattern.includes('/:') ? expressionOf(pattern) : null };
}

/** Null if the path does not match. */
function parametersOf({ pattern, prefix, expression }: Candidate, path: string): readonly string[] | null {
  if (prefix === pattern) return path === pattern ? NO_PARAMETERS : null;
  // The routes of an API begin alike, so the end of the prefix tells most of them apart.
  const last = prefix.length - 1;
  if (path.length <= last || path[last] !== prefix[last] || !path.startsWith(prefix)) return null;
  return expression === null ? NO_PARAMETERS : (expression.exec(path)?.slice(1) ?? null);
}

function expressionOf(pattern: string): RegExp {
  const segments = pattern.split('/').map((segment) => {
    if (segment === '*') return '.*';
    return segment.startsWith(':') ? '([^/]+)' : RegExp.escape(segment);
  });
  return new RegExp(`^${segments.join('/')}$`);
}

/**
 * One digit for the method and one for each segment. Of two routes that match, the lower text wins.
 */
function rankOf({ method, pattern }: HttpRoute): string {
  const digits = pattern.split('/').map((segment) => (segment === '*' ? 2 : segment.startsWith(':') ? 1 : 0));
  return `${method === 'any' ? 1 : 0}${digits.join('')}`;
}
