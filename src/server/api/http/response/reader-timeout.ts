// Both HTTP servers close a connection whose socket has been full for 10 seconds. However, Linux reports a socket as
// writable only when a third of its send buffer, up to 1.4 MB, is free. A client that steadily reads 100 KB a second
// would therefore look dead. A `ReaderTimeout` keeps restarting the server's timeout, and applies a longer one.

import type { Clock, Timer } from '../../../../ports/clock.ts';
import { READER_TIMEOUT_MS, type HttpResponse } from '../../../../ports/http.ts';

/** Shorter than the 4 seconds between two checks of uWebSockets.js. */
const RESTART_INTERVAL_MS = 3000;

export class ReaderTimeout {
  readonly #clock: Clock;
  readonly #response: HttpResponse;
  readonly #mayWait: () => boolean;
  #timer: Timer;
  #stalledMs = 0;
  #isBlocked = true;

  /** While `mayWait` returns false, the server's own timeout applies. */
  constructor(clock: Clock, response: HttpResponse, mayWait: () => boolean) {
    this.#clock = clock;
    this.#response = response;
    this.#mayWait = mayWait;
    this.#timer = clock.setTimer(RESTART_INTERVAL_MS, () => this.#tick());
  }

  /** Reports that the socket has taken bytes. Time counts against the client only if the socket is full again. */
  progressed(isBlocked: boolean): void {
    this.#stalledMs = 0;
    this.#isBlocked = isBlocked;
  }

  /** Must be called when the response ends or is aborted. */
  cancel(): void {
    this.#timer.cancel();
  }

  #tick(): void {
    this.#timer = this.#clock.setTimer(RESTART_INTERVAL_MS, () => this.#tick());
    if (this.#isBlocked) this.#stalledMs += RESTART_INTERVAL_MS;
    if (this.#stalledMs > READER_TIMEOUT_MS || !this.#mayWait()) return;
    this.#response.pause();
    this.#response.resume();
  }
}
