/**
 * Deleted and expired keys stay in the tree until the history window has passed, and a scan has to step over each of
 * them. In a queue workload, every read of the head would step over all consumed keys. So the engine remembers *empty
 * stretches*: key ranges without any visible key. A scan that meets one seeks to its other end.
 *
 * A stretch says: in these spaces, no key between `low` and `high` is visible at `since` or later.
 * That stays true (rule stretches-hide-nothing), because only three things change the tree:
 *
 * - A value is inserted. It splits each stretch that it falls into, in the same step and whatever its revision is: a
 *   follower that is behind and the resolution of an intent both insert below timestamps that were read already. A
 *   tombstone makes nothing visible.
 * - A flush or compaction rewrites versions. It uncovers none, and a stretch is not used below the
 *   history floor at which it was found.
 * - A snapshot is installed. It comes as a new replica, whose spaces no stretch names.
 *
 * survey.ts finds stretches, and scan-shortcuts.ts uses them. They are only in memory.
 */
import { compareBytes, compareRanges, copyBytes } from '../../../base/bytes.js';
import { bugPlanted } from '../../../base/mutations.js';
import type { Revision } from '../../../base/times.js';
import type { Clock } from '../../../ports/clock.js';

/** Beyond this the shortest stretch is forgotten. */
const MAX_STRETCHES = 64;
/** Each running survey costs a write one or two comparisons. */
const MAX_DRAFTS = 8;
/** A stretch that has just grown is invalid at slightly older timestamps, so its predecessors are kept. */
const KEPT_PREDECESSORS = 3;
/** A stretch is dropped after this many splits without a use, because its range is being filled again. */
const MAX_CUTS = 8;
const UNUSED_MS = 600_000;

export interface Stretch {
  readonly spaces: ReadonlySet<number>;
  /** The bounds, as user keys. Both are exclusive. */
  readonly low: Uint8Array;
  readonly high: Uint8Array;
  readonly since: Revision;
  /** About how many absent keys it has. */
  readonly rows: number;
}

interface KeptStretch extends Stretch {
  usedMs: number;
  /** The number of splits since a scan last used the stretch. */
  cuts: number;
}

/** A stretch whose far end is not known yet. */
export interface Draft {
  readonly spaces: ReadonlySet<number>;
  readonly origin: Uint8Array;
  readonly isForward: boolean;
  /** The nearest key beyond the origin that got a value since the draft was begun. */
  written: Uint8Array | null;
}

/** The properties of a scan that determine which stretches it can use. */
export interface StretchReader {
  readonly spaces: readonly number[];
  readonly at: Revision;
}

