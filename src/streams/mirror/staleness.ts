// Bounds the age of the watermark without comparing the clocks of two clusters. In response to a heartbeat, the source
// sends a read timestamp and its age. The mirror subtracts that age from the time at which it sent the heartbeat. Once
// the watermark reaches the timestamp, the mirror has every change that the source had at the resulting time.

import { type Revision, revisionToMs } from '../../base/times.ts';
import type { Clock } from '../../ports/clock.ts';
import type { StoredWatermark, MirrorState } from './state.ts';

/** The source had no change above `revision` at `asOfMs`, a time of this node's monotonic clock. */
export interface SourceTimestamp {
  readonly revision: Revision;
  readonly asOfMs: number;
}

/** A lagging mirror keeps at most this many timestamps. Dropping some only makes the staleness bound less tight. */
const MAX_PENDING = 1000;
/** The wall clock is ignored for a younger timestamp, so that a clock step on a connected mirror expires no token. */
const OFFLINE_MS = 5000;

export class Staleness {
  readonly #clock: Clock;
  readonly #startedMs: number;
  /** The read timestamps above the watermark, oldest first. */
  #pending: SourceTimestamp[] = [];
  #reached: SourceTimestamp = { revision: 0, asOfMs: -Infinity };
  /** When the watermark was current, estimated from the wall clock. Used until a source timestamp is reached. */
  #estimatedMs = -Infinity;
  #watermark: Revision = 0;
  /** The newest read timestamp, with its time by the wall clock when it was first seen here. */
  #seen: { readonly revision: Revision; readonly wallMs: number } | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#startedMs = clock.monotonicMs();
  }

  /** The age of the watermark. The value is meaningless while there is no watermark. */
  get ms(): number {
    return this.msAt(this.#clock.monotonicMs());
  }

  /** The age of the watermark at `nowMs`, a monotonic time from the current loop turn. */
  msAt(nowMs: number): number {
    const { asOfMs } = this.#reached;
    return Math.ceil(nowMs - (asOfMs === -Infinity ? this.#estimatedMs : asOfMs));
  }

  /** The newest read timestamp that the source has named. Null if there is none. */
  get newest(): SourceTimestamp | null {
    return this.#pending.at(-1) ?? (this.#reached.asOfMs === -Infinity ? null : this.#reached);
  }

  /** Returns the wall-clock time of the newest read timestamp at or below this revision, or null. */
  wallMsOf(revision: Revision): number | null {
    const { asOfMs } = this.#pending.findLast((timestamp) => timestamp.revision <= revision) ?? this.#reached;
    return asOfMs === -Infinity ? null : Math.floor(this.#clock.wallMs() - (this.#clock.monotonicMs() - asOfMs));
  }

  /**
   * Estimates the source's wall clock. Tokens expire by that clock, and the mirror's own clock may be far off.
   * Revisions are times of the source, so the estimate is the newest read timestamp plus its age. The estimate keeps
   * advancing while the mirror is offline, so that tokens still expire. If two clocks disagree on the age, the greater
   * age applies.
   *
   * Returns null on a source, and on a mirror that has never reached its source. That includes a fenced source: its
   * watermark is a revision of its own, which may be far from any clock.
   */
  sourceNowMs({ role, mark, fence, revisionsAheadMs = 0 }: MirrorState): number | null {
    if (role !== 'mirror' || fence !== undefined) return null;
    const { newest } = this;
    // After a restart only the wall clock knows how long the node was down.
    if (newest === null) return mark && revisionToMs(mark.revision) - revisionsAheadMs + this.ms;
    const { revision, asOfMs } = newest;
    const wallMs = this.#clock.wallMs();
    const ageMs = this.#clock.monotonicMs() - asOfMs;
    if (this.#seen?.revision !== revision) this.#seen = { revision, wallMs: wallMs - ageMs };
    // The monotonic clock stands still while a machine is suspended.
    const longestAgeMs = ageMs < OFFLINE_MS ? ageMs : Math.max(ageMs, wallMs - this.#seen.wallMs);
    return revisionToMs(revision) - revisionsAheadMs + Math.ceil(longestAgeMs);
  }

  recordTimestamp(timestamp: SourceTimestamp): void {
    if (timestamp.asOfMs <= (this.newest?.asOfMs ?? -Infinity)) return;
    if (this.#pending.length >= MAX_PENDING) this.#pending = this.#pending.filter((_, i) => i % 2 === 0);
    this.#pending.push(timestamp);
    this.#advance();
  }

  /** `mark` is null on a source, and on a mirror without a watermark. */
  setWatermark(mark: StoredWatermark | null, hasDiverged: boolean): void {
    // The read timestamps of a diverged mirror may come from a source that had been replaced already.
    if (hasDiverged || (mark === null && this.#watermark > 0)) {
      this.#pending = [];
      this.#reached = { revision: 0, asOfMs: -Infinity };
    }
    this.#watermark = mark?.revision ?? 0;
    if (mark === null) return;
    const nowMs = this.#clock.monotonicMs();
    const ageMs = this.#clock.wallMs() - mark.currentAtMs;
    // A negative age shows that the wall clock was set back.
    this.#estimatedMs = ageMs >= 0 ? nowMs - ageMs : this.#startedMs;
    this.#advance();
  }

  #advance(): void {
    const count = this.#pending.findLastIndex(({ revision }) => revision <= this.#watermark) + 1;
    if (count > 0) this.#reached = this.#pending.splice(0, count).at(-1)!;
  }
}
