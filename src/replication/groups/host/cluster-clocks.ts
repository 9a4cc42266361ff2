import { bugPlanted } from '../../../base/mutations.ts';
import { REVISIONS_PER_MS, revisionToMs, type Revision } from '../../../base/times.ts';
import type { Clock } from '../../../ports/clock.ts';
import { quorumValue } from '../../raft/quorum.ts';
import type { Raft } from '../../raft/raft.ts';
import type { RevisionClock } from '../revision-clock.ts';

/** How far the revision clock may be ahead of the median of the voters' wall clocks. */
export const AHEAD = 500 * REVISIONS_PER_MS;
/**
 * How far above that cap a peer's timestamp is still accepted. Healthy nodes differ by much less: twice AHEAD, plus 3 s
 * per crash, because a crashed node resumes at its durable clock bound.
 */
const TRUSTED = 60_000 * REVISIONS_PER_MS;
/**
 * A timestamp is also trusted this far above the local revision clock. After all wall clocks were set back, the
 * revision clocks are beyond `TRUSTED`, and still differ by 3 s for each crash.
 */
const TRUSTED_ABOVE_OWN = TRUSTED / 2;
/**
 * How often the median is computed again, as wall clocks jump and drift. In between it moves with
 * the monotonic clock.
 */
const RENEW_MS = 20;

/**
 * A node that was not heard for this long after the start is down, and its clock does not count.
 */
const FIRST_CONTACT_MS = 10_000;

/** A new cluster stores its first map within seconds, even if its nodes restart. */
const MAX_EARLIER_RUN = 60_000 * REVISIONS_PER_MS;

/** The part of `Group` that this needs. */
interface Voting {
  readonly raft: Pick<Raft, 'configuration' | 'id'>;
}

/**
 * Keeps the revision clock near the wall clocks of the other nodes, even if this node's own is far
 * ahead (rule revisions-only-rise). Each answer to a leader and each pong names the sender's clock.
 * This class keeps its distance to the monotonic clock, so it stays valid without further messages,
 * and when this node's wall clock jumps.
 *
 * A node that has not heard from a quorum since its start does not follow its wall clock at all,
 * but goes on from the last promised timestamp. A leader has heard from a quorum before its first
 * entry is committed.
 */
export class ClusterClocks {
  readonly #meta: Voting;
  readonly #groups: readonly Voting[];
  readonly #clock: Clock;
  readonly #own: Pick<RevisionClock, 'wall'>;
  /** For each peer: its wall clock minus this node's monotonic clock, in revisions. */
  readonly #distances = new Map<string, number>();
  readonly #startedMs: number;
  #median = -Infinity;
  #renewedMs = -Infinity;
  #upperMedian: Revision = 0;

  /** `meta` is the group that all nodes are members of. `groups` includes it. */
  constructor(meta: Voting, groups: readonly Voting[], clock: Clock, own: Pick<RevisionClock, 'wall'>) {
    this.#meta = meta;
    this.#groups = groups;
    this.#clock = clock;
    this.#startedMs = clock.monotonicMs();
    this.#own = own;
  }

