import { assert } from '../../base/assert.ts';
import { revisionAtMs, REVISIONS_PER_MS, REVISIONS_PER_MS_AHEAD, type Revision } from '../../base/times.ts';
import { MAX_PEER_REVISION } from '../../encoding/codec/peer-protocol.ts';
import type { Clock } from '../../ports/clock.ts';

export const MAX_REVISION: Revision = Number.MAX_SAFE_INTEGER - 1;

/**
 * How far ahead of the clock the durable bound is set. A crash may make expiry early by at most
 * this.
 */
const BOUND_LEAD = 3_000 * REVISIONS_PER_MS;
/** The next log record renews the bound when the clock is this close to it. */
const BOUND_RENEWAL = 1_500 * REVISIONS_PER_MS;

/**
 * The node's hybrid logical clock. It never goes back, not even if the node restarts with the wall
 * clock set back: the next process begins at a durable bound. Before a caller relies on a timestamp
 * above `durableBound`, it must wait until a log record with a higher bound is durable. A write
 * needs no extra wait, as its own record carries the bound.
 */
export class RevisionClock {
  /** Where the previous process ended, or 0 on a new node. */
  readonly recoveredBound: Revision;
  readonly #clock: Clock;
  /** New revisions are above this: a read, a scan or an earlier process relied on it. */
  #floor: Revision;
  /** The highest revision given to an entry. Entries of other groups may still get lower ones. */
  #given: Revision = 0;
  #durableBound: Revision;
  /** The highest bound handed to the log, durable or not yet. */
  #requestedBound: Revision;
  /**
   * The clock showed `#anchor` at the monotonic time `#anchorMs`. It continues from there while the
   * wall clock shows less.
   */
  #anchor: Revision;
  #anchorMs: number;
  #isStopped = false;
  readonly #capAt: (monotonicMs: number) => Revision;

  /** `capAt` limits how far this clock follows a wall clock that is ahead of the peers. Infinity on a single node. */
  constructor(clock: Clock, recoveredBound: Revision, capAt: (monotonicMs: number) => Revision = () => Infinity) {
    this.recoveredBound = recoveredBound;
    this.#clock = clock;
    this.#capAt = capAt;
    this.#floor = recoveredBound;
    this.#durableBound = recoveredBound;
    this.#requestedBound = recoveredBound;
    this.#anchor = recoveredBound;
    this.#anchorMs = clock.monotonicMs();
  }

  get floor(): Revision {
    return this.#floor;
  }

  /** The highest timestamp that a read or an entry has used. `now()` may be later. */
  get promised(): Revision {
    return this.#given > this.#floor ? this.#given : this.#floor;
  }

  /** The least that `now()` can return, whatever the wall clock shows. Unlike `now()`, it does not move this clock. */
  get reached(): Revision {
    return Math.max(this.promised, this.#runningAt(this.#clock.monotonicMs()));
  }

  /** What the wall clock shows, but never more than other nodes accept. */
  get wall(): Revision {
    return Math.min(revisionAtMs(this.#clock.wallMs()), MAX_PEER_REVISION);
  }

  get durableBound(): Revision {
    return this.#durableBound;
  }

  /**
   * The current timestamp: at least the wall clock up to its cap, all timestamps that were relied on, and all revisions
   * that were given. A write evaluates expiry at its revision. A read that used an earlier timestamp could return a key
   * that the write found expired.
   */
  now(): Revision {
    return this.#time(this.promised);
  }

  /**
   * Stops this clock and returns its last timestamp. After a clean end the next process begins
   * there instead of at the bound. No revision may be given any more.
   */
  stop(): Revision {
    const now = this.now();
    this.#isStopped = true;
    this.#anchor = now;
    this.#durableBound = now;
    return now;
  }

  /** Never goes backwards, and is at least `least` and the capped wall clock. */
  #time(least: Revision): Revision {
    const nowMs = this.#clock.monotonicMs();
    const running = this.#runningAt(nowMs);
    const wall = this.#isStopped ? 0 : Math.min(this.wall, this.#capAt(nowMs));
    const shown = wall > least ? wall : least;
    if (shown < running) return running;
    // The anchor moves only here. Otherwise calls in quick succession would add up rounding errors.
    this.#anchor = shown;
    this.#anchorMs = nowMs;
    return shown;
  }

  #runningAt(monotonicMs: number): Revision {
    if (this.#isStopped) return this.#anchor;
    return this.#anchor + Math.floor((monotonicMs - this.#anchorMs) * REVISIONS_PER_MS_AHEAD);
  }

  /** Records that an entry was assigned this revision. */
  give(revision: Revision): void {
    if (revision > this.#given) this.#given = revision;
  }

  /** Forces all later revisions above `timestamp`. */
  raise(timestamp: Revision): void {
    if (timestamp > this.#floor) this.#floor = timestamp;
  }

  /**
   * The current timestamp, capped at the durable bound. Later revisions are above it. Use this for persisted timestamps
   * such as the history floor, which could otherwise be ahead of all reads after a crash and a backward clock step.
   */
  boundNow(): Revision {
    const timestamp = Math.min(this.now(), this.#durableBound);
    this.raise(timestamp);
    return timestamp;
  }

  /**
   * The next revision of a group whose last one was `last`: above it and above the floor, with
   * `revision % partitionCount === partition`.
   */
  next(last: Revision, partition: number, partitionCount: number): Revision {
    const least = Math.max(this.#time(this.#floor + 1), last + 1);
    // V8 calls `fmod` for the remainder of a number above 32 bits, which is slower than a division.
    const remainder = (least - Math.floor(least / partitionCount) * partitionCount) | 0;
    const revision = least + ((partition - remainder + partitionCount) % partitionCount);
    assert(revision < MAX_REVISION, 'the revision clock is exhausted: is the wall clock in this century?');
    return revision;
  }

  /**
   * The bound that the next log record must carry, or 0 if it needs none. `highestRevision`: the
   * highest one in the record.
   */
  boundToAppend(highestRevision: Revision): Revision {
    const needed = Math.max(this.now(), highestRevision);
    if (this.#isStopped && needed <= this.#durableBound) return 0;
    if (needed + BOUND_RENEWAL <= this.#requestedBound) return 0;
    // With a higher bound the node could never start again.
    this.#requestedBound = Math.min(needed + BOUND_LEAD, MAX_REVISION);
    return this.#requestedBound;
  }

  /** A record that carried `bound` is durable. */
  boundIsDurable(bound: Revision): void {
    if (bound > this.#durableBound) this.#durableBound = bound;
  }
}
