// uWebSockets.js closes a connection if a request arrives while the previous response is pending, and reports that like
// any disconnect. Load generators reconnect without an error, so only the node's log can name the cause. The library
// notices a real disconnect in a later turn of the event loop. So if the newest request is aborted in the turn in which
// it arrived, the same read contained a further request.

import type { Clock } from '../../../ports/clock.js';
import type { Http, HttpResponse } from '../../../ports/http.js';
import type { Mistakes } from './request/mistakes.js';

export class PipeliningDetector {
  readonly #clock: Pick<Clock, 'defer'>;
  readonly #mistakes: Mistakes;
  #isWatching: boolean;
  #newestOfTurn: HttpResponse | null = null;

  constructor(http: Pick<Http, 'queuesPipelinedRequests'>, clock: Pick<Clock, 'defer'>, mistakes: Mistakes) {
    this.#isWatching = !http.queuesPipelinedRequests;
    this.#clock = clock;
    this.#mistakes = mistakes;
  }

  /** A request has arrived whole, and its response ends later. */
  pending(response: HttpResponse): void {
    if (!this.#isWatching) return;
    if (this.#newestOfTurn === null) this.#clock.defer(this.#endTurn);
    this.#newestOfTurn = response;
  }

  aborted(request: { readonly response: HttpResponse; readonly requestId: string }): void {
    if (request.response !== this.#newestOfTurn) return;
    this.#isWatching = false;
    this.#mistakes.warnOnce('pipelining', request.requestId);
  }

  readonly #endTurn = (): void => {
    this.#newestOfTurn = null;
  };
}
