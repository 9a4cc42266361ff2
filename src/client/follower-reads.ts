// Calls go to the leaders, which spreads them over the cluster. But if one node leads all partitions, that node would
// serve every get while its followers are idle. A follower serves a linearizable get with one round trip to the leader,
// just as the leader needs one to a follower. So a busy client sends each get to the node with the fewest calls.
//
// A follower may be distant, slow or silent. While the client is busy, it therefore sends *probes*: the same get to the
// leader and to each follower at the same time. Only a follower that answers its probes about as fast as the leader gets
// the caller's reads. Followers have connections of their own, so closing one repeats only reads.

import { copyBytes } from '../base/bytes.js';
import type { Clock, Timer } from '../ports/clock.js';
import type { Channel } from './channel.js';
import { encodeGet } from './hot-frames.js';
import type { NodeRoute } from './node-route.js';
import type { Channels } from './pool.js';

/** With fewer calls in flight, the leader is not worth relieving, and gets that share its round trip cost less. */
export const BUSY_CALLS = 16;
const PROBE_INTERVAL_MS = 50;
/** A probe is prompt if it takes at most this many times as long as the leader's probe, plus the slack. */
const PROMPT_FACTOR = 1.5;
const PROMPT_SLACK_MS = 1;
/** If a probe has no response this long after the leader's, the follower's reads move to the leader. */
export const STALL_MS = 100;
/** A prompt probe adds 1 to a follower's score, and a late probe subtracts 1. Single probes are noisy. */
const SCORE = { first: 1, trusted: 2, highest: 5 };

/** Spreads the gets of one client over the only leader and its followers. */
export class FollowerReads {
  readonly #leader: NodeRoute;
  readonly #followers: readonly Follower[];
  readonly #clock: Clock;
  /** Set while probes are being sent. */
  #timer: Timer | null = null;
  /** The key of a recent get, which the caller is therefore likely to have the right to read. */
  #key: Uint8Array = new Uint8Array(0);
  #wasBusy = false;

  /** Owns the routes to the followers. */
  constructor(leader: NodeRoute, followers: readonly NodeRoute[], clock: Clock) {
    this.#leader = leader;
    this.#followers = followers.map((node) => new Follower(node, leader, clock));
    this.#clock = clock;
  }

  route(key: Uint8Array): Channels {
    let fewest = this.#leader.pool.ready?.callCount ?? 0;
    if (fewest < BUSY_CALLS) return this.#leader;
    if (!this.#wasBusy) this.#noteBusy(key);
    let route: Channels = this.#leader;
    for (const follower of this.#followers) {
      const calls = follower.trustedChannel?.callCount ?? Infinity;
      if (calls > fewest) continue;
      fewest = calls;
      route = follower;
    }
    return route;
  }

  /** The reads in flight at followers are repeated. */
  close(): void {
    this.#timer?.cancel();
    for (const follower of this.#followers) follower.node.pool.close();
  }

  #noteBusy(key: Uint8Array): void {
    this.#wasBusy = true;
    this.#key = copyBytes(key);
    if (this.#timer === null) this.#probe();
  }

  #probe(): void {
    this.#timer = this.#clock.setTimer(PROBE_INTERVAL_MS, () => this.#probeAgain());
    const channel = this.#leader.own;
    const followers = this.#followers.filter((follower) => !follower.isProbing && follower.node.own !== null);
    if (channel === null || followers.length === 0) return;
    const leaderMs = timeGet(channel, this.#key, this.#clock);
    for (const follower of followers) void follower.probe(this.#key, leaderMs);
  }

  /** Probes continue while a follower has reads, because only a probe detects that the follower has stalled. */
  #probeAgain(): void {
    const isNeeded = this.#wasBusy || this.#followers.some((follower) => follower.hasReads);
    this.#wasBusy = false;
    this.#timer = null;
    if (isNeeded) this.#probe();
    else for (const follower of this.#followers) follower.expireScore();
  }
}

/** The route of a get to one follower. Retries go to the leader once the follower has failed. */
class Follower implements Channels {
  readonly node: NodeRoute;
  isProbing = false;
  readonly #leader: NodeRoute;
  readonly #clock: Clock;
  #score = SCORE.first;
  /** The channel of the last probe. A new connection needs new probes. */
  #channel: Channel | null = null;

  constructor(node: NodeRoute, leader: NodeRoute, clock: Clock) {
    this.node = node;
    this.#leader = leader;
    this.#clock = clock;
  }

  /** Null unless the follower may get reads. */
  get trustedChannel(): Channel | null {
    return this.#score >= SCORE.trusted && this.#channel?.usable === true ? this.#channel : null;
  }

  get hasReads(): boolean {
    return (this.#channel?.callCount ?? 0) > (this.isProbing ? 1 : 0);
  }

  get ready(): Channel | null {
    return this.trustedChannel ?? this.#leader.ready;
  }

  connect(): Promise<Channel> {
    return this.#leader.connect();
  }

  leave(channel: Channel): void {
    if (channel === this.#channel) this.#score = 0;
    else this.#leader.leave(channel);
  }

  pause(failures: number, retryAfterMs?: number): Promise<void> {
    return this.#leader.pause(failures, retryAfterMs);
  }

  /** The follower may change while the client is idle, so it has to pass a probe again. */
  expireScore(): void {
    this.#score = Math.min(this.#score, SCORE.first);
  }

  /** The node must be connected. `leaderProbe` is the leader's time for the same get. */
  async probe(key: Uint8Array, leaderProbe: Promise<number | null>): Promise<void> {
    const channel = this.node.pool.ready!;
    if (channel !== this.#channel) this.expireScore();
    this.#channel = channel;
    this.isProbing = true;
    const ownProbe = timeGet(channel, key, this.#clock);
    const leaderMs = await leaderProbe;
    const timer = this.#clock.setTimer(STALL_MS, () => this.#stalled(channel));
    const tookMs = await ownProbe;
    timer.cancel();
    this.isProbing = false;
    // If the leader has failed too, the cause is probably the key or the caller's rights.
    if (leaderMs === null) return;
    if (tookMs === null) this.#score = 0;
    else if (tookMs > leaderMs * PROMPT_FACTOR + PROMPT_SLACK_MS) this.#score = Math.max(0, this.#score - 1);
    else this.#score = Math.min(SCORE.highest, this.#score + 1);
  }

  #stalled(channel: Channel): void {
    this.#score = 0;
    if (this.hasReads) channel.destroy(new Error(`${channel.endpoint} is ${STALL_MS} ms slower than the leader`));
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
