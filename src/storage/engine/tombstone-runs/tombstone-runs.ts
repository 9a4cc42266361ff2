/**
 * Deleted and expired keys stay in the tree until the history window has passed, and a scan has to step over each of
 * them. In a queue workload, every read of the head would step over all consumed keys. So the engine remembers
 * *tombstone runs*: key ranges without any visible key. A scan that meets one seeks to its other end.
 *
 * A tombstone run says: in these spaces, no key between `low` and `high` is visible at `since` or later.
 * That stays true (rule stretches-hide-nothing), because only three things change the tree:
 *
 * - A value is inserted. It splits each run that it falls into, in the same step and whatever its revision is: a
 *   follower that is behind and the resolution of an intent both insert below timestamps that were read already. A
 *   tombstone makes nothing visible.
 * - A flush or compaction rewrites versions. It uncovers none, and a run is not used below the
 *   history floor at which it was found.
 * - A snapshot is installed. It comes as a new replica, whose spaces no run names.
 *
 * run-scan.ts finds runs, and scan-shortcuts.ts uses them. They are only in memory.
 */
import { compareBytes, compareRanges, copyBytes } from '../../../base/bytes.ts';
import { bugPlanted } from '../../../base/mutations.ts';
import type { Revision } from '../../../base/times.ts';
import type { Clock } from '../../../ports/clock.ts';

/** Beyond this the shortest run is forgotten. */
const MAX_RUNS = 64;
/** Each pending run costs a write one or two comparisons. */
const MAX_PENDING_RUNS = 8;
/** A run that has just grown is invalid at slightly older timestamps, so its predecessors are kept. */
const KEPT_PREDECESSORS = 3;
/** A run is dropped after this many splits without a use, because its range is being filled again. */
const MAX_CUTS = 8;
const UNUSED_MS = 600_000;

export interface TombstoneRun {
  readonly spaces: ReadonlySet<number>;
  /** The bounds, as user keys. Both are exclusive. */
  readonly low: Uint8Array;
  readonly high: Uint8Array;
  readonly since: Revision;
  /** About how many absent keys it has. */
  readonly rows: number;
}

interface KeptRun extends TombstoneRun {
  usedMs: number;
  /** The number of splits since a scan last used the run. */
  cuts: number;
}

/** A run whose far end is not known yet. */
export interface PendingRun {
  readonly spaces: ReadonlySet<number>;
  readonly origin: Uint8Array;
  readonly isForward: boolean;
  /** The nearest key beyond the origin that got a value since the pending run was begun. */
  written: Uint8Array | null;
}

/** The properties of a scan that determine which runs it can use. */
export interface RunReader {
  readonly spaces: readonly number[];
  readonly at: Revision;
}

