// A replica may be distant, slow or silent. Before a node gets the reads of a busy node, the client therefore sends
// *probes*: the same get to both nodes at the same time. Trust applies to a pair of nodes, because a distant node is a
// good alternative to another distant node, but not to a near node.
//
// Each node has one probe at a time, and its pairs take turns. Probes thus grow with nodes, not with partitions.
// Probes and diverted gets use a second connection to the node, so closing that connection repeats only gets.

import { copyBytes } from '../../base/bytes.ts';
import type { Clock, Timer } from '../../ports/clock.ts';
import type { Channel } from './channel.ts';
import { encodeGet } from '../hot-frames.ts';
import type { NodeRoute } from './node-route.ts';
import type { Channels } from './pool.ts';

const PROBE_INTERVAL_MS = 50;
/** Probes count against the user's rate limit, so a pair of nodes gets one probe for this many reads at most. */
const READS_PER_PROBE = 32;
/** A probe is prompt if it takes at most this many times as long as at the preferred node, plus the slack. */
const PROMPT_FACTOR = 1.5;
const PROMPT_SLACK_MS = 1;
/** If a probe has no response this long after the preferred node's response, the diverted gets move to their leaders. */
export const STALL_MS = 100;
/** A node may change while the client is idle, so it has to pass a probe again after this time. */
const TRUST_MS = 2_000;
/** A prompt probe adds 1 to a score, and a late probe subtracts 1. Single probes are noisy. */
const SCORE = { first: 1, trusted: 2, highest: 5 };

/** One node of the map: its connections, its load from this client, and its probes. */
export class ReplicaNode {
  /** Carries writes, scans, and the gets of the partitions that this node leads. */
  readonly route: NodeRoute;
  /** The channel of the last probe, which also carries the diverted gets. */
  probedChannel: Channel | null = null;
  /** The scans that are waiting for a page from this node. */
  scanCount = 0;
  /** The recent gets of the partitions that this node leads, wherever they were sent. Each new map halves the count. */
  demand = 0;
  readonly #probeRoute: NodeRoute;
  readonly #clock: Clock;
  /** By preferred node. */
  readonly #alternatives = new Map<NodeRoute, Alternative>();
  /** The pairs that wait for a probe. */
  #queue: Alternative[] = [];
  #lastProbed: Alternative | undefined;
  /** Set while probes are being sent. */
  #timer: Timer | null = null;
  #isProbing = false;

  /** A route connects only when it is used. */
  constructor(newRoute: () => NodeRoute, clock: Clock) {
    this.route = newRoute();
    this.#probeRoute = newRoute();
    this.#clock = clock;
  }

  get callCount(): number {
    return (this.route.pool.ready?.callCount ?? 0) + (this.probedChannel?.callCount ?? 0);
  }

  alternativeTo(preferred: NodeRoute): Alternative {
    const alternative = this.#alternatives.get(preferred) ?? new Alternative(this, preferred, this.#clock);
    this.#alternatives.set(preferred, alternative);
    return alternative;
  }

  /** Drops the pair with a node that has left the map. */
  forget(gone: NodeRoute): void {
    this.#alternatives.delete(gone);
    this.#queue = this.#queue.filter(({ preferred }) => preferred !== gone);
  }

