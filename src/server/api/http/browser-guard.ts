import { CairnError } from '../../../base/errors.ts';
import { hostName, isLoopback, isPrivate } from '../../../base/host-name.ts';
import type { HttpRequest, HttpResponse } from '../../../ports/http.ts';
import type { RequestHeaders } from './request/request-headers.ts';

export interface BrowserGuardOptions {
  /** The address that the server listens on. */
  readonly host: string;
  /** Origins whose web pages may call this node; "*" for all. Default: none. */
  readonly corsOrigins?: readonly string[];
  /** Further names that `Host` may have. Default: none. */
  readonly allowedHosts?: readonly string[];
}

type GuardedRequest = Pick<HttpRequest, 'getHeader' | 'forEach'>;
/** The client's IP address, or a response that is asked for the address only if the check needs it. */
type Client = string | HttpResponse;

const EXPOSED_HEADERS =
  'Allow, Content-Disposition, ETag, Link, Preference-Applied, RateLimit, RateLimit-Policy, Retry-After, ' +
  'WWW-Authenticate, X-Cairn-Expires-At, X-Cairn-Node, X-Cairn-Partition, X-Cairn-Staleness-Ms, X-Request-Id';
/** Some proxies read "_" in a name as "-", so such a name could pass for a header of the proxy. */
const HEADER_NAME = /^[a-z\d-]+$/i;
/** With these headers, a page could choose the address, the host or the scheme that a proxy reports. */
const PROXY_HEADER = /^(?:x-)?forwarded(?:-|$)|^via$|(?:real|client|connecting)-ip$/i;
/** What is known about hosts is cleared at this size, so that no client can fill the memory. */
const MAX_KNOWN_HOSTS = 1000;
/** Longer values of `Host` are not cached: a name has at most 253 characters. */
const MAX_HOST_LENGTH = 260;

/**
 * Refuses requests from web pages that the operator did not allow. A page of any site could reach a
 * node on the machine of its reader, or in the same network, in two ways:
 * - The page calls `http://localhost:8080`. The browser sends the page's origin in `Origin`.
 * - The name of the page's site is changed to resolve to the node's address (DNS rebinding). The
 *   browser takes the node for the same site, but sends the name in `Host`. If requests need a
 *   token, such a page has none, so only those over loopback are refused.
 *
 * Programs may call a node in the network by any name.
 */
export class BrowserGuard {
  readonly #origins: ReadonlySet<string>;
  readonly #hosts: ReadonlySet<string>;
  /** Whether the server can get connections over the loopback interface. */
  readonly #isOnLoopback: boolean;
  /** Values of `Host` that passed the check before, so that most requests cost one look-up. */
  readonly #acceptedHosts = new Set<string>();
  /** Comparing with this one costs less than the hash of a new string. */
  #lastAcceptedHost: string | null = null;
  /** Caches `hostName`, which takes a microsecond. */
  readonly #names = new Map<string, string>();

