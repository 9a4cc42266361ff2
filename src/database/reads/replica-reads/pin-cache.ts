import type { Revision } from '../../../base/times.ts';
import type { Engine } from '../../../storage/engine/engine.ts';
import type { RevisionPin } from '../../../storage/engine/tree/history.ts';
import type { Clock } from '../../../ports/clock.ts';

/** A reader that asks for its next page later than this is too slow, or gone. */
export const MAX_PAGE_PAUSE_MS = 60_000;
const CHECK_MS = 50;

interface CachedPin {
  readonly pin: RevisionPin;
  untilMs: number;
}

/**
 * Keeps revisions readable between the pages that another node asks for, so that a stream can take
 * longer than the history window. A pin ends early when the history floor passes it: a snapshot,
 * which has no history, must not wait for a reader that may be gone.
 */
export class PinCache {
  readonly #engine: Pick<Engine, 'history'>;
  readonly #clock: Clock;
  readonly #pins = new Map<Revision, CachedPin>();

  constructor(engine: Pick<Engine, 'history'>, clock: Clock) {
    this.#engine = engine;
    this.#clock = clock;
  }

  /** The caller has pinned `revision`. */
  keep(revision: Revision): void {
    const untilMs = this.#clock.monotonicMs() + MAX_PAGE_PAUSE_MS;
    const cached = this.#pins.get(revision);
    if (cached !== undefined) cached.untilMs = untilMs;
    else if (revision >= this.#engine.history.floor) {
      if (this.#pins.size === 0) this.#checkLater();
      this.#pins.set(revision, { pin: this.#engine.history.pin(revision), untilMs });
    }
  }

  /** Runs while something is kept. */
  #checkLater(): void {
    this.#clock.setTimer(CHECK_MS, () => {
      const nowMs = this.#clock.monotonicMs();
      for (const [revision, { pin, untilMs }] of this.#pins) {
        if (untilMs > nowMs && revision >= this.#engine.history.floor) continue;
        this.#pins.delete(revision);
        pin.release();
      }
      if (this.#pins.size > 0) this.#checkLater();
    });
  }
}
