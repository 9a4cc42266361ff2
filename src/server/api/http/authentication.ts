import { CairnError } from '../../../base/errors.ts';
import type { HttpRequest } from '../../../ports/http.ts';
import { isSameHost, type BrowserGuard } from './browser-guard.ts';
import { asBytes, FETCH_SITE, HOST_HEADER, ORIGIN } from './request/request-headers.ts';

const AUTHORIZATION = asBytes('authorization');
const COOKIE = asBytes('cookie');
const BEARER = 'Bearer ';
/**
 * Browsers send it back only over HTTPS or to their own machine, and only to the host that has set
 * it.
 */
const COOKIE_NAME = '__Host-cairn';
const COOKIE_VALUE = new RegExp(`(?:^|; )${COOKIE_NAME}=([^;]*)`);

/** Returns the bearer token or the cookie of a request, or '' if it has neither. */
export function tokenOf(request: HttpRequest, guard: BrowserGuard): string {
  const header = request.getHeader(AUTHORIZATION);
  if (header === '') return cookieOf(request, guard);
  if (header.startsWith(BEARER)) return header.slice(BEARER.length);
  // The name of the scheme may be written in any case.
  const [scheme = '', token = ''] = header.split(' ');
  if (scheme.toLowerCase() === 'bearer') return token;
  throw new CairnError('unauthenticated', 'Authorization: expected "Bearer" and a token, found another scheme');
}

/**
 * Browsers send the cookie automatically. So it is accepted only from pages of this node and of the origins in
 * --cors-origin. It is not accepted from a link or an image on another site, whose requests have no `Origin`.
 */
function cookieOf(request: HttpRequest, guard: BrowserGuard): string {
  const token = COOKIE_VALUE.exec(request.getHeader(COOKIE))?.[1] ?? '';
  if (token === '') return '';
  const origin = request.getHeader(ORIGIN);
  if (origin === '') return request.getHeader(FETCH_SITE) === 'cross-site' ? '' : token;
  return guard.trusts(origin) || isSameHost(origin, request.getHeader(HOST_HEADER)) ? token : '';
}

/**
 * Which pages a browser sends the cookie for. A site is a scheme and a domain, with all its
 * subdomains and ports. A trusted page of another site gets a partitioned cookie, which the browser
 * keeps for that site alone.
 */
export function cookieScope(request: HttpRequest, guard: BrowserGuard): string {
  const isOtherSite = request.getHeader(FETCH_SITE) === 'cross-site' && guard.trusts(request.getHeader(ORIGIN));
  return isOtherSite ? 'SameSite=None; Partitioned' : 'SameSite=Strict';
}

/**
 * Returns the value of `Set-Cookie`. An empty token removes the cookie. `scope` comes from
 * `cookieScope`.
 */
export function tokenCookie(token: string, seconds: number, scope: string): string {
  return `${COOKIE_NAME}=${token}; Path=/; Max-Age=${token === '' ? 0 : seconds}; Secure; HttpOnly; ${scope}`;
}
