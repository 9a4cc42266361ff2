/** The approximate number of recent writes that are tracked per group. They never age, so idle groups do not move. */
const LATEST = 64;
/**
 * A node becomes the origin when its writes reach LEAD + 4 * (all other writes). Examples: 8 of 8, 24 of 28, and four
 * of five in the long run.
 */
const LEAD = 8;
/** A group loses its origin when at least ENOUGH writes are tracked and no node has this share of them. */
const EVEN = 0.45;
const ENOUGH = 16;
/** An origin expires after one hour. Otherwise clients that route to the leader would pin the group forever. */
const TICKS_PER_ORIGIN = 14_400;

/** Where the recent writes to one group came in. */
interface Recent {
  /** Write counts by receiving node. A follower sees only its own clients; a leader also sees forwarded writes. */
  readonly through: Map<string, number>;
  /** The count of entries appended to the group's log, from any node. */
  all: number;
  lastIndex: number;
  /** The term in which this node led at the last tick, or null if it did not lead. */
  ledTerm: number | null;
  origin: string | null;
  originTicks: number;
}

/**
 * Finds the *origin* of each group: the node that receives nearly all of its writes from clients. If the origin leads,
 * these writes save a network hop. Each node counts independently, so an origin already knows its status when it
 * becomes leader. A leader does not become the origin through its own clients, which may simply be routing to the
 * leader.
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
      ledTerm: null,
      origin: null,
      originTicks: 0,
    }));
  }

  /**
   * A client's write came in through `nodeId`: this node, or one that forwarded the write to this
   * leader. Transactions across partitions must not count: they need other nodes anyway, and a new leader loses their
   * queue.
   */
  cameThrough(partition: number, nodeId: string): void {
    const { through } = this.#recent[partition]!;
    through.set(nodeId, (through.get(nodeId) ?? 0) + 1);
  }

  /**
   * The group's origin, or null. Call it at regular intervals, with the last index of the log here.
   * `ledTerm` is the term in which this node leads, or null on a follower.
   */
  tick(partition: number, lastIndex: number, ledTerm: number | null): string | null {
    const recent = this.#recent[partition];
    // The meta group is no partition.
    if (recent === undefined) return null;
    const isLed = ledTerm !== null;
    const wasLed = recent.ledTerm !== null;
    // A former leader no longer sees the writes that come in elsewhere. It also forgets them if the group has returned
    // since the last tick. Otherwise two nodes that disagree on the origin would pass the group back and forth.
    if (wasLed && ledTerm !== recent.ledTerm) forget(recent);
    recent.ledTerm = ledTerm;
    if (recent.lastIndex >= 0) recent.all += Math.max(0, lastIndex - recent.lastIndex);
    recent.lastIndex = lastIndex;
    this.#judge(recent, wasLed);
    // A new leader has not yet seen the writes that other nodes receive.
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
    // A node that was a follower uses a lower threshold. It may have missed some of the writes that made it the origin,
    // and it cannot tell the entry of an election from a write.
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
