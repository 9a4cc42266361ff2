// A node that hangs, or whose zone is cut off, does not close its connections. Only a ping distinguishes such a node
// from a slow node. So a node that owes a response and sends nothing for `silenceMs` gets a ping. If the node stays
// silent for that time again, the client gives up the connection, or tests it if it knows no other node (pool.ts).

import type { Clock, Timer } from '../../ports/clock.ts';

/**
 * Silence is counted in checks, so a chunk costs no timer, and a pause of this process counts as
 * one check at most.
 */
const CHECKS_PER_SILENCE = 6;

export interface SilenceOptions {
  readonly clock: Clock;
  readonly silenceMs: number;
  /** Called when a silent node gets a ping, and when it is given up, since other connections may lead to that node. */
  readonly onSilence: () => void;
}

/** The connection that is watched. */
export interface Watched {
  hasCalls(): boolean;
  ping(): void;
  giveUp(): void;
}

export class SilenceWatch {
  readonly #options: SilenceOptions;
  readonly #watched: Watched;
  #timer: Timer | null = null;
  /** Checks since the last chunk, or since the ping. */
  #silentChecks = 0;
  #isPinged = false;
  #hasHeard = false;

  constructor(options: SilenceOptions, watched: Watched) {
    this.#options = options;
    this.#watched = watched;
  }

  sent(): void {
    if (this.#timer === null) this.#begin(false);
  }

  heard(): void {
    this.#hasHeard = true;
  }

  /** Pings now, unless a ping is under way. */
  suspect(): void {
    if (this.#timer !== null && this.#isPinged && !this.#hasHeard) return;
    this.#begin(true);
    this.#watched.ping();
  }

  stop(): void {
    this.#timer?.cancel();
  }

  #begin(isPinged: boolean): void {
    this.stop();
    this.#isPinged = isPinged;
    this.#hasHeard = false;
    this.#silentChecks = 0;
    this.#checkLater();
  }

  #checkLater(): void {
    const { clock, silenceMs } = this.#options;
    this.#timer = clock.setTimer(silenceMs / CHECKS_PER_SILENCE, () => this.#check());
  }

  #check(): void {
    this.#timer = null;
    // The silence goes on after its calls have been aborted. Otherwise calls with a short timeout would never fail over.
    if (this.#hasHeard) {
      if (this.#watched.hasCalls()) this.sent();
    } else if (++this.#silentChecks < CHECKS_PER_SILENCE) this.#checkLater();
    else {
      if (this.#isPinged) this.#watched.giveUp();
      else this.suspect();
      this.#options.onSilence();
    }
  }
}
