import { parseWithBigints } from '../../base/bigint-json.ts';
import type { CallMessage } from '../../base/plugin-messages.ts';
import { found } from '../../client/found.ts';
import type { CairnClient } from '../../client/index.ts';
import type { CallerClients, ClientLease } from './caller-clients.ts';
import { RouteError } from './route-error.ts';
import type { RouteRequest } from './types.ts';

const BYTE_ORDER_MARK = '\uFEFF';

type Query = RouteRequest['query'];

/**
 * One call, from its message to its answer. An AbortController or a client costs more than the rest
 * of a small call, so each is made when the handler first asks for it.
 */
export class Call {
  readonly #token: string;
  readonly #clients: CallerClients;
  #lease: ClientLease | null = null;
  #controller: AbortController | null = null;
  #isCancelled = false;
  #hasEnded = false;

  constructor(token: string, clients: CallerClients) {
    this.#token = token;
    this.#clients = clients;
  }

  get cairn(): CairnClient {
    if (this.#lease === null) {
      if (this.#hasEnded)
        throw new Error(
          'request.cairn cannot be used after the call has ended: ' +
            'use plugin.cairn for work that continues after the response',
        );
      this.#lease = this.#clients.lease(this.#token);
    }
    return this.#lease.client;
  }

  get hasClient(): boolean {
    return this.#lease !== null;
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.#isCancelled) this.#controller.abort();
    return this.#controller.signal;
  }

  /** Whether the handler has thrown this error only because the call was cancelled. */
  isCancellation(error: unknown): boolean {
    return this.#isCancelled && error instanceof Error && error.name === 'AbortError';
  }

  cancel(): void {
    this.#isCancelled = true;
    this.#controller?.abort();
  }

  end(): void {
    this.#hasEnded = true;
    this.#lease?.release();
  }
}

/** What a handler sees of its call. The constructor throws a RouteError for a wrong query or body. */
export class CallRequest implements RouteRequest {
  readonly params: RouteRequest['params'];
  readonly query: Query;
  readonly body: unknown;
  readonly user: string | null;
  readonly #call: Call;

  constructor(call: Call, { query, body, user }: CallMessage, params: RouteRequest['params']) {
    this.#call = call;
    this.params = params;
    this.query = query === '' ? NO_QUERY : parseQuery(query);
    this.body = typeof body === 'string' ? parseBody(body) : (body ?? undefined);
    this.user = user;
  }

  get cairn(): CairnClient {
    return this.#call.cairn;
  }

  get signal(): AbortSignal {
    return this.#call.signal;
  }
}

const NO_QUERY: Query = Object.freeze(Object.create(null) as Query);

/** The result has no prototype, so `constructor` and `__proto__` are names like any other. */
function parseQuery(text: string): Query {
  const query = Object.create(null) as Record<string, string | string[]>;
  for (const pair of text.split('&')) {
    if (pair === '') continue;
    const equals = pair.includes('=') ? pair.indexOf('=') : pair.length;
    const name = decoded(pair.slice(0, equals));
    const value = decoded(pair.slice(equals + 1));
    const earlier = query[name];
    if (Array.isArray(earlier)) earlier.push(value);
    else query[name] = earlier === undefined ? value : [earlier, value];
  }
  return query;
}

/** URLSearchParams would silently turn an invalid escape into U+FFFD. */
function decoded(text: string): string {
  try {
    return decodeURIComponent(text.replaceAll('+', ' '));
  } catch {
    throw new RouteError(400, 'invalid_request', `expected a query of percent-encoded UTF-8, found ${found(text)}`);
  }
}

function parseBody(text: string): unknown {
  if (text === '') return undefined;
  try {
    return parseWithBigints(text.startsWith(BYTE_ORDER_MARK) ? text.slice(1) : text);
  } catch (error) {
    throw new RouteError(400, 'invalid_json', `the body is not valid JSON: ${(error as Error).message}`);
  }
}
