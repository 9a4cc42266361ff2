import { wallMsAt, type ClockSteps } from '../../base/clock-steps.ts';
import { errorOrThrow } from '../../base/errors.ts';
import { bugPlanted } from '../../base/mutations.ts';
import { REVISIONS_PER_MS, REVISIONS_PER_MS_AHEAD, type Revision } from '../../base/times.ts';
import type { RoundTrips } from '../../replication/peers/round-trips.ts';
import { succeedsWithin } from '../../ports/backoff.ts';
import type { Clock } from '../../ports/clock.ts';
import type { ReadTimestamps } from './timestamps/read-timestamps.ts';

/**
 * A stale read starts the next round if the last one is older than this. It does not wait for it.
 */
const REFRESH_AFTER_MS = 100;
/**
 * While clients send stale reads, all groups are confirmed this often. Groups that share a leader
 * share a round.
 */
const REFRESH_ALL_MS = 1000;
/**
 * While clients send linearizable reads, all groups are confirmed this often. Clients turn to stale
 * reads when the quorum is lost. Then it is too late to find out how old a group's data are.
 */
const REFRESH_BEFOREHAND_MS = 10_000;
/**
 * If the last confirmation is older than this, a stale read waits for the round that is in
 * progress, until TIMEOUT_MS and two round trips after its start: to the leader, and to its voters.
 */
const OLD_MS = 2 * REFRESH_ALL_MS;
const TIMEOUT_MS = 250;
/** A round closes its timestamp if the closed timestamp is this much older, as in a partition without writes. */
const CLOSE_AFTER: Revision = 5000 * REVISIONS_PER_MS;
/** How much the wall clocks of the nodes may differ: see TRUSTED in cluster-clocks.ts. */
const CLOCK_ERROR_MS = 60_000;
/** The largest staleness that the protocols can encode: 49 days. */
const MAX_STALENESS_MS = 0xffff_ffff;

/** A state of a group that a quorum has confirmed and this replica has applied. */
export interface Confirmed {
  /** A time of this node's monotonic clock. All writes that were acknowledged before it are applied. */
  readonly asOfMs: number;
  /** The leader's clock in that round. A write with a lower revision may still be uncommitted. */
  readonly timestamp: Revision;
}

/** The part of `GroupHost` that this needs. */
export interface Rounds<G> {
  readonly groups: readonly G[];
  linearize(group: G): Promise<Revision>;
}

type Timestamps = Pick<ReadTimestamps, 'complete' | 'completeUpTo'>;

/** The part of `Group` that this needs. */
interface Replica {
  readonly partition: number;
  readonly isPresent: boolean;
  readonly generation: number;
  /** The revision of the newest entry here, or 0. */
  readonly appliedRevision: Revision;
}

interface State {
  /** The replica that this is about: see `Group.generation`. */
  generation: number;
  confirmed: Confirmed | null;
  closed: Revision;
  triedMs: number;
  round: Promise<Confirmed> | null;
  /** True from a failed request to the leader until the next round succeeds. */
  hasFailed: boolean;
}

function newState(generation: number): State {
  return { generation, confirmed: null, closed: 0, triedMs: -Infinity, round: null, hasFailed: false };
}

/**
 * Tracks an upper bound of the staleness of this node's replicas.
 *
 * A ReadIndex round shows that this node has every write that was acknowledged before it asked for the
 * round. That moment is a time of its own monotonic clock, so it trusts no other clock. Every read passes
 * such a round or starts one if the last is old, so Cairn sends nothing while nobody reads.
 *
 * The data of a group that was not confirmed since the process started are as old as their newest entry, by
 * the wall clocks.
 */
export class Freshness<G extends Replica> {
  readonly #host: Rounds<G>;
  readonly #timestamps: Timestamps;
  readonly #clock: Clock;
  readonly #roundTrips: RoundTrips;
  readonly #clockSteps: () => ClockSteps;
  readonly #states: State[];
  readonly #startedMs: number;
  #refreshedAllMs = -Infinity;
  /** `keep` confirms each group once after this time, so that the rounds of a busy node share their packets. */
  #periodBeganMs = -Infinity;

  constructor(
    host: Rounds<G>,
    timestamps: Timestamps,
    clock: Clock,
    roundTrips: RoundTrips,
    clockSteps: () => ClockSteps,
  ) {
    this.#clockSteps = clockSteps;
    this.#host = host;
    this.#timestamps = timestamps;
    this.#clock = clock;
    this.#roundTrips = roundTrips;
    this.#startedMs = clock.monotonicMs();
    this.#states = host.groups.map(({ generation }) => newState(generation));
  }

  /** The last confirmed state, or null if that state is old. Starts a round for later reads if one is due. */
  recent(group: G, nowMs: number): Confirmed | null {
    this.#refreshAll(nowMs, REFRESH_ALL_MS);
    this.#refresh(group, nowMs, REFRESH_AFTER_MS);
    const { confirmed } = this.#stateOf(group);
    return confirmed === null || nowMs - confirmed.asOfMs > OLD_MS ? null : confirmed;
  }