export class EmptyStretches {
  /** False while there are no stretches and no drafts. Writes then check only this flag. */
  isWatching = false;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  #stretches: KeptStretch[] = [];
  #drafts: Draft[] = [];
  /**
   * The union of all stretches, in order: low, high, low, high. A write needs one binary search.
   */
  #bounds: Uint8Array[] = [];

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
  }

  get count(): number {
    return this.#stretches.length;
  }

  /** A value is inserted. Allocates nothing unless it falls into a stretch or shortens a draft. */
  written(space: number, key: Uint8Array, start: number, length: number): void {
    const drafts = this.#drafts;
    for (let i = 0; i < drafts.length; i++) shorten(drafts[i]!, space, key, start, length);
    const bounds = this.#bounds;
    let low = 0;
    let high = bounds.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const bound = bounds[middle]!;
      if (compareRanges(bound, 0, bound.length, key, start, length) < 0) low = middle + 1;
      else high = middle;
    }
    if (low % 2 === 1 && !bugPlanted('engine-stretch-outlives-write')) this.#cut(space, key, start, length);
  }

  /** The stretch that lets this reader skip furthest from an absent key. Null if none begins at or before the key. */
  find({ spaces, at }: StretchReader, key: Uint8Array, length: number, isForward: boolean): Stretch | null {
    let best: KeptStretch | null = null;
    for (const stretch of this.#stretches) {
      if (at < stretch.since && !bugPlanted('engine-stretch-used-in-the-past')) continue;
      const near = isForward ? stretch.low : stretch.high;
      const far = farEnd(stretch, isForward);
      if (isBeyond(near, key, length, isForward) || !isBeyond(far, key, length, isForward)) continue;
      if (best !== null && !isBeyond(far, farEnd(best, isForward), farEnd(best, isForward).length, isForward)) continue;
      if (spaces.every((space) => stretch.spaces.has(space)) || bugPlanted('engine-stretch-of-other-replicas')) {
        best = stretch;
      }
    }
    if (best === null) return null;
    best.usedMs = this.#clock.monotonicMs();
    best.cuts = 0;
    return best;
  }

  /** Notes writes beyond `origin` until `end` is called. Null if too many surveys are running. */
  begin(spaces: readonly number[], origin: Uint8Array, isForward: boolean): Draft | null {
    if (this.#drafts.length >= MAX_DRAFTS) return null;
    const draft = { spaces: new Set(spaces), origin, isForward, written: null };
    this.#drafts.push(draft);
    this.isWatching = true;
    return draft;
  }

  /** Remembers what the survey has found, up to the first key that was written meanwhile. */
  end(draft: Draft, found: { readonly end: Uint8Array; readonly since: Revision; readonly rows: number } | null): void {
    this.#drafts = this.#drafts.filter((other) => other !== draft);
    if (found !== null) {
      const { spaces, origin, isForward, written } = draft;
      const isCut = written !== null && isBeyond(found.end, written, written.length, isForward);
      const end = isCut && !bugPlanted('engine-survey-misses-write') ? written : found.end;
      const [low, high] = isForward ? [origin, end] : [end, origin];
      this.#add({ spaces, low, high, since: found.since, rows: found.rows });
    }
    this.#index();
  }

  /** Call this periodically, because unused stretches slow down writes. */
  forgetUnused(): void {
    if (this.#stretches.length === 0) return;
    const oldestMs = this.#clock.monotonicMs() - UNUSED_MS;
    this.#stretches = this.#stretches.filter(({ usedMs }) => usedMs > oldestMs);
    this.#index();
  }

  #add(stretch: Stretch): void {
    const within = this.#stretches.filter((other) => contains(stretch, other));
    const predecessors = within.filter(({ since }) => since < stretch.since).sort((a, b) => b.rows - a.rows);
    this.#stretches = [
      ...this.#stretches.filter((other) => !within.includes(other)),
      ...predecessors.slice(0, KEPT_PREDECESSORS),
      { usedMs: this.#clock.monotonicMs(), cuts: 0, ...stretch },
    ];
  }

  #cut(space: number, bytes: Uint8Array, start: number, length: number): void {
    const stretches = this.#stretches;
    let key: Uint8Array | null = null;
    // Iterate backwards, because the pieces of a split stretch are appended.
    for (let i = stretches.length - 1; i >= 0; i--) {
      const stretch = stretches[i]!;
      const { spaces, low, high } = stretch;
      if (!spaces.has(space) || compareRanges(low, 0, low.length, bytes, start, length) >= 0) continue;
      if (compareRanges(high, 0, high.length, bytes, start, length) <= 0) continue;
      key ??= copyBytes(bytes, start, length);
      stretches.splice(i, 1);
      if (stretch.cuts >= MAX_CUTS) continue;
      const piece = { ...stretch, rows: stretch.rows / 2, cuts: stretch.cuts + 1 };
      stretches.push({ ...piece, high: key }, { ...piece, low: key });
    }
    if (key !== null) this.#index();
  }

  #index(): void {
    if (this.#stretches.length > MAX_STRETCHES) {
      this.#stretches.sort((a, b) => b.rows - a.rows).length = MAX_STRETCHES;
    }
    const bounds: Uint8Array[] = [];
    for (const { low, high } of this.#stretches.sort((a, b) => compareBytes(a.low, b.low))) {
      const last = bounds.at(-1);
      if (last === undefined || compareBytes(last, low) < 0) bounds.push(low, high);
      else if (compareBytes(last, high) < 0) bounds[bounds.length - 1] = high;
    }
    this.#bounds = bounds;
    this.isWatching = bounds.length > 0 || this.#drafts.length > 0;
  }
}

export function farEnd({ low, high }: Stretch, isForward: boolean): Uint8Array {
  return isForward ? high : low;
}

/**
 * Whether a cursor that goes in this direction comes to `bound` after the first `length` bytes of
 * `key`.
 */
export function isBeyond(bound: Uint8Array, key: Uint8Array, length: number, isForward: boolean): boolean {
  const order = compareRanges(bound, 0, bound.length, key, 0, length);
  return isForward ? order > 0 : order < 0;
}

function shorten(draft: Draft, space: number, key: Uint8Array, start: number, length: number): void {
  const { origin, written } = draft;
  const sign = draft.isForward ? 1 : -1;
  if (sign * compareRanges(key, start, length, origin, 0, origin.length) <= 0) return;
  if (written !== null && sign * compareRanges(key, start, length, written, 0, written.length) >= 0) return;
  if (draft.spaces.has(space)) draft.written = copyBytes(key, start, length);
}

function contains(outer: Stretch, inner: Stretch): boolean {
  if (compareBytes(outer.low, inner.low) > 0 || compareBytes(outer.high, inner.high) < 0) return false;
  return [...inner.spaces].every((space) => outer.spaces.has(space));
}
