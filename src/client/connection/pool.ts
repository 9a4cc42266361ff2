import { backOffMs } from '../../ports/backoff.ts';
import type { Channel, ChannelOptions, Connecting, ServerHello } from './channel.ts';
import type { ClientPorts } from '../client-ports.ts';
import { compareEndpoints } from './compare-endpoints.ts';
import { unavailable, type ClientError } from '../errors.ts';
import { FirstChannel, type Endpoint } from './first-channel.ts';
import { KnownAddresses } from './known-addresses.ts';
import { isPeerOf, type KnownCluster } from './known-cluster.ts';
import { connectWithin } from './learned-channel.ts';
import type { Token } from '../options.ts';
import { requestToken, type TokenRequest } from './token-request.ts';

/**
 * How long an endpoint is tried before the next one is tried too. The first connection waits longer, to respect the
 * order of the list. A reconnection waits less, because calls have already been delayed.
 */
const HEAD_START_MS = { first: 1000, later: 250 };
/** The time limit for connecting to a member. If a firewall hides the members, it delays the retry of the endpoints. */
const MEMBER_CONNECT_MS = { firstRound: 500, later: 2000 };

export interface PoolOptions extends Omit<
  ChannelOptions,
  keyof ClientPorts | 'host' | 'port' | 'token' | 'onUnresponsive'
> {
  readonly token: Token | undefined;
  readonly endpoints: readonly Endpoint[];
  /** Set if the user has not given the endpoints: the id of the cluster that has named them. */
  readonly learnedIn?: string;
  readonly cluster: KnownCluster;
  /** If no node of the known cluster answers, the pool takes a node of another cluster. */
  readonly mayChangeCluster: boolean;
  /** Calls can take another route than this pool, so no call keeps waiting for its node when that is silent. */
  readonly isOptional: boolean;
  readonly backoffMs: number;
  readonly maxBackoffMs: number;
  /** Called when the pool has a new channel. */
  readonly onConnected?: () => void;
}

export interface Opened {
  readonly channel: Channel;
  readonly endpoint: Endpoint;
}

/** Finds a channel for a call. */
export interface Channels {
  /** A channel that is usable now, or null. */
  readonly ready: Channel | null;
  /** True once the client has disconnected for good. */
  readonly isClosed: boolean;
  /** Rejects with a ClientError. */
  connect(): Promise<Channel>;
  /** Avoids this channel, because its node can't serve calls at the moment. */
  leave(channel: Channel): void;
  /** Backs off before a retry: longer after more failures, and at least for the time that a node has asked for. */
  pause(failures: number, retryAfterMs?: number): Promise<void>;
}

/**
 * Keeps one channel open, to the first endpoint or member that answers, and goes to another when it breaks or
 * its node can't serve.
 *
 * If the only node is silent, either the node is paused, or a proxy or NAT has dropped the connection. The pool then
 * opens a second connection, and uses the connection that responds first. Until then no call moves or uses an attempt.
 */
export class EndpointPool implements Channels {
  readonly cluster: KnownCluster;
  readonly addresses: KnownAddresses;
  readonly #ports: ClientPorts;
  readonly #options: PoolOptions;
  #channel: Channel | null = null;
  /** True while that channel leads to the only node, and has not answered its ping. */
  #isSilent = false;
  /** The further channels that `close` must end. The watches of a channel that the pool has left go on until then. */
  #others: Channel[] = [];
  #connecting: Promise<Channel> | null = null;
  #attempt: FirstChannel | Connecting | TokenRequest | null = null;
  #failedRounds = 0;
  /** The attempts of `connectElsewhere`. */
  readonly #searches = new Set<FirstChannel | TokenRequest>();
  #headStartMs = HEAD_START_MS.first;
  /** The functions that end the current sleeps. */
  readonly #sleepers = new Set<() => void>();
  isClosed = false;

  constructor(options: PoolOptions, ports: ClientPorts) {
    this.#options = options;
    this.#ports = ports;
    this.cluster = options.cluster;
    this.addresses = new KnownAddresses(options.endpoints);
  }

  get ready(): Channel | null {
    return this.#channel !== null && this.#channel.usable && !this.#isSilent ? this.#channel : null;
  }