  /**
   * The last confirmed state. Waits for a newer one only for a moment, even if the other nodes are
   * gone. If this replica has no data yet, it waits for a round, and rejects as `linearize` does.
   */
  async last(group: G): Promise<Confirmed> {
    const nowMs = this.#clock.monotonicMs();
    const recent = this.recent(group, nowMs);
    if (recent !== null) return recent;
    const state = this.#stateOf(group);
    const { confirmed, round } = state;
    if (confirmed === null && group.appliedRevision === 0) return round ?? this.#round(group);
    const leftMs = this.#roundDueMs(state) - nowMs;
    if (round !== null && leftMs > 0) {
      await succeedsWithin(this.#clock, round, leftMs);
      if (state !== this.#stateOf(group)) return this.last(group);
    }
    return state.confirmed ?? this.byWallClock(group.appliedRevision, this.#startedMs);
  }

  #roundDueMs({ triedMs }: State): number {
    return triedMs + TIMEOUT_MS + 2 * this.#roundTrips.longestMs;
  }

  /** Whether the group seems to have lost its quorum: a request has failed, or the round in progress is overdue. */
  isStalled(group: G): boolean {
    const state = this.#stateOf(group);
    return state.hasFailed || (state.round !== null && this.#clock.monotonicMs() >= this.#roundDueMs(state));
  }

  noteFailure(group: G): void {
    this.#stateOf(group).hasFailed = true;
  }

  /**
   * The state up to an entry here, such as the newest one. All others have higher revisions, so
   * they were written later. Revisions are times of the leaders' wall clocks. `sinceMs`: when this
   * process has had the entry at the latest.
   */
  byWallClock(revision: Revision, sinceMs: number): Confirmed {
    const nowMs = this.#clock.monotonicMs();
    // The wall clock may have been set back since then.
    const minAgeMs = nowMs - sinceMs;
    const ageMs = Math.max(minAgeMs, this.#clock.wallMs() - wallMsAt(this.#clockSteps(), revision)) + CLOCK_ERROR_MS;
    return { asOfMs: nowMs - ageMs, timestamp: revision };
  }

  /** The state just before an expiry that a round has passed. The revision clock runs at least at this rate. */
  beforeExpiry({ asOfMs, timestamp }: Confirmed, expiry: Revision): Confirmed {
    return { asOfMs: asOfMs - (timestamp - expiry) / REVISIONS_PER_MS_AHEAD, timestamp: expiry - 1 };
  }

  /** The closed timestamp: this replica has applied every entry that will ever be at or below it. It never falls. */
  closedUpTo(group: G): Revision {
    const state = this.#stateOf(group);
    state.closed = Math.max(state.closed, group.appliedRevision, this.#timestamps.completeUpTo(group.partition));
    return state.closed;
  }

  /** Resets the state if the group has a new replica here, because a new replica starts empty. */
  #stateOf({ partition, generation }: G): State {
    const state = this.#states[partition]!;
    if (state.generation === generation) return state;
    return (this.#states[partition] = newState(generation));
  }

  /** The staleness of a response that is served from this state now. */
  stalenessMs({ asOfMs }: Confirmed, nowMs: number = this.#clock.monotonicMs()): number {
    return Math.min(MAX_STALENESS_MS, Math.max(0, Math.ceil(nowMs - asOfMs)));
  }

  #refreshAll(nowMs: number, afterMs: number): void {
    if (nowMs - this.#refreshedAllMs < afterMs) return;
    this.#refreshedAllMs = nowMs;
    for (const group of this.#host.groups) if (group.isPresent) this.#refresh(group, nowMs, afterMs);
  }

  #refresh(group: G, nowMs: number, afterMs: number): void {
    const state = this.#stateOf(group);
    const isFresh = state.confirmed !== null && nowMs - state.confirmed.asOfMs < afterMs;
    if (isFresh || state.round !== null || nowMs - state.triedMs < REFRESH_AFTER_MS) return;
    state.triedMs = nowMs;
    state.round = this.#round(group);
    const over = (): void => void (state.round = null);
    state.round.then(over, () => {
      state.hasFailed = true;
      over();
    });
  }

  /** Passes the ReadIndex round of a linearizable read. */
  pass(group: G): Promise<Confirmed> {
    this.#refreshAll(this.#clock.monotonicMs(), REFRESH_BEFOREHAND_MS);
    return this.#round(group);
  }

  /**
   * Stands in for `pass` when a linearizable read needs no ReadIndex round: starts one now and then,
   * and does not wait for it. Returns the timestamp of the last one, or 0.
   */
  keep(group: G): Revision {
    const nowMs = this.#clock.monotonicMs();
    this.#refreshAll(nowMs, REFRESH_BEFOREHAND_MS);
    if (nowMs - this.#periodBeganMs >= REFRESH_ALL_MS) this.#periodBeganMs = nowMs;
    const { confirmed } = this.#stateOf(group);
    if (confirmed === null || confirmed.asOfMs < this.#periodBeganMs) this.#refresh(group, nowMs, 0);
    return confirmed?.timestamp ?? 0;
  }

  async #round(group: G): Promise<Confirmed> {
    const state = this.#stateOf(group);
    const beganMs = this.#clock.monotonicMs();
    const timestamp = await this.#host.linearize(group);
    const asOfMs = bugPlanted('server-stale-bound-late') ? this.#clock.monotonicMs() : beganMs;
    // The replica that was confirmed is gone.
    if (state !== this.#stateOf(group)) return { asOfMs, timestamp };
    state.hasFailed = false;
    const known = state.confirmed;
    if (known === null || asOfMs >= known.asOfMs) {
      // Rounds of two leaders may end in any order, and what has expired must stay expired.
      state.confirmed = { asOfMs, timestamp: Math.max(timestamp, known?.timestamp ?? 0) };
    }
    // Once the quorum is lost, it is too late to find out which keys have expired.
    const due = timestamp - CLOSE_AFTER;
    if (this.closedUpTo(group) < due)
      void this.#timestamps.complete(group.partition, due, timestamp).catch(errorOrThrow);
    return { asOfMs, timestamp };
  }
}