export class TombstoneRuns {
  /** False while there are no runs, known or pending. Writes then check only this flag. */
  isWatching = false;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  #runs: KeptRun[] = [];
  #pendingRuns: PendingRun[] = [];
  /**
   * The union of all runs, in order: low, high, low, high. A write needs one binary search.
   */
  #bounds: Uint8Array[] = [];

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
  }

  get count(): number {
    return this.#runs.length;
  }

  /** A value is inserted. Allocates nothing unless it falls into a run or shortens a pending run. */
  written(space: number, key: Uint8Array, start: number, length: number): void {
    const pendingRuns = this.#pendingRuns;
    for (let i = 0; i < pendingRuns.length; i++) shorten(pendingRuns[i]!, space, key, start, length);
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

  /** The run that lets this reader skip furthest from an absent key. Null if none begins at or before the key. */
  find({ spaces, at }: RunReader, key: Uint8Array, length: number, isForward: boolean): TombstoneRun | null {
    let best: KeptRun | null = null;
    for (const run of this.#runs) {
      if (at < run.since && !bugPlanted('engine-stretch-used-in-the-past')) continue;
      const near = isForward ? run.low : run.high;
      const far = farEnd(run, isForward);
      if (isBeyondKey(near, key, length, isForward) || !isBeyondKey(far, key, length, isForward)) continue;
      if (best !== null && !isBeyondKey(far, farEnd(best, isForward), farEnd(best, isForward).length, isForward))
        continue;
      if (spaces.every((space) => run.spaces.has(space)) || bugPlanted('engine-stretch-of-other-replicas')) {
        best = run;
      }
    }
    if (best === null) return null;
    best.usedMs = this.#clock.monotonicMs();
    best.cuts = 0;
    return best;
  }

  /** Notes writes beyond `origin` until `end` is called. Null if too many runs are pending. */
  begin(spaces: readonly number[], origin: Uint8Array, isForward: boolean): PendingRun | null {
    if (this.#pendingRuns.length >= MAX_PENDING_RUNS) return null;
    const pending = { spaces: new Set(spaces), origin, isForward, written: null };
    this.#pendingRuns.push(pending);
    this.isWatching = true;
    return pending;
  }

  /** Remembers what the run scan has found, up to the first key that was written meanwhile. */
  end(
    pending: PendingRun,
    found: { readonly end: Uint8Array; readonly since: Revision; readonly rows: number } | null,
  ): void {
    this.#pendingRuns = this.#pendingRuns.filter((other) => other !== pending);
    if (found !== null) {
      const { spaces, origin, isForward, written } = pending;
      const isCut = written !== null && isBeyondKey(found.end, written, written.length, isForward);
      const end = isCut && !bugPlanted('engine-survey-misses-write') ? written : found.end;
      const [low, high] = isForward ? [origin, end] : [end, origin];
      this.#add({ spaces, low, high, since: found.since, rows: found.rows });
    }
    this.#index();
  }

  /** Call this periodically, because unused runs slow down writes. */
  forgetUnused(): void {
    if (this.#runs.length === 0) return;
    const oldestMs = this.#clock.monotonicMs() - UNUSED_MS;
    this.#runs = this.#runs.filter(({ usedMs }) => usedMs > oldestMs);
    this.#index();
  }

  #add(run: TombstoneRun): void {
    const within = this.#runs.filter((other) => contains(run, other));
    const predecessors = within.filter(({ since }) => since < run.since).sort((a, b) => b.rows - a.rows);
    this.#runs = [
      ...this.#runs.filter((other) => !within.includes(other)),
      ...predecessors.slice(0, KEPT_PREDECESSORS),
      { usedMs: this.#clock.monotonicMs(), cuts: 0, ...run },
    ];
  }

  #cut(space: number, bytes: Uint8Array, start: number, length: number): void {
    const runs = this.#runs;
    let key: Uint8Array | null = null;
    // Iterate backwards, because the halves of a split run are appended.
    for (let i = runs.length - 1; i >= 0; i--) {
      const run = runs[i]!;
      const { spaces, low, high } = run;
      if (!spaces.has(space) || compareRanges(low, 0, low.length, bytes, start, length) >= 0) continue;
      if (compareRanges(high, 0, high.length, bytes, start, length) <= 0) continue;
      key ??= copyBytes(bytes, start, length);
      runs.splice(i, 1);
      if (run.cuts >= MAX_CUTS) continue;
      const half = { ...run, rows: run.rows / 2, cuts: run.cuts + 1 };
      runs.push({ ...half, high: key }, { ...half, low: key });
    }
    if (key !== null) this.#index();
  }

  #index(): void {
    if (this.#runs.length > MAX_RUNS) {
      this.#runs.sort((a, b) => b.rows - a.rows).length = MAX_RUNS;
    }
    const bounds: Uint8Array[] = [];
    for (const { low, high } of this.#runs.sort((a, b) => compareBytes(a.low, b.low))) {
      const last = bounds.at(-1);
      if (last === undefined || compareBytes(last, low) < 0) bounds.push(low, high);
      else if (compareBytes(last, high) < 0) bounds[bounds.length - 1] = high;
    }
    this.#bounds = bounds;
    this.isWatching = bounds.length > 0 || this.#pendingRuns.length > 0;
  }
}

export function farEnd({ low, high }: TombstoneRun, isForward: boolean): Uint8Array {
  return isForward ? high : low;
}

/**
 * Whether a cursor that goes in this direction comes to `bound` after the first `length` bytes of
 * `key`.
 */
export function isBeyondKey(bound: Uint8Array, key: Uint8Array, length: number, isForward: boolean): boolean {
  const order = compareRanges(bound, 0, bound.length, key, 0, length);
  return isForward ? order > 0 : order < 0;
}

function shorten(pending: PendingRun, space: number, key: Uint8Array, start: number, length: number): void {
  const { origin, written } = pending;
  const sign = pending.isForward ? 1 : -1;
  if (sign * compareRanges(key, start, length, origin, 0, origin.length) <= 0) return;
  if (written !== null && sign * compareRanges(key, start, length, written, 0, written.length) >= 0) return;
  if (pending.spaces.has(space)) pending.written = copyBytes(key, start, length);
}

function contains(outer: TombstoneRun, inner: TombstoneRun): boolean {
  if (compareBytes(outer.low, inner.low) > 0 || compareBytes(outer.high, inner.high) < 0) return false;
  return [...inner.spaces].every((space) => outer.spaces.has(space));
}
