// uWebSockets.js closes a connection if a request arrives while the previous response is pending, and reports that like
// any disconnect. Load generators reconnect without an error, so only the node's log can name the cause. The library
// notices a real disconnect in a later turn of the event loop. So if the newest request is aborted in the turn in which
// it arrived, the same read contained a further request.

import type { Logger } from '../../../base/logger.ts';
import type { Clock } from '../../../ports/clock.ts';
import type { Http, HttpResponse } from '../../../ports/http.ts';

const WARNING =
  'a connection was closed before its response, probably because the client pipelines requests (as autocannon -p ' +
  'does), which uWebSockets.js does not support; send one request at a time on each connection, or start the node ' +
  'with --http-server node';

export class PipeliningDetector {
  readonly #clock: Pick<Clock, 'defer'>;
  readonly #logger: Logger;
  #isWatching: boolean;
  #newestOfTurn: HttpResponse | null = null;

  constructor(http: Pick<Http, 'queuesPipelinedRequests'>, clock: Pick<Clock, 'defer'>, logger: Logger) {
    this.#isWatching = !http.queuesPipelinedRequests;
    this.#clock = clock;
    this.#logger = logger;
  }

  /** A request has arrived whole, and its response ends later. */
  pending(response: HttpResponse): void {
    if (!this.#isWatching) return;
    if (this.#newestOfTurn === null) this.#clock.defer(this.#endTurn);
    this.#newestOfTurn = response;
  }

  aborted(request: { readonly response: HttpResponse; readonly requestId: string }): void {
    if (!this.#isWatching || request.response !== this.#newestOfTurn) return;
    this.#isWatching = false;
    this.#logger.warn({ requestId: request.requestId }, WARNING);
  }

  readonly #endTurn = (): void => {
    this.#newestOfTurn = null;
  };
}
