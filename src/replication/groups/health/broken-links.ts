// If two nodes cannot reach each other while both reach a third node (a partial network partition), Raft keeps their
// leaderships, because each of them still has a quorum. But every node forwards requests to every leader, so each of
// the two nodes fails the requests for the other's partitions, and all ranges.
//
// With its pings, each node therefore names the peers that it does not reach. If a node misses a peer that another node
// reaches, that peer is alive and the link is *broken*. Both ends of a broken link hand their groups to nodes with fewer
// broken links (rule leaders-reach-all-nodes). Like all health, this is only a preference, and safety never relies on it.

import type { Logger } from '../../../base/logger.js';
import type { LinkReport } from '../../../base/slowness.js';
import { MIN_RECOVERY_MS } from './verdict.js';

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

/** Finds this node's broken links, and collects those of its peers. Lookups change only with `update`. */
export class BrokenLinks {
  readonly #nodeId: string;
  readonly #logger: Logger;
  readonly #links = new Map<string, Link>();
  #updatedMs: number | null = null;
  #report: LinkReport = {};
  #broken: Ends = new Map();
  /** The broken links, and the links that are down but not confirmed yet. */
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

  /** Whether this node knows of no broken link in the cluster. */
  get isEmpty(): boolean {
    return this.#broken.size === 0;
  }

  /** The nodes to which the node has a broken link. One end's word is enough, because a restart forgets the verdict. */
  of(nodeId: string): readonly string[] {
    const ends = this.#broken.get(nodeId);
    return ends === undefined ? NOBODY : [...ends].sort((a, b) => (a < b ? -1 : 1));
  }

  /**
   * The number of broken links that count against the node as a leader. Suspected links count against a peer, but not
   * against this node, so a suspicion prevents transfers and causes none.
   */
  countAgainst(nodeId: string): number {
    return (nodeId === this.#nodeId ? this.#broken : this.#suspected).get(nodeId)?.size ?? 0;
  }

  /** Takes one measurement. `reached` has the reports of those `peers` that this node reaches in both directions. */
  update(peers: readonly string[], reached: ReadonlyMap<string, LinkReport>, nowMs: number): void {
    for (const peer of this.#links.keys()) if (!peers.includes(peer)) this.#links.delete(peer);
    const stepMs = Math.min(MAX_STEP_MS, nowMs - (this.#updatedMs ?? nowMs));
    this.#updatedMs = nowMs;
    for (const peer of peers) this.#judge(peer, reached, stepMs, nowMs);
    const unreached = peers.filter((peer) => this.#links.get(peer)!.missedMs >= REPORT_AFTER_MS);
    const brokenLinks = peers.filter((peer) => this.#links.get(peer)!.brokenUntilMs !== null);
    this.#report = { ...(unreached.length > 0 && { unreached }), ...(brokenLinks.length > 0 && { brokenLinks }) };
    this.#collect(reached);
  }

  #judge(peer: string, reached: ReadonlyMap<string, LinkReport>, stepMs: number, nowMs: number): void {
    const link = this.#links.get(peer) ?? { missedMs: 0, symptomMs: 0, brokenUntilMs: null };
    this.#links.set(peer, link);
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

  #collect(reached: ReadonlyMap<string, LinkReport>): void {
    this.#broken = new Map();
    this.#suspected = new Map();
    for (const [nodeId, { brokenLinks = NOBODY }] of [...reached, [this.#nodeId, this.#report] as const]) {
      for (const other of brokenLinks) {
        addLink(this.#broken, nodeId, other);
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

function isReachedByAny(peer: string, witnesses: ReadonlyMap<string, LinkReport>): boolean {
  return [...witnesses.values()].some(({ unreached = NOBODY }) => !unreached.includes(peer));
}

function addLink(ends: Ends, a: string, b: string): void {
  addEnd(ends, a, b);
  addEnd(ends, b, a);
}

function addEnd(ends: Ends, nodeId: string, other: string): void {
  ends.set(nodeId, (ends.get(nodeId) ?? new Set<string>()).add(other));
}
