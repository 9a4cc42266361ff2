import type { HttpRoute, RouteHandler } from '../../ports/http.js';

export interface FoundRoute {
  readonly handler: RouteHandler;
  readonly parameters: readonly string[];
}

/** Finds the route of a request, in the order that `HttpRoute` states. */
export class Router {
  readonly #routes: readonly (HttpRoute & { readonly path: RegExp })[];

  constructor(routes: readonly HttpRoute[]) {
    this.#routes = routes
      .map((route) => ({ ...route, path: expressionOf(route.pattern), rank: rankOf(route) }))
      .sort((a, b) => (a.rank < b.rank ? -1 : a.rank > b.rank ? 1 : 0));
  }

  find(lowerCaseMethod: string, path: string): FoundRoute | null {
    for (const route of this.#routes) {
      const match = route.method === lowerCaseMethod || route.method === 'any' ? route.path.exec(path) : null;
      if (match !== null) return { handler: route.handler, parameters: match.slice(1) };
    }
    return null;
  }
}

function expressionOf(pattern: string): RegExp {
  const segments = pattern.split('/').map((segment) => {
    if (segment === '*') return '.*';
    return segment.startsWith(':') ? '([^/]+)' : segment.replace(/\W/g, '\\$&');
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