  /** The wall clock of another node shows `clock`. */
  heard(nodeId: string, clock: Revision): void {
    const distance = clock - this.#clock.monotonicMs() * REVISIONS_PER_MS;
    if (!this.#distances.has(nodeId)) this.#renewedMs = -Infinity;
    this.#distances.set(nodeId, distance);
  }

  /** The revision clock must not follow the wall clock beyond this. */
  capAt(monotonicMs: number): Revision {
    if (monotonicMs - this.#renewedMs >= RENEW_MS) {
      this.#renewedMs = monotonicMs;
      this.#median = this.#newMedian(monotonicMs);
      this.#upperMedian = this.upperMedianAt(monotonicMs);
    }
    if (bugPlanted('cluster-clock-uncapped')) return Infinity;
    return Math.floor(this.#median + monotonicMs * REVISIONS_PER_MS) + AHEAD;
  }

  /**
   * False if the revision clock could not follow the wall clock when it was last asked, as too few
   * other nodes were heard.
   */
  get isKnown(): boolean {
    return this.#median !== -Infinity;
  }

  /**
   * The time that at least half of the known wall clocks have reached, or 0 on a single node. The revisions of a leader
   * with a slow clock jump to this time when another node takes over.
   */
  get upperMedian(): Revision {
    return this.#upperMedian;
  }

  /** Computes `upperMedian` anew. */
  upperMedianAt(monotonicMs: number): Revision {
    if (this.#distances.size === 0) return 0;
    const others = [...this.#distances.values()].map((distance) => distance + monotonicMs * REVISIONS_PER_MS);
    // The extra value makes the later of two middle clocks the median.
    return Math.floor(medianOf([Infinity, this.#own.wall, ...others]));
  }

  /** The local wall clock in milliseconds, or the majority's clock if the local clock is ahead of it. */
  get wallMs(): number {
    const cap = this.capAt(this.#clock.monotonicMs());
    return revisionToMs(this.isKnown ? Math.min(this.#own.wall, cap) : this.#own.wall);
  }

  /**
   * What the slowest wall clock of all nodes showed when this node's showed `past`. That was before
   * this process began, even if its clock was set back since.
   */
  bySlowestClock(past: Revision): Revision {
    const ownDistance = this.#own.wall - this.#clock.monotonicMs() * REVISIONS_PER_MS;
    const lag = ownDistance - Math.min(ownDistance, ...this.#distances.values());
    const started = ownDistance + this.#startedMs * REVISIONS_PER_MS;
    // After the clock was set back, an earlier process may have run on it for a time that nothing has recorded.
    return Math.floor((past > started + AHEAD ? started - MAX_EARLIER_RUN : Math.min(past, started)) - lag);
  }

  /** The highest timestamp that this node accepts from another node. `now` is the local revision clock. */
  latestTrusted(now: Revision): Revision {
    const cap = this.capAt(this.#clock.monotonicMs());
    if (!Number.isFinite(cap)) return now + TRUSTED;
    return Math.max(cap + TRUSTED, now + TRUSTED_ABOVE_OWN);
  }

  /**
   * The highest median of all groups, but at most `#medianOfMost`. An unknown clock counts as far
   * behind.
   */
  #newMedian(monotonicMs: number): number {
    const own = this.#own.wall - monotonicMs * REVISIONS_PER_MS;
    const distanceOf = (nodeId: string): number => this.#distances.get(nodeId) ?? -Infinity;
    const most = this.#medianOfMost(monotonicMs, own, distanceOf);
    let highest = -Infinity;
    for (const { raft } of this.#groups) {
      const { configuration, id: self } = raft;
      if (configuration.voters.length === 0) continue;
      const median =
        configuration.soleVoter === self
          ? this.#medianOfNodes(monotonicMs, own, distanceOf)
          : quorumValue(configuration, (id) => (id === self ? own : distanceOf(configuration.member(id)!.nodeId)));
      if (median >= most) return most;
      highest = Math.max(highest, median);
    }
    return highest;
  }

  /**
   * The median clock of all nodes. Two wrong clocks out of five can be a majority of one group's voters. If that group
   * followed them, no timestamp for a read across partitions would be accepted by all nodes. Infinity if most clocks
   * are unknown, except just after startup, when the wrong clocks may have reported first.
   */
  #medianOfMost(monotonicMs: number, own: number, distanceOf: (nodeId: string) => number): number {
    const { configuration, id: self } = this.#meta.raft;
    const { members } = configuration;
    // A node alone follows its own clock.
    if (members.length <= 1) return Infinity;
    const distances = members.map(({ id, nodeId }) => (id === self ? own : distanceOf(nodeId)));
    if (monotonicMs - this.#startedMs < FIRST_CONTACT_MS) return medianOf(distances);
    const known = distances.filter((distance) => distance !== -Infinity);
    return 2 * known.length > members.length ? medianOf(known) : Infinity;
  }

  /**
   * The median for a group whose only voter is this node. All nodes count, so that one wrong clock
   * of two can't expire keys early. Nodes that are down don't. Otherwise the clock would continue
   * from the time when this node stopped, and keys would live longer by as long as it was off.
   */
  #medianOfNodes(monotonicMs: number, own: number, distanceOf: (nodeId: string) => number): number {
    const { configuration, id: self } = this.#meta.raft;
    // A node that has just joined does not know the others yet. It counts those that it has heard.
    if (configuration.members.length === 0) {
      const heard = [...this.#distances.values()];
      return heard.length === 0 ? -Infinity : medianOf([own, ...heard]);
    }
    // A node alone follows its own clock.
    if (configuration.members.length === 1) return Infinity;
    const isWaiting = monotonicMs - this.#startedMs < FIRST_CONTACT_MS;
    const distances = configuration.members
      .map(({ id, nodeId }) => (id === self ? own : distanceOf(nodeId)))
      .filter((distance) => isWaiting || distance !== -Infinity);
    return medianOf(distances);
  }
}

/** The highest value that more than half of the values reach. */
function medianOf(values: readonly number[]): number {
  return [...values].sort((a, b) => b - a)[values.length >> 1]!;
}
