// Raft replaces a leader that is dead, but not a leader that is slow (a gray failure). Such a node still sends
// heartbeats, and every request for its partitions waits for it. A range read needs all leaders, so one slow node
// stalls the range reads of the whole cluster.
//
// Each node therefore measures its own latencies, and sends them to its peers with each ping. A node that is much slower
// than its peers declares itself slow. It then hands over its groups, and the others avoid it (rule
// slow-node-leads-nothing). None of this needs the slow node's disk. Health is only a preference: a slow node still
// votes and replicates, and it leads a group that no other member can lead.

import type { Logger } from '../../../base/logger.ts';
import type { HealthReport, Latencies, SlowCause, Slowness } from '../../../base/slowness.ts';
import type { Clock } from '../../../ports/clock.ts';
import { BrokenLinks } from './broken-links.ts';
import { isMuchSlower, Verdict, type Measurement } from './verdict.ts';

/** The lower rank makes the better leader. */
export const HEALTHY = 0;
const RECOVERING = 1;
export const SLOW = 2;

/** This node compares itself with the peers that it has heard within this time. */
const MAX_SILENCE_MS = 5000;
/** Three pings are missing after this time, so the peer's connection to this node does not work. */
const MAX_PING_GAP_MS = 1500;
const NO_LATENCIES: Latencies = { cpu: 0, log: 0, tables: 0, network: 0 };

const SYMPTOMS: Readonly<Record<SlowCause, string>> = {
  log: 'its disk syncs the log much more slowly than the disks of its peers',
  tables: 'its disk reads tables much more slowly than the disks of its peers',
  cpu: 'it gets too little CPU time',
  network: 'its network loses or delays packets',
  disk_full: 'its disk is full',
};

/** What health needs of the connections to other nodes. */
export interface HealthLinks {
  readonly jitterMs: number;
  readonly peerIds: readonly string[];
  isResponding(nodeId: string): boolean;
  /** Sends this node's report at once, ahead of all later messages. */
  announceHealth(): void;
}

export interface ClusterHealthOptions {
  readonly nodeId: string;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly logger: Logger;
  readonly links: HealthLinks;
}

/** What this node knows of its own health, and of the health of its peers. */
export class ClusterHealth {
  readonly brokenLinks: BrokenLinks;
  readonly #options: ClusterHealthOptions;
  readonly #verdict = new Verdict();
  /** The last report of each peer. It outlasts the connection, which a slow peer may lose often. */
  readonly #reports = new Map<string, HealthReport>();
  readonly #heardMs = new Map<string, number>();
  #peaks = NO_LATENCIES;
  #isStopping = false;
  #isDiskFull = false;
  readonly #fullPeers = new Set<string>();

  constructor(options: ClusterHealthOptions) {
    this.#options = options;
    this.brokenLinks = new BrokenLinks(options.nodeId, options.logger);
  }

