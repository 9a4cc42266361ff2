// A node that has lost its peers still answers pings, and may answer some calls. So the client looks at the age of its
// calls, without a clock reading or a timer for each call: it counts the calls that were pending at an earlier check.

import type { Clock, Timer } from '../../ports/clock.ts';
import type { Link } from './write-window.ts';

const CHECK_MS = 200;
/** A call that takes this long, beside the round trip, is a reason to examine its node. */
const STALLED_CALL_MS = 350;
/** A node sends each watch something every second. */
const SILENT_WATCH_MS = 1100;

/** The connection that is watched. */
export interface Stalling {
  /** The id of the next call. */
  nextId(): number;
  /** Whether somebody waits for the response to a call with a lower id. */
  isWaitingBelow(id: number): boolean;
  /** Since when the watches have received nothing. Null unless a watch expects a part every second. */
  watchesSilentSinceMs(): number | null;
  stalled(): void;
}

/** Reports again and again while a call or the watches of a connection make no progress. */
export class StallWatch {
  readonly #clock: Clock;
  readonly #watched: Stalling;
  readonly #link: Link;
  #timer: Timer | null = null;
  /** The pending calls, without watches. */
  #callCount = 0;
  /** How many of these calls have an id below `#markId`. They were pending at `#markMs`. */
  #markedCount = 0;
  #markId = 0;
  #markMs = 0;
  #reportedMs = -Infinity;

  constructor(clock: Clock, link: Link, watched: Stalling) {
    this.#clock = clock;
    this.#watched = watched;
    this.#link = link;
  }

  get callCount(): number {
    return this.#callCount;
  }

  sent(isWatch: boolean): void {
    if (!isWatch) this.#callCount++;
    if (this.#timer === null) this.#checkLater();
  }

  /** Call it once for each call that is no watch. */
  ended(id: number): void {
    this.#callCount--;
    if (id < this.#markId) this.#markedCount--;
  }

  stop(): void {
    this.#timer?.cancel();
  }

  #checkLater(): void {
    this.#timer = this.#clock.setTimer(CHECK_MS, () => this.#check());
  }

  #check(): void {
    const nowMs = this.#clock.monotonicMs();
    const silentSinceMs = this.#watched.watchesSilentSinceMs();
    const hasOldCall = this.#markedCount > 0 && nowMs - this.#markMs >= STALLED_CALL_MS + this.#link.roundTripMs;
    const hasStalledCall = hasOldCall && this.#watched.isWaitingBelow(this.#markId);
    if (this.#markedCount <= 0 || hasOldCall) {
      this.#markedCount = this.#callCount;
      this.#markId = this.#watched.nextId();
      this.#markMs = nowMs;
    }
    this.#timer = null;
    if (this.#callCount > 0 || silentSinceMs !== null) this.#checkLater();
    // A watch whose reader is slow gets no parts either, so silence counts anew after each report.
    const silentMs = nowMs - Math.max(silentSinceMs ?? nowMs, this.#reportedMs);
    if (!hasStalledCall && silentMs < SILENT_WATCH_MS) return;
    this.#reportedMs = nowMs;
    this.#watched.stalled();
  }
}
