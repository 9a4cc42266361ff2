import type { Revision } from '../../base/times.js';
import type { Clock, Timer } from '../../ports/clock.js';
import type { ChangeFeed } from './change-feed.js';

/** The next round waits this long for each change that came since the last one. */
const PAUSE_MS_PER_CHANGE = 0.25;
/** A shorter pause is skipped, because rounds already have a minimum interval. */
const MIN_PAUSE_MS = 2;
const MAX_PAUSE_MS = 25;
/** A standby stores each batch with an entry in every partition, and a sync. */
const MAX_RELAXED_PAUSE_MS = 100;

/**
 * Decides when the changes of a prompt consumer are worth a round. A round and the delivery that
 * follows it cost as much as dozens of writes. So a consumer that is busy demands none, and one
 * that waits gets its round at once only while changes are few.
 */
export class RoundDemand {
  readonly #feed: Pick<ChangeFeed, 'want' | 'wantLater'>;
  readonly #clock: Clock;
  readonly #maxPauseMs: number;
  /** The newest change of the consumer's keys. */
  #newest: Revision = 0;
  /** The changes since the consumer last began to wait. */
  #changes = 0;
  /** The next change begins a round. */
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

  /** A long pause has several steps. It ends after one without changes, as there is no more to gather. */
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
