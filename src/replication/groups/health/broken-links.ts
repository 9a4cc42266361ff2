// If two nodes cannot reach each other while both reach a third node (a partial network partition), Raft keeps their
// leaderships, because each of them still has a quorum. But every node forwards requests to every leader, so each of
// the two nodes fails the requests for the other's partitions, and all ranges.
//
// With its pings, each node therefore names the peers that it does not reach. If a node misses a peer that another node
// reaches, that peer is alive and the link is *broken*. Both ends of a broken link hand their groups to nodes with fewer
// broken links (rule leaders-reach-all-nodes). Like all health, this is only a preference, and safety never relies on it.

import type { Logger } from '../../../base/logger.ts';
import type { LinkReport } from '../../../base/slowness.ts';
import { MIN_RECOVERY_MS } from './verdict.ts';

/** A peer is reported after this long without contact. A shorter gap is an ordinary reconnection. */
const REPORT_AFTER_MS = 1000;
/** A link is broken after this further time, because the nodes find a returning peer at different times. */
const CONFIRM_AFTER_MS = 3000;
/** One measurement counts for at most this long, so that a pause of this process breaks no link. */
const MAX_STEP_MS = 750;
const NOBODY: readonly string[] = [];

/** This node's link to one peer. */
interface Link {
  /** The time since the last contact. */
  missedMs: number;
  /** Rises while only other nodes reach the peer, and falls at other times. */
  symptomMs: number;
  /** The link counts as broken until this time, so that leaders do not follow a flapping link. Null if it is intact. */
  brokenUntilMs: number | null;
}

/** For each node, the nodes at the other ends of some of its links. */
type Ends = Map<string, Set<string>>;
/** The last reports of some peers. */
type Reports = ReadonlyMap<string, LinkReport>;

/** Finds this node's broken links, and collects those of its peers. Lookups change only with `update`. */
export class BrokenLinks {
  readonly #nodeId: string;
  readonly #logger: Logger;
  readonly #links = new Map<string, Link>();
  #updatedMs: number | null = null;
  #report: LinkReport = {};
  #broken: Ends = new Map();
  /** The broken links that do not work again yet. */
  #down: Ends = new Map();
  /** The links that are down, whether or not that is confirmed. */
  #suspected: Ends = new Map();

  constructor(nodeId: string, logger: Logger) {
    this.#nodeId = nodeId;
    this.#logger = logger;
  }

  get report(): LinkReport {
    return this.#report;
  }

  /** The nodes to which this node has a broken link. */
  get own(): readonly string[] {
    return this.of(this.#nodeId);
  }

  /** Whether this node has a broken link that does not work again yet. */
  get isOwnDown(): boolean {
    return this.#down.has(this.#nodeId);
  }

  /** The nodes that have a broken link. */
  get ends(): readonly string[] {
    return sorted(this.#broken.keys());
  }

  /** The nodes to which the node has a broken link. One end's word is enough, because a restart forgets the verdict. */
  of(nodeId: string): readonly string[] {
    const ends = this.#broken.get(nodeId);
    return ends === undefined ? NOBODY : sorted(ends);
  }

  /**
   * The number of links that are down, and count against the node as a leader. Suspected links count against a peer, but
   * not against this node, so a suspicion prevents transfers and causes none.
   */
  countAgainst(nodeId: string): number {
    return (nodeId === this.#nodeId ? this.#down : this.#suspected).get(nodeId)?.size ?? 0;
  }

  /**
   * Takes one measurement. `heard` has the reports of the last seconds, and `reached` has those of the peers that this
   * node reaches in both directions.
   */
  update(peers: readonly string[], heard: Reports, reached: Reports, nowMs: number): void {
    for (const peer of this.#links.keys()) if (!peers.includes(peer)) this.#links.delete(peer);
    const stepMs = Math.min(MAX_STEP_MS, nowMs - (this.#updatedMs ?? nowMs));
    this.#updatedMs = nowMs;
    for (const peer of peers) this.#judge(peer, reached, stepMs, nowMs);
    const unreached = peers.filter((peer) => this.#links.get(peer)!.missedMs >= REPORT_AFTER_MS);
    const brokenLinks = peers.filter((peer) => this.#links.get(peer)!.brokenUntilMs !== null);
    const missedByPeers = new Set([...heard.values()].flatMap((report) => report.unreached ?? NOBODY));
    const unknown = [...missedByPeers].filter((nodeId) => nodeId !== this.#nodeId && !peers.includes(nodeId));
    this.#report = {
      ...(unreached.length > 0 && { unreached }),
      ...(brokenLinks.length > 0 && { brokenLinks }),
      ...(unknown.length > 0 && { unknown }),
    };
    this.#collect(heard, reached);
  }

  #judge(peer: string, reached: Reports, stepMs: number, nowMs: number): void {
    const link = this.#links.getOrInsert(peer, { missedMs: 0, symptomMs: 0, brokenUntilMs: null });
    link.missedMs = reached.has(peer) ? 0 : link.missedMs + stepMs;
    const hasSymptom = link.missedMs >= REPORT_AFTER_MS && isReachedByAny(peer, reached);
    // A short connection in between does not restart the count.
    link.symptomMs = Math.max(0, Math.min(CONFIRM_AFTER_MS, link.symptomMs + (hasSymptom ? stepMs : -stepMs)));
    const wasBroken = link.brokenUntilMs !== null;
    if (hasSymptom && (wasBroken || link.symptomMs === CONFIRM_AFTER_MS)) {
      link.brokenUntilMs = nowMs + MIN_RECOVERY_MS;
      const text = 'the link to a peer is broken: other nodes reach that peer, so they take over as leaders';
      if (!wasBroken) this.#logger.warn({ peer }, text);
    } else if (link.brokenUntilMs !== null && nowMs >= link.brokenUntilMs) {
      link.brokenUntilMs = null;
      this.#logger.info({ peer }, 'the link to a peer no longer counts as broken');
    }
  }

  /** A peer's verdict holds while its pongs are late. A suspicion counts only from a peer that this node reaches. */
  #collect(heard: Reports, reached: Reports): void {
    this.#broken = new Map();
    this.#down = new Map();
    this.#suspected = new Map();
    for (const [nodeId, { brokenLinks = NOBODY, unreached = NOBODY }] of new Map(heard).set(
      this.#nodeId,
      this.#report,
    )) {
      for (const other of brokenLinks) {
        addLink(this.#broken, nodeId, other);
        if (!unreached.includes(other)) continue;
        addLink(this.#down, nodeId, other);
        addLink(this.#suspected, nodeId, other);
      }
    }
    for (const [nodeId, { unreached = NOBODY }] of reached) {
      for (const other of unreached) {
        addEnd(this.#suspected, other, nodeId);
        // A node that misses a dead peer is not at fault.
        if (reached.has(other)) addEnd(this.#suspected, nodeId, other);
      }
    }
  }
}

/** A witness with another cluster map may not know the peer. It says so well within CONFIRM_AFTER_MS. */
function isReachedByAny(peer: string, witnesses: Reports): boolean {
  return [...witnesses.values()].some(
    ({ unreached = NOBODY, unknown = NOBODY }) => !unreached.includes(peer) && !unknown.includes(peer),
  );
}

function sorted(nodeIds: Iterable<string>): string[] {
  return [...nodeIds].sort((a, b) => (a < b ? -1 : 1));
}

function addLink(ends: Ends, a: string, b: string): void {
  addEnd(ends, a, b);
  addEnd(ends, b, a);
}

function addEnd(ends: Ends, nodeId: string, other: string): void {
  ends.getOrInsert(nodeId, new Set()).add(other);
}
