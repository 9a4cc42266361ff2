import { xxHash32 } from '../base/hash.js';
import { partitionOf } from '../base/placement.js';
import { encodeRequestFrame, type ResponseFields } from '../encoding/codec/client-protocol.js';
import type { ClientPorts } from './client-ports.js';
import { FollowerReads } from './follower-reads.js';
import { NodeRoute, type NodeName } from './node-route.js';
import type { Channels, EndpointPool, PoolOptions } from './pool.js';
import { UnaryCall } from './unary-call.js';

/** The client fetches a new map with the first call after this time. */
const MAP_AGE_MS = 2_000;
const ASK_MS = 5_000;

type MapAnswer = NonNullable<ResponseFields['clusterMap']>;

/**
 * Sends each call straight to the leader of the key's partition, which a map from the cluster
 * names. That only saves a hop, as any node takes any call. When the leader is unknown, has changed
 * or can't be reached, the call goes to the client's pool, which learns the members from the same map.
 */
export class Leaders {
  readonly #options: PoolOptions;
  readonly #ports: ClientPorts;
  readonly #others: EndpointPool;
  #nodes = new Map<string, NodeRoute>();
  /** The leader of each partition. */
  #leaders: readonly (NodeRoute | null)[] = [];
  /** Set while one node leads all partitions, and has followers. */
  #followerReads: FollowerReads | null = null;
  /** The nodes of `#followerReads`, as text. */
  #followerReadsName = '';
  #askedMs = -Infinity;
  #isAsking = false;
  #isClosed = false;

  constructor(options: PoolOptions, ports: ClientPorts, others: EndpointPool) {
    this.#options = options;
    this.#ports = ports;
    this.#others = others;
  }

  /** The route to the leader of the key's partition. All partitions of one leader share the same object. */
  of(key: Uint8Array, start: number, keyLength: number): Channels {
    this.refresh();
    const { length } = this.#leaders;
    if (length === 0) return this.#others;
    const partition = partitionOf(key, start, keyLength, xxHash32(key, start, keyLength), length);
    return this.#leaders[partition] ?? this.#others;
  }

  /** The route of a linearizable get, which may lead to a follower. */
  ofGet(key: Uint8Array): Channels {
    if (this.#followerReads === null) return this.of(key, 0, key.length);
    this.refresh();
    return this.#followerReads.route(key);
  }

  /** Pings each leader, and closes the connections of those that are silent. */
  suspect(): void {
    for (const node of this.#nodes.values()) node.pool.suspect();
  }

  close(): void {
    this.#isClosed = true;
    this.#followerReads?.close();
    for (const node of this.#nodes.values()) node.pool.close();
  }

  /** Fetches the map in the background, unless it is recent. */
  refresh(): void {
    const nowMs = this.#ports.clock.monotonicMs();
    if (this.#isAsking || nowMs - this.#askedMs < MAP_AGE_MS) return;
    // While all calls go to leaders, nothing reconnects the pool.
    const route = this.#others.ready ? this.#others : this.#leaders.find((node) => node?.pool.ready && node.own);
    const channel = route?.ready;
    if (!route || !channel) return;
    this.#askedMs = nowMs;
    // Nodes before protocol version 1.2 do not know this request.
    if ((channel.server.versionMinor ?? 0) < 2) return;
    this.#isAsking = true;
    const request = {
      isRead: true,
      encode: (id: number) => encodeRequestFrame({ id, clusterMap: {} }),
      decode: ({ clusterMap }: ResponseFields) => clusterMap ?? null,
    };
    const limits = { deadlineMs: ASK_MS, maxAttempts: 1, signal: undefined };
    new UnaryCall<MapAnswer | null>(request, limits, route, this.#ports).promise
      .then((answer) => {
        if (answer !== null && !this.#isClosed) this.#take(answer, channel.server.clusterId ?? '');
      })
      // The old map stays until the next attempt.
      .catch(() => undefined)
      .finally(() => {
        this.#isAsking = false;
      });
  }

  #take({ nodes, leaders, followers }: MapAnswer, clusterId: string): void {
    const before = this.#nodes;
    this.#nodes = new Map();
    const listed = (nodes ?? []).map(({ nodeId, host, port }) => {
      if (!nodeId || !host || !port) return null;
      const name = { nodeId, clusterId, host, port };
      const text = textOf(name);
      const node = before.get(text) ?? this.#newNode(name);
      before.delete(text);
      this.#nodes.set(text, node);
      return node;
    });
    for (const gone of before.values()) gone.pool.close();
    const names = [...this.#nodes.values()].map(({ name }) => name);
    this.#others.addresses.learn(names.map((name) => ({ ...name, learnedIn: clusterId })));
    this.#leaders = (leaders ?? []).map((position) => listed[position - 1] ?? null);
    this.#takeFollowers([...new Set(followers)].flatMap((position) => listed[position - 1]?.name ?? []));
  }

  #takeFollowers(followers: readonly NodeName[]): void {
    const leader = this.#leaders[0] ?? null;
    const spreads = leader !== null && followers.length > 0 && this.#leaders.every((each) => each === leader);
    const name = spreads ? [leader.name, ...followers].map(textOf).join() : '';
    if (name === this.#followerReadsName) return;
    this.#followerReadsName = name;
    this.#followerReads?.close();
    this.#followerReads = null;
    if (!spreads) return;
    const routes = followers.map((follower) => this.#newNode(follower));
    this.#followerReads = new FollowerReads(leader, routes, this.#ports.clock);
  }

  #newNode(node: NodeName): NodeRoute {
    const onRefused = (): void => {
      // Another node leads by now: the next call fetches a new map.
      this.#askedMs = -Infinity;
    };
    return new NodeRoute(node, this.#options, this.#ports, this.#others, onRefused);
  }
}

function textOf({ clusterId, nodeId, host, port }: NodeName): string {
  return `${clusterId} ${nodeId} ${host}:${port}`;
}