  get report(): HealthReport {
    return {
      peaks: this.#peaks,
      slowness: this.#verdict.slowness,
      ...this.brokenLinks.report,
      ...(this.#isStopping && { isStopping: true }),
      ...(this.#isDiskFull && { isDiskFull: true }),
    };
  }

  get hasFullPeers(): boolean {
    return this.#fullPeers.size > 0;
  }

  isFull(nodeId: string): boolean {
    return this.#fullPeers.has(nodeId);
  }

  /** Whether the peer has sent a ping in the last seconds. */
  hears(nodeId: string): boolean {
    return this.#heardMs.has(nodeId);
  }

  /** Tells the peers that this node is shutting down, ahead of all later messages. */
  announceStop(): void {
    this.#isStopping = true;
    this.#options.links.announceHealth();
  }

  /** True from the peer's announcement until the first report of its next process. */
  isStopping(nodeId: string): boolean {
    return this.#reports.get(nodeId)?.isStopping === true;
  }

  get ownLeaderRank(): number {
    return this.leaderRankOf(this.#options.nodeId);
  }

  get ownRank(): number {
    return this.rankOf(this.#options.nodeId);
  }

  /** Whether this node's disk is too slow or too full to keep its replicas readable. */
  get hasBadDisk(): boolean {
    const { slowness } = this.#verdict;
    return slowness?.isRecovering === false && slowness.cause !== 'cpu' && slowness.cause !== 'network';
  }

  /** Null if the node is healthy, as far as this node knows. */
  slownessOf(nodeId: string): Slowness | null {
    return nodeId === this.#options.nodeId ? this.#verdict.slowness : (this.#reports.get(nodeId)?.slowness ?? null);
  }

  isHealthy(nodeId: string): boolean {
    return this.slownessOf(nodeId) === null;
  }

  isResponding(nodeId: string): boolean {
    return this.#options.links.isResponding(nodeId);
  }

  rankOf(nodeId: string): number {
    const slowness = this.slownessOf(nodeId);
    if (slowness === null) return HEALTHY;
    return slowness.isRecovering ? RECOVERING : SLOW;
  }

  /** Whether the node is healthy and has no broken link, so that it may lead groups and run jobs. */
  isFit(nodeId: string): boolean {
    return this.isHealthy(nodeId) && this.brokenLinks.of(nodeId).length === 0;
  }

  /**
   * The node's rank as a leader. A link that is down fails requests, so it weighs more than any slowness. While a broken
   * link works again, its ends are recovering.
   */
  leaderRankOf(nodeId: string): number {
    const linkRank = this.brokenLinks.of(nodeId).length > 0 ? RECOVERING : HEALTHY;
    const downLinks = this.brokenLinks.countAgainst(nodeId);
    const rank = this.rankOf(nodeId);
    return downLinks > 0 ? downLinks * (SLOW + 1) + rank : Math.max(rank, linkRank);
  }

  /**
   * Whether balancing may give the peer a group. One slow disk operation postpones that, because a node that has
   * restarted on a slow disk needs some seconds for its verdict.
   */
  deservesGroups(nodeId: string): boolean {
    const { log, tables } = this.#peaksOf(nodeId);
    const isDoubtful = isMuchSlower('log', log, this.#peaks) || isMuchSlower('tables', tables, this.#peaks);
    return this.leaderRankOf(nodeId) === HEALTHY && !isDoubtful;
  }

  heard(nodeId: string, report: HealthReport): void {
    const { clock, logger } = this.#options;
    this.#heardMs.set(nodeId, clock.monotonicMs());
    const wasHealthy = this.isHealthy(nodeId);
    this.#reports.set(nodeId, report);
    if (report.isDiskFull) this.#fullPeers.add(nodeId);
    else this.#fullPeers.delete(nodeId);
    if (wasHealthy === this.isHealthy(nodeId)) return;
    // The peer's own log may be on the disk that hangs.
    if (wasHealthy) logger.warn({ peer: nodeId, cause: report.slowness?.cause }, 'peer is slow');
    else logger.info({ peer: nodeId }, 'peer is no longer slow');
  }

  measured(measurement: Measurement): void {
    const { clock, links, logger } = this.#options;
    const rankBefore = this.ownRank;
    const nowMs = clock.monotonicMs();
    for (const [nodeId, heardMs] of this.#heardMs) {
      if (nowMs - heardMs <= MAX_SILENCE_MS) continue;
      this.#heardMs.delete(nodeId);
      this.#fullPeers.delete(nodeId);
    }
    const peers = [...this.#heardMs.keys()]
      .filter((nodeId) => !this.#isGone(nodeId, nowMs))
      .map((nodeId) => this.#peaksOf(nodeId));
    this.#checkLinks(nowMs);
    this.#peaks = measurement.peaks;
    const isAlone = this.#heardMs.size === 0 && links.peerIds.length === 0;
    this.#verdict.update(measurement, peers, nowMs, isAlone);
    if (measurement.isDiskFull !== this.#isDiskFull) {
      this.#isDiskFull = measurement.isDiskFull;
      links.announceHealth();
    }
    // A single node is slow only with a full disk, and the log reports that with the refused writes.
    if (this.ownRank === rankBefore || isAlone) return;
    // Otherwise a peer could hand a group straight back.
    links.announceHealth();
    const { slowness, recoveryMs } = this.#verdict;
    if (slowness === null) logger.info({}, 'this node is no longer slow, and may lead again');
    else if (rankBefore === HEALTHY) {
      const { cause } = slowness;
      const latency = cause === 'disk_full' ? {} : { latencyMs: Math.round(measurement.peaks[cause]) };
      const text = `this node is slow, and hands over its leaderships and jobs: ${SYMPTOMS[cause]}`;
      logger.warn({ cause, ...latency, recoveryMs }, text);
    }
  }

  /**
   * Whether this node and another node both miss the peer. The last report of a dead peer must not make this node slow,
   * because the transfers of its groups would prolong the elections that follow the peer's death.
   */
  #isGone(nodeId: string, nowMs: number): boolean {
    if (nowMs - this.#heardMs.get(nodeId)! <= MAX_PING_GAP_MS) return false;
    return [...this.#heardMs.keys()].some((other) => this.#reports.get(other)?.unreached?.includes(nodeId) === true);
  }

  /** Each direction has its own connection, and a firewall may block only one of them. */
  #checkLinks(nowMs: number): void {
    const { links } = this.#options;
    const heard = [...this.#reports].filter(([nodeId]) => this.hears(nodeId));
    const reached = heard.filter(
      ([nodeId]) => links.isResponding(nodeId) && nowMs - this.#heardMs.get(nodeId)! <= MAX_PING_GAP_MS,
    );
    this.brokenLinks.update(links.peerIds, new Map(heard), new Map(reached), nowMs);
  }

  #peaksOf(nodeId: string): Latencies {
    return this.#reports.get(nodeId)?.peaks ?? NO_LATENCIES;
  }
}