  constructor({ host, corsOrigins = [], allowedHosts = [] }: BrowserGuardOptions) {
    this.#origins = new Set(corsOrigins);
    this.#hosts = new Set(allowedHosts.map(hostName).filter((name) => name !== ''));
    const name = hostName(host);
    const isOneAddress = /^[[\d]/.test(name) && name !== '0.0.0.0' && name !== '[::]';
    this.#isOnLoopback = !isOneAddress || isLoopback(name);
  }

  /**
   * Why the request must not be served, or null. With `needsToken`, anonymous clients are refused
   * anyway.
   */
  refusal(
    { host, origin, fetchSite: site }: Pick<RequestHeaders, 'host' | 'origin' | 'fetchSite'>,
    request: GuardedRequest,
    client: Client,
    needsToken: boolean,
  ): CairnError | null {
    if ((this.#isOnLoopback || !needsToken) && host !== this.#lastAcceptedHost && !this.#acceptedHosts.has(host)) {
      const problem = this.#hostProblem(host, request, client, needsToken);
      if (problem !== null) return problem;
    }
    if (origin !== '') return this.#allows(origin) || isSameHost(origin, host) ? null : originProblem(origin);
    // Browsers send no `Origin` when a page embeds something, such as an image. Links are allowed.
    const isForeign =
      (site === 'cross-site' || site === 'same-site') && request.getHeader('sec-fetch-mode') !== 'navigate';
    return isForeign && !this.#origins.has('*') ? originProblem('') : null;
  }

  /** The CORS headers of the answer, or ''. */
  corsHeaders(origin: string): string {
    if (this.#origins.size === 0) return '';
    if (!this.#allows(origin)) return '\r\nVary: Origin';
    return (
      `\r\nVary: Origin\r\nAccess-Control-Allow-Origin: ${origin}` +
      `\r\nAccess-Control-Expose-Headers: ${EXPOSED_HEADERS}` +
      (this.trusts(origin) ? '\r\nAccess-Control-Allow-Credentials: true' : '')
    );
  }

  /**
   * Whether pages of another origin may act with the cookie of their reader. The operator must have
   * named it: "*" names no origin, and any page can call itself "null".
   */
  trusts(origin: string): boolean {
    return origin !== 'null' && origin !== '*' && this.#origins.has(origin);
  }

  #allows(origin: string): boolean {
    return origin !== '' && (this.#origins.has(origin) || this.#origins.has('*'));
  }

  #hostProblem(host: string, request: GuardedRequest, client: Client, needsToken: boolean): CairnError | null {
    const name = this.#nameOf(host);
    if (!isLoopback(name) && !this.#hosts.has(name)) {
      const isFromHere = this.#isOnLoopback && isOnLoopback(client);
      if (!isFromHere && (needsToken || isPrivate(name) || !isFromBrowser(request))) return null;
      const expected = isFromHere ? 'localhost, a loopback address' : 'an IP address, a name without a dot';
      return new CairnError(
        'host_not_allowed',
        `Host: expected ${expected} or a name given with --allow-host, found "${host.slice(0, 100)}"`,
      );
    }
    if (this.#acceptedHosts.size === MAX_KNOWN_HOSTS) this.#acceptedHosts.clear();
    this.#acceptedHosts.add(structuredClone(host));
    this.#lastAcceptedHost = host;
    return null;
  }

  #nameOf(host: string): string {
    const known = this.#names.get(host);
    if (known !== undefined) return known;
    // The header may be a slice that keeps the whole head of its request in memory.
    const copy = structuredClone(host);
    const name = hostName(copy);
    if (this.#names.size === MAX_KNOWN_HOSTS) this.#names.clear();
    if (host.length <= MAX_HOST_LENGTH) this.#names.set(copy, name);
    return name;
  }
}

/**
 * The value of Access-Control-Allow-Headers. Libraries add headers of their own, such as `traceparent`, so a page gets
 * the headers that it has `requested` too.
 */
export function allowedHeaders(usual: string, requested: string): string {
  const names = requested.split(',').map((name) => name.trim());
  return [usual, ...names.filter((name) => HEADER_NAME.test(name) && !PROXY_HEADER.test(name))].join(', ');
}

/**
 * Browsers always say which languages they want. A page can change that, but not leave it out.
 * Node's `fetch` says so too, but unlike browsers it sends `Sec-Fetch-Mode` without
 * `Sec-Fetch-Site`.
 */
function isFromBrowser(request: GuardedRequest): boolean {
  const names = new Set<string>();
  request.forEach((name) => names.add(name));
  return names.has('accept-language') && names.has('sec-fetch-mode') === names.has('sec-fetch-site');
}

function isOnLoopback(client: Client): boolean {
  if (typeof client === 'string') return isLoopback(hostName(client));
  // The address has 4 bytes for IPv4 and 16 for IPv6, which may be an IPv4-mapped address.
  const address = new Uint8Array(client.getRemoteAddress());
  if (address.length === 4) return address[0] === 127;
  const isZero = (from: number, to: number): boolean => address.subarray(from, to).every((byte) => byte === 0);
  if (!isZero(0, 10)) return false;
  return address[10] === 0xff ? address[12] === 127 : isZero(10, 15) && address[15] === 1;
}

/**
 * Whether a page comes from the host and port that it calls. Only `origin` tells the scheme: a
 * proxy may end TLS in front of the node.
 */
export function isSameHost(origin: string, host: string): boolean {
  const scheme = /^https?:\/\/(?=[\w.:[\]-]+$)/.exec(origin)?.[0];
  if (scheme === undefined || !/^[\w.:[\]-]+$/.test(host)) return false;
  // `URL.host` leaves out the default port of the scheme.
  return URL.canParse(origin) && URL.canParse(scheme + host) && new URL(origin).host === new URL(scheme + host).host;
}

function originProblem(origin: string): CairnError {
  const found = origin === '' || origin === 'null' ? 'a hidden origin' : `the origin ${origin.slice(0, 200)}`;
  const remedy = 'the option --cors-origin allows other sites';
  return new CairnError('origin_not_allowed', `cross-site requests from ${found} are not allowed; ${remedy}`);
}