  enqueue(alternative: Alternative): void {
    this.#queue.push(alternative);
    if (this.#timer === null) this.#probeNext();
  }

  close(): void {
    this.#timer?.cancel();
    this.#probeRoute.pool.close();
    this.route.pool.close();
  }

  get #hasDivertedGets(): boolean {
    return (this.probedChannel?.callCount ?? 0) > (this.#isProbing ? 1 : 0);
  }

  /** Probes continue while the node has diverted gets, because only a probe detects that the node has stalled. */
  #probeNext(): void {
    this.#timer = null;
    const next = this.#queue[0] ?? (this.#hasDivertedGets ? this.#lastProbed : undefined);
    if (next === undefined) return;
    this.#timer = this.#clock.setTimer(PROBE_INTERVAL_MS, () => this.#probeNext());
    if (this.#isProbing) return;
    this.#queue.shift();
    next.dequeued();
    const [channel, preferred] = [this.#probeRoute.own, next.preferred.own];
    if (channel !== null && preferred !== null) void this.#probe(next, channel, preferred);
  }

  async #probe(alternative: Alternative, channel: Channel, preferred: Channel): Promise<void> {
    // A new connection needs new probes.
    if (channel !== this.probedChannel) this.#limitScores(SCORE.first);
    this.probedChannel = channel;
    this.#lastProbed = alternative;
    this.#isProbing = true;
    const preferredProbe = timeGet(preferred, alternative.key, this.#clock);
    const ownProbe = timeGet(channel, alternative.key, this.#clock);
    const preferredMs = await preferredProbe;
    // After a pause of this process, the response may be waiting in the socket. It is read between the two timers.
    let timer = this.#clock.setTimer(STALL_MS / 2, () => {
      timer = this.#clock.setTimer(STALL_MS / 2, () => this.#stalled(channel));
    });
    const tookMs = await ownProbe;
    timer.cancel();
    this.#isProbing = false;
    // If the preferred node has failed too, the cause is probably the key or the caller's rights.
    if (preferredMs !== null) alternative.rate(tookMs, preferredMs);
  }

  #stalled(channel: Channel): void {
    this.#limitScores(0);
    if (this.#hasDivertedGets) channel.destroy(new Error(`${channel.endpoint} has stalled for ${STALL_MS} ms`));
  }

  #limitScores(highest: number): void {
    for (const alternative of this.#alternatives.values()) alternative.limitScore(highest);
  }
}

/** A node as an alternative to a preferred node, and the route of a diverted get. Retries go to the preferred node. */
export class Alternative implements Channels {
  readonly node: ReplicaNode;
  readonly preferred: NodeRoute;
  /** The key of a recent read. Both nodes store this key, and the caller is likely to have the right to read it. */
  key: Uint8Array = new Uint8Array(0);
  readonly #clock: Clock;
  #score = SCORE.first;
  #isQueued = false;
  #readsSinceProbe = 0;
  #dequeuedMs = -Infinity;

  constructor(node: ReplicaNode, preferred: NodeRoute, clock: Clock) {
    this.node = node;
    this.preferred = preferred;
    this.#clock = clock;
  }

  /** Null unless the node may get the reads of the preferred node. */
  get trustedChannel(): Channel | null {
    const channel = this.node.probedChannel;
    return this.#score >= SCORE.trusted && channel?.usable === true ? channel : null;
  }

  get ready(): Channel | null {
    return this.trustedChannel ?? this.preferred.ready;
  }

  get isClosed(): boolean {
    return this.preferred.isClosed;
  }

  connect(): Promise<Channel> {
    return this.preferred.connect();
  }

  leave(channel: Channel): void {
    if (channel === this.node.probedChannel) this.#score = 0;
    else this.preferred.leave(channel);
  }

  pause(failures: number, retryAfterMs?: number): Promise<void> {
    return this.preferred.pause(failures, retryAfterMs);
  }

  /** Every read of a busy client calls this, so the usual case only tests a flag. */
  requestProbe(key: Uint8Array): void {
    if (this.#isQueued) return;
    if (this.#clock.monotonicMs() - this.#dequeuedMs > TRUST_MS) this.limitScore(SCORE.first);
    if (++this.#readsSinceProbe < READS_PER_PROBE) return;
    this.#readsSinceProbe = 0;
    this.#isQueued = true;
    this.key = copyBytes(key);
    this.node.enqueue(this);
  }

  dequeued(): void {
    this.#isQueued = false;
    this.#dequeuedMs = this.#clock.monotonicMs();
  }

  /** `tookMs` is null if the probe has failed. */
  rate(tookMs: number | null, preferredMs: number): void {
    if (tookMs === null) this.#score = 0;
    else if (tookMs > preferredMs * PROMPT_FACTOR + PROMPT_SLACK_MS) this.#score = Math.max(0, this.#score - 1);
    else this.#score = Math.min(SCORE.highest, this.#score + 1);
  }

  limitScore(highest: number): void {
    this.#score = Math.min(this.#score, highest);
  }
}

/** Sends a get once, and resolves with the time until its response. Null if the get fails. */
function timeGet(channel: Channel, key: Uint8Array, clock: Clock): Promise<number | null> {
  const sentMs = clock.monotonicMs();
  return new Promise<number | null>((resolve) => {
    const id = channel.send({
      encode: (probeId) => encodeGet(probeId, key),
      answered: ({ error }) => {
        channel.forget(id);
        resolve(error ? null : clock.monotonicMs() - sentMs);
      },
      lost: () => resolve(null),
    });
    // `send` throws if the key is too large for a request.
  }).catch(() => null);
}
