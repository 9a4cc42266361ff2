import type { Channel } from './channel.ts';
import type { ClientPorts } from '../client-ports.ts';
import { unavailable } from '../errors.ts';
import type { Endpoint } from './first-channel.ts';
import { isSameEndpoint } from './known-addresses.ts';
import { EndpointPool, type Channels, type PoolOptions } from './pool.ts';

/** After a refusal, calls for that node go to the given endpoints for this time. */
const AVOID_MS = 1_000;
/**
 * If a node's address leads to another node, the client avoids the address for this time. The cause can be temporary:
 * a DNS cache keeps the former IP address of a pod, which another pod may have received.
 */
const WRONG_NODE_AVOID_MS = 60_000;

/** Calls keep their route for all retries, so a failed node is avoided until their default deadline has passed. */
const FAILED_AVOID_MS = 15_000;

export interface NodeName extends Endpoint {
  readonly nodeId: string;
  readonly clusterId: string;
}

/** The route to one node of the map: a channel to that node if it is connected, otherwise the client's pool. */
export class NodeRoute implements Channels {
  /** The pool whose only endpoint is this node. */
  readonly pool: EndpointPool;
  readonly name: NodeName;
  readonly #ports: ClientPorts;
  readonly #others: EndpointPool;
  readonly #onRefused: () => void;
  #avoidUntilMs: number | null = null;
  #isConnecting = false;

  constructor(name: NodeName, options: PoolOptions, ports: ClientPorts, others: EndpointPool, onRefused: () => void) {
    this.name = name;
    this.#ports = ports;
    const isGiven = options.endpoints.some((endpoint) => isSameEndpoint(endpoint, name));
    const origin = isGiven ? {} : { learnedIn: name.clusterId };
    this.pool = new EndpointPool({ ...options, ...origin, endpoints: [name] }, ports);
    this.#others = others;
    this.#onRefused = onRefused;
  }

  get ready(): Channel | null {
    return this.own ?? this.#others.ready;
  }

  get isClosed(): boolean {
    return this.#others.isClosed;
  }

  /** The channel to this node itself. Without one, this begins to connect, unless the node is being avoided. */
  get own(): Channel | null {
    // Every call comes here, so the clock is read only while the node is avoided.
    if (this.#avoidUntilMs !== null && this.#ports.clock.monotonicMs() < this.#avoidUntilMs) return null;
    this.#avoidUntilMs = null;
    const own = this.pool.ready;
    // The client may have gone on in another cluster since this connection was made.
    if (own !== null && this.pool.cluster.has(own.server)) return own;
    own?.end();
    this.#connect();
    return null;
  }

  /** A call never waits for a connection to this node, because any node can forward the call. */
  connect(): Promise<Channel> {
    return this.#others.connect();
  }

  leave(channel: Channel): void {
    this.#avoidFor(AVOID_MS);
    this.#onRefused();
    if (channel !== this.pool.ready) this.#others.leave(channel);
  }

  /** The node is frozen or cut off. */
  failed(): void {
    this.#avoidFor(FAILED_AVOID_MS);
  }

  #avoidFor(durationMs: number): void {
    this.#avoidUntilMs = Math.max(this.#avoidUntilMs ?? 0, this.#ports.clock.monotonicMs() + durationMs);
  }

  pause(failures: number, retryAfterMs?: number): Promise<void> {
    return this.#others.pause(failures, retryAfterMs);
  }

  #connect(): void {
    if (this.#isConnecting) return;
    this.#isConnecting = true;
    this.pool
      .connect()
      .then((channel) => {
        const { nodeId, clusterId } = channel.server;
        if (nodeId === this.name.nodeId && clusterId === this.name.clusterId) return;
        this.#avoidFor(WRONG_NODE_AVOID_MS);
        const found = `${nodeId} of cluster ${clusterId}`;
        channel.destroy(
          unavailable(`the leader's address belongs to another node: expected ${this.name.nodeId}, found ${found}`),
        );
      })
      .catch(() => undefined)
      .finally(() => {
        this.#isConnecting = false;
      });
  }
}
