/**
 * About this many of the latest writes to a group count, however old they are. So quiet groups stay
 * where they are.
 */
const LATEST = 64;
/**
 * A node becomes a group's origin when it has this many writes more than four times those of all
 * others: 8 of 8, 24 of 28, in the long run four of five.
 */
const LEAD = 8;
/**
 * A group loses its origin when no node has this share of its writes, and they are at least ENOUGH.
 */
const EVEN = 0.45;
const ENOUGH = 16;
/**
 * An origin ends after this many ticks: one hour. Otherwise clients that look for the leader would
 * keep the group there for ever.
 */
const TICKS_PER_ORIGIN = 14_400;

/** Where the recent writes to one group came in. */
interface Recent {
  /**
   * By the node where they came in. A follower knows only those of its own clients, a leader also
   * what others forwarded.
   */
  readonly through: Map<string, number>;
  /** All entries that the group's log took. */
  all: number;
  lastIndex: number;
  wasLed: boolean;
  origin: string | null;
  originTicks: number;
}

/**
 * Finds the origin of each group: the node through which nearly all of its writes come in. If the
 * origin leads, they save a hop. Each node counts for itself, so an origin knows that it is one
 * when it gets the group. Writes of a leader's own clients make it no origin, as these clients may
 * look for the leader and follow it.
 */
export class WriteOrigins {
  readonly #nodeId: string;
  /** The index is the partition. */
  readonly #recent: readonly Recent[];

  /** `nodeId`: this node. */
  constructor(partitions: number, nodeId: string) {
    this.#nodeId = nodeId;
    this.#recent = Array.from({ length: partitions }, () => ({
      through: new Map<string, number>(),
      all: 0,
      lastIndex: -1,
      wasLed: false,
      origin: null,
      originTicks: 0,
    }));
  }

  /**
   * A client's write came in through `nodeId`: this node, or one that forwarded the write to this
   * leader.
   */
  cameThrough(partition: number, nodeId: string): void {
    const { through } = this.#recent[partition]!;
    through.set(nodeId, (through.get(nodeId) ?? 0) + 1);
  }

  /**
   * The group's origin, or null. Call it at regular intervals, with the last index of the log here.
   */
  tick(partition: number, lastIndex: number, isLed: boolean): string | null {
    const recent = this.#recent[partition];
    // The meta group is no partition.
    if (recent === undefined) return null;
    const { wasLed } = recent;
    recent.wasLed = isLed;
    // A former leader no longer sees the writes that come in elsewhere.
    if (wasLed && !isLed) forget(recent);
    if (recent.lastIndex >= 0) recent.all += Math.max(0, lastIndex - recent.lastIndex);
    recent.lastIndex = lastIndex;
    this.#judge(recent, wasLed);
    // A new leader has not seen them so far.
    if (isLed && !wasLed && recent.origin === null) forget(recent);
    if (isLed && ++recent.originTicks > TICKS_PER_ORIGIN) recent.origin = null;
    fade(recent);
    return recent.origin;
  }

  #judge(recent: Recent, wasLed: boolean): void {
    let known = 0;
    let most = 0;
    let busiest = '';
    for (const [nodeId, count] of recent.through) {
      known += count;
      if (count <= most) continue;
      most = count;
      busiest = nodeId;
    }
    // Writes that append nothing count too, for example when a condition does not hold.
    const all = Math.max(recent.all, known);
    recent.all = all;
    const others = all - most;
    // Less is enough for a node that was a follower. It may not have seen all writes that made it
    // the origin, and each election looks like a write to it.
    const isOrigin = wasLed ? most >= LEAD + 4 * others : most > 0 && most >= 2 * others;
    if (isOrigin) {
      if (busiest === recent.origin || (wasLed && busiest === this.#nodeId)) return;
      recent.origin = busiest;
      recent.originTicks = 0;
    } else if (all >= ENOUGH && most < EVEN * all) recent.origin = null;
  }
}

function fade(recent: Recent): void {
  const share = LATEST / recent.all;
  if (share >= 1) return;
  for (const [nodeId, count] of recent.through) recent.through.set(nodeId, count * share);
  recent.all = LATEST;
}

function forget(recent: Recent): void {
  recent.through.clear();
  recent.all = 0;
  recent.origin = null;
}
