import type { Logger } from '../../../../base/logger.js';

/** The warnings quote nothing from the request, so the log gets no user data, and no client can fill it. */
const WARNINGS = {
  body: 'a request has a body that its route does not accept; the body is ignored',
  query: 'a request has query parameters that its route does not accept; they are ignored',
  emptyHeader: 'a write has an empty If-* header or Idempotency-Key; the header is ignored',
  contentTypes: 'a request has several Content-Type headers; the last one is used',
  contentEncoding:
    'a request has a Content-Encoding; its body is not decompressed, and reads return the value without that header',
  revisionZero: 'If-Match: "0" never matches; to write only if there is no such key, send If-None-Match: *',
  pipelining:
    'a connection was closed before its response, probably because the client pipelines requests (as autocannon -p ' +
    'does), which uWebSockets.js does not support; send one request at a time on each connection, or start the node ' +
    'with --http-server node',
} as const;

export type Mistake = keyof typeof WARNINGS;

/** Warns about requests that are probably mistakes, once for each kind of mistake. */
export class Mistakes {
  readonly #logger: Logger;
  readonly #seen = new Set<Mistake>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  warnOnce(mistake: Mistake, requestId: string): void {
    if (this.#seen.has(mistake)) return;
    this.#seen.add(mistake);
    this.#logger.warn({ requestId }, WARNINGS[mistake]);
  }
}
