// A token expires at a time of the source's clock, and the mirror's clock may be a day off. Revisions
// are times of the source, so the newest instant and its age tell what that clock shows now. The time
// must go on while the mirror is offline, or no token would ever end there. Where the age is in doubt,
// the longer one counts.

import { revisionToMs, type Revision } from '../../base/times.js';
import type { Clock } from '../../ports/clock.js';
import type { Staleness } from './staleness.js';
import type { MirrorState } from './state.js';

/** A younger instant is about to be replaced, so a step of the wall clock need not end any token. */
const OFFLINE_MS = 5000;

export class SourceTime {
  readonly #clock: Pick<Clock, 'wallMs' | 'monotonicMs'>;
  readonly #staleness: Pick<Staleness, 'newest' | 'ms'>;
  /** The newest instant, with its time by the wall clock when it was first seen here. */
  #seen: { readonly revision: Revision; readonly wallMs: number } | null = null;

  constructor(clock: Pick<Clock, 'wallMs' | 'monotonicMs'>, staleness: Pick<Staleness, 'newest' | 'ms'>) {
    this.#clock = clock;
    this.#staleness = staleness;
  }

  /**
   * The wall clock of the source. Null on a source, and on a mirror that has never heard of its source.
   * That includes a fenced source: its mark is a revision of its own, which may be far from any clock.
   */
  nowMs({ role, mark, fence, revisionsAheadMs = 0 }: MirrorState): number | null {
    if (role !== 'mirror' || fence !== undefined) return null;
    const { newest } = this.#staleness;
    // After a restart only the wall clock knows how long the node was down.
    if (newest === null) return mark && revisionToMs(mark.revision) - revisionsAheadMs + this.#staleness.ms;
    const { revision, asOfMs } = newest;
    const wallMs = this.#clock.wallMs();
    const ageMs = this.#clock.monotonicMs() - asOfMs;
    if (this.#seen?.revision !== revision) this.#seen = { revision, wallMs: wallMs - ageMs };
    // The monotonic clock stands still while a machine is suspended.
    const longestAgeMs = ageMs < OFFLINE_MS ? ageMs : Math.max(ageMs, wallMs - this.#seen.wallMs);
    return revisionToMs(revision) - revisionsAheadMs + Math.ceil(longestAgeMs);
  }
}
