import type { Revision } from '../../base/times.ts';
import type { Clock, Timer } from '../../ports/clock.ts';
import type { ChangeFeed } from './change-feed.ts';

/** The next round is delayed by this time for each change since the last round. */
const PAUSE_MS_PER_CHANGE = 0.25;
/** A shorter pause is skipped, because rounds already have a minimum interval. */
const MIN_PAUSE_MS = 2;
const MAX_PAUSE_MS = 25;
/** The longest pause for a standby, for which each batch costs a sync and a log entry in every partition. */
const MAX_RELAXED_PAUSE_MS = 100;

/**
 * Decides when a prompt consumer gets a round. A round and its delivery cost as much as dozens of writes. So a busy
 * consumer requests no round, and a waiting consumer gets a round immediately only if there were few changes.
 */
export class RoundDemand {
  readonly #feed: Pick<ChangeFeed, 'want' | 'wantLater'>;
  readonly #clock: Clock;
  readonly #maxPauseMs: number;
  /** The newest change of the consumer's keys. */
  #newest: Revision = 0;
  /** The number of changes since the consumer last began to wait. */
  #changes = 0;
  /** True if the next change starts a round immediately. */
  #isOpen = false;
  #pause: Timer | null = null;

  constructor(feed: Pick<ChangeFeed, 'want' | 'wantLater'>, clock: Clock, isRelaxed = false) {
    this.#maxPauseMs = isRelaxed ? MAX_RELAXED_PAUSE_MS : MAX_PAUSE_MS;
    this.#feed = feed;
    this.#clock = clock;
  }

  changed(revision: Revision): void {
    this.#changes++;
    if (revision > this.#newest) this.#newest = revision;
    if (this.#isOpen) this.#feed.want(revision);
    else this.#feed.wantLater(revision);
    this.#isOpen = false;
  }

  /** The consumer has read all changes up to this revision, and waits for more. */
  waits(readUpTo: Revision): void {
    const pauseMs = Math.min(this.#maxPauseMs, this.#changes * PAUSE_MS_PER_CHANGE);
    this.#changes = 0;
    this.close();
    if (pauseMs < MIN_PAUSE_MS) this.#demand(readUpTo);
    else this.#pauseFor(pauseMs, readUpTo);
  }

  /** Pauses in steps. A step without changes ends the pause early, because waiting no longer enlarges the batch. */
  #pauseFor(leftMs: number, readUpTo: Revision): void {
    const stepMs = Math.min(leftMs, MAX_PAUSE_MS);
    const before = this.#changes;
    this.#pause = this.#clock.setTimer(stepMs, () => {
      if (leftMs > stepMs && this.#changes > before) this.#pauseFor(leftMs - stepMs, readUpTo);
      else this.#demand(readUpTo);
    });
  }

  close(): void {
    this.#isOpen = false;
    this.#pause?.cancel();
    this.#pause = null;
  }

  #demand(readUpTo: Revision): void {
    if (this.#newest > readUpTo) this.#feed.want(this.#newest);
    else this.#isOpen = true;
  }
}
