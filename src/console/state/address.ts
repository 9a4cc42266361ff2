import { computed, signal } from '@preact/signals';
import type { QueryParameters } from '../query/query-form.ts';

const VIEWS = [
  'data',
  'query',
  'indexes',
  'schemas',
  'access',
  'backups',
  'feeds',
  'plugins',
  'cluster',
  'diagnosis',
] as const;
export type View = (typeof VIEWS)[number];

/** What the page shows: the part of its address behind `#`. It can be shared and bookmarked. */
export interface Route extends QueryParameters {
  readonly view: View;
  /** The open key. */
  readonly key?: string;
  /** The open group of keys, if no key is open. '' for all keys. */
  readonly prefix?: string;
  /** What the tree is searched for. */
  readonly find?: string;
  /** A revision: the data is shown as it was then. */
  readonly at?: number;
  readonly tab?: string;
  /** The open user or role, or the prefix of the open schema. */
  readonly name?: string;
  /** What a list, such as that of users, is searched for. Or the filter of a query. */
  readonly filter?: string;
}

const hash = signal(location.hash);
addEventListener('hashchange', () => (hash.value = location.hash));

export const route = computed(() => routeOf(hash.value));

export function routeOf(text: string): Route {
  const [path = '', search = ''] = text.replace(/^#\/?/, '').split('?', 2);
  const view = VIEWS.find((name) => name === path) ?? 'data';
  if (view === 'cluster' || view === 'backups' || view === 'feeds' || view === 'plugins') return { view };
  const parameters = new URLSearchParams(search);
  const texts = (...names: (keyof Route)[]): Record<string, string> =>
    Object.fromEntries(names.filter((name) => parameters.has(name)).map((name) => [name, parameters.get(name)!]));
  const at = Number(parameters.get('at') ?? 0);
  const moment = Number.isSafeInteger(at) && at > 0 ? { at } : {};
  if (view === 'data') return { view, ...texts('key', 'prefix', 'find', 'tab'), ...moment };
  if (view !== 'query') return { view, ...texts('tab', 'name', 'filter') };
  const query = texts('tab', 'prefix', 'filter', 'sort', 'groupBy', 'compute', 'index', 'scan', 'timeout');
  return { view, ...query, ...texts('fields', 'groupSort', 'limit'), ...moment };
}

export function addressOf({ view, ...parameters }: Route): string {
  const pairs = Object.entries(parameters).flatMap(([name, value]) =>
    value === undefined ? [] : `${name}=${encodeURIComponent(value).replaceAll('%2F', '/').replaceAll('%3A', ':')}`,
  );
  return `#/${view}${pairs.length === 0 ? '' : `?${pairs.join('&')}`}`;
}

export function go(next: Route, how: 'new' | 'replace' = 'new'): void {
  const address = addressOf(next);
  if (address === location.hash) return;
  if (how === 'replace') history.replaceState(null, '', address);
  else history.pushState(null, '', address);
  hash.value = address;
}

/** Some members of a route. `undefined` removes one. */
type RouteChange = { readonly [Name in keyof Route]?: Route[Name] | undefined };

export function change(members: RouteChange, how?: 'new' | 'replace'): void {
  // `route` learns of a followed link only with `hashchange`, and the answer to a request can come
  // before that.
  const next = Object.fromEntries(
    Object.entries({ ...routeOf(location.hash), ...members }).filter(([, value]) => value !== undefined),
  );
  go(next as unknown as Route, how);
}

/** Changes the route after a request that began at `start`, unless the user has navigated while waiting. */
export function changeIfStillAt(start: Route, members: RouteChange): void {
  if (addressOf(routeOf(location.hash)) === addressOf(start)) change(members);
}