  /**
   * Tries every endpoint once, after a back-off with jitter when the last round failed. Rejects
   * with a ClientError that has the reason for each, or at once when a node refuses the token.
   * Callers share one round.
   */
  connect(): Promise<Channel> {
    this.#connecting ??= this.#reconnect().finally(() => {
      this.#connecting = null;
    });
    return this.#connecting;
  }

  /**
   * Goes to another endpoint, as the channel's node can't serve for now. Calls under way on the
   * channel are still answered.
   */
  leave(channel: Channel): void {
    if (this.#channel !== channel || this.addresses.isOnly || this.#isSilent) return;
    // After a lost connection, the endpoints remain the first choice.
    if (channel.usable) this.addresses.refused();
    this.#channel = null;
    channel.end();
    this.#keepUntilClose(channel);
  }

  /** The pool's channel, even if its node is silent. */
  get current(): Channel | null {
    return this.#channel;
  }

  /** Opens a further connection, to another node of the cluster than `avoided`. Resolves with null if that fails. */
  async connectElsewhere(avoided: ServerHello, only?: Endpoint): Promise<Opened | null> {
    const { clock, random } = this.#ports;
    const request = requestToken(this.#options.token, clock, this.#options.connectTimeoutMs);
    try {
      const token = await this.#unlessClosed(request, request.token);
      if (this.isClosed) return null;
      const endpoints = only === undefined ? this.addresses.nextSearch(random) : [only];
      const connect = (endpoint: Endpoint): Connecting => onlyToPeerOf(avoided, this.#open(endpoint, token));
      const options = { endpoints, connect, clock, headStartMs: HEAD_START_MS.later, cluster: this.cluster };
      const search = new FirstChannel({ ...options, mayChangeCluster: false });
      const { channel, index } = await this.#unlessClosed(search, search.opened);
      this.#keepUntilClose(channel);
      return { channel, endpoint: endpoints[index]! };
    } catch {
      return null;
    }
  }

  #unlessClosed<T>(search: FirstChannel | TokenRequest, result: Promise<T>): Promise<T> {
    this.#searches.add(search);
    return result.finally(() => this.#searches.delete(search));
  }

  /** Makes a connection of `connectElsewhere` the pool's channel. The calls of the replaced channel stay there. */
  adopt({ channel, endpoint }: Opened): void {
    const replaced = this.#channel;
    this.#attempt?.cancel(new Error('another connection has responded'));
    this.addresses.connected(endpoint, channel.server.nodeId ?? '');
    this.#channel = channel;
    this.#isSilent = false;
    this.#options.onConnected?.();
    if (replaced === null) return;
    replaced.onHeard = null;
    this.#keepUntilClose(replaced);
  }

  #keepUntilClose(channel: Channel): void {
    this.#others = [...new Set(this.#others).add(channel)].filter(({ usable, hasCalls }) => usable || hasCalls);
  }

  /** Pings the node, and disconnects if it stays silent. */
  suspect(): void {
    this.ready?.suspect();
  }

  readonly #onUnresponsive = (channel: Channel): void => {
    const isOnlyNode = this.addresses.isOnly && !this.#options.isOptional;
    if (!isOnlyNode || channel !== this.#channel) return channel.retire(isOnlyNode);
    this.#isSilent = true;
    channel.onHeard = () => {
      channel.onHeard = null;
      this.#isSilent = false;
      if (channel.usable) this.#attempt?.cancel(new Error('the first connection has responded'));
    };
    if (channel.hasMovableCall) this.connect().catch(() => undefined);
  };

  /** Disconnects. Calls under way are lost. */
  close(): void {
    this.isClosed = true;
    const cause = new Error('the client was closed');
    this.#attempt?.cancel(cause);
    for (const search of this.#searches) search.cancel(cause);
    this.#channel?.destroy(cause);
    for (const channel of this.#others) channel.destroy(cause);
    for (const wake of this.#sleepers) wake();
  }

  /** A paused node answers no hello either, so a failed round does not count while calls wait on a silent channel. */
  async #reconnect(): Promise<Channel> {
    for (;;) {
      if (this.#failedRounds > 0) await this.pause(this.#failedRounds);
      try {
        const channel = this.ready ?? (await this.#round());
        this.#failedRounds = 0;
        return channel;
      } catch (error) {
        const mayBePaused = this.#isSilent && this.#channel?.isAwaited === true;
        if (this.ready !== null) this.#failedRounds = 0;
        else if (!mayBePaused || (error as ClientError).outcome !== 'not_executed') throw error;
      }
    }
  }

  async #round(): Promise<Channel> {
    // The round is considered failed until it has succeeded.
    this.#failedRounds++;
    const token = await this.#token();
    if (this.isClosed) throw unavailable('the client was closed');
    const endpoints = this.addresses.nextRound(this.#ports.random);
    const startedMs = this.#ports.clock.monotonicMs();
    const attempt = new FirstChannel({
      ...this.#options,
      endpoints,
      connect: (endpoint) => this.#open(endpoint, token),
      clock: this.#ports.clock,
      headStartMs: this.#headStartMs,
    });
    this.#attempt = attempt;
    const { channel, index } = await attempt.opened;
    if (!this.cluster.isKnown && index + 1 < endpoints.length) {
      const others = endpoints.slice(index + 1).map((endpoint) => this.#open(endpoint, token));
      this.#attempt = compareEndpoints(channel, others, this.cluster, this.#ports.clock, startedMs);
      await this.#attempt.channel;
    }
    this.#attempt = null;
    this.addresses.connected(endpoints[index]!, channel.server.nodeId ?? '');
    this.#headStartMs = HEAD_START_MS.later;
    const replaced = this.#channel;
    this.#channel = channel;
    this.cluster.take(channel);
    if (replaced !== null) this.#giveUp(replaced);
    this.#options.onConnected?.();
    return channel;
  }

  #giveUp(replaced: Channel): void {
    const wasSilent = this.#isSilent;
    this.#isSilent = false;
    replaced.onHeard = null;
    if (wasSilent) replaced.retire(true);
    else replaced.end();
    this.#keepUntilClose(replaced);
  }

  #open({ host, port, learnedIn }: Endpoint, token: string): Connecting {
    const memberMs = this.#failedRounds === 1 ? MEMBER_CONNECT_MS.firstRound : MEMBER_CONNECT_MS.later;
    const connectTimeoutMs = Math.min(this.#options.connectTimeoutMs, learnedIn === undefined ? Infinity : memberMs);
    const own = { host, port, token, connectTimeoutMs, onUnresponsive: this.#onUnresponsive };
    return connectWithin(learnedIn ?? this.#options.learnedIn, { ...this.#options, ...this.#ports, ...own });
  }

  #token(): Promise<string> {
    if (this.isClosed) return Promise.resolve('');
    const request = requestToken(this.#options.token, this.#ports.clock, this.#options.connectTimeoutMs);
    this.#attempt = request;
    return request.token;
  }

  pause(failures: number, retryAfterMs = 0): Promise<void> {
    const { backoffMs, maxBackoffMs } = this.#options;
    const { random } = this.#ports;
    // Up to twice as long, so that calls that were refused together don't return together.
    if (retryAfterMs > 0) return this.sleep(retryAfterMs * (1 + random.uint32() / 0x1_0000_0000));
    return this.sleep(backOffMs(random, backoffMs, maxBackoffMs, failures));
  }

  /** Ends early when the pool closes, because the timer would keep the process alive. */
  sleep(delayMs: number): Promise<void> {
    if (this.isClosed) return Promise.resolve();
    return new Promise((resolve) => {
      const wake = (): void => {
        timer.cancel();
        this.#sleepers.delete(wake);
        resolve();
      };
      const timer = this.#ports.clock.setTimer(delayMs, wake);
      this.#sleepers.add(wake);
    });
  }
}

function onlyToPeerOf(avoided: ServerHello, attempt: Connecting): Connecting {
  const channel = attempt.channel.then((opened) => {
    if (!isPeerOf(avoided, opened.server)) throw unavailable(`${opened.endpoint} is no other node of the cluster`);
    return opened;
  });
  return { channel, cancel: (cause) => attempt.cancel(cause) };
}
