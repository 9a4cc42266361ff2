import { xxHash32 } from '../../base/hash.ts';
import type { KeyRange } from '../../base/key-ranges.ts';
import { partitionOf, partitionOfRange } from '../../base/placement.ts';
import { encodeRequestFrame, type ResponseFields } from '../../encoding/codec/client-protocol.ts';
import type { Channel, ServerHello } from './channel.ts';
import type { ClientPorts } from '../client-ports.ts';
import type { MapAnswer } from './failover.ts';
import { NodeRoute, type NodeName } from './node-route.ts';
import type { Channels, EndpointPool, PoolOptions } from './pool.ts';
import { ReplicaNode } from './replica-probes.ts';
import { ReplicaSet, type ScanRoute } from './replica-set.ts';
import { UnaryCall } from '../unary-call.ts';

/** The client fetches a new map with the first call after this time. */
const MAP_AGE_MS = 2_000;
const ASK_MS = 5_000;
/** The key that probes read for a scan from the beginning, because the empty key is invalid. */
const LOWEST_KEY = Uint8Array.of(0);

/**
 * Sends each call straight to the leader of the key's partition, which a map from the cluster
 * names. That only saves a hop, as any node takes any call. When the leader is unknown, has changed
 * or can't be reached, the call goes to the client's pool, which learns the members from the same map.
 * Gets and scans may go to another voter of the partition (see replica-set.ts).
 */
export class Leaders {
  readonly #options: PoolOptions;
  readonly #ports: ClientPorts;
  readonly #others: EndpointPool;
  readonly #onNewRoutes: () => void;
  #nodes = new Map<string, ReplicaNode>();
  /** Null for a partition whose leader is unknown. */
  #partitions: readonly (ReplicaSet | null)[] = [];
  /** The sum of `demand` over all nodes. */
  #demand = 0;
  #askedMs = -Infinity;
  #isAsking = false;
  #isClosed = false;

  constructor(options: PoolOptions, ports: ClientPorts, others: EndpointPool, onNewRoutes: () => void) {
    this.#options = options;
    this.#ports = ports;
    this.#others = others;
    this.#onNewRoutes = onNewRoutes;
  }

  /** The route to the leader of the key's partition. All partitions of one leader share the same object. */
  of(key: Uint8Array, start: number, keyLength: number): Channels {
    return this.#replicasOf(key, start, keyLength)?.leader.route ?? this.#others;
  }

  /** The route of a linearizable get, which may lead to a follower. */
  ofGet(key: Uint8Array): Channels {
    return this.#replicasOf(key, 0, key.length)?.ofGet(key, ++this.#demand / this.#nodes.size) ?? this.#others;
  }

  /** The route of a linearizable scan. Null unless the range lies in one partition whose voters are known. */
  ofScan({ startKey, endKey }: KeyRange): ScanRoute | null {
    const { length } = this.#partitions;
    const partition = length === 1 ? 0 : partitionOfRange(startKey, endKey, length);
    return this.#partitions[partition]?.ofScan(startKey.length > 0 ? startKey : LOWEST_KEY, this.#others) ?? null;
  }

  #replicasOf(key: Uint8Array, start: number, keyLength: number): ReplicaSet | null {
    this.refresh();
    const { length } = this.#partitions;
    const partition = length <= 1 ? 0 : partitionOf(key, start, keyLength, xxHash32(key, start, keyLength), length);
    return this.#partitions[partition] ?? null;
  }

  /** Pings each leader, and closes the connections of those that are silent. */
  suspect(): void {
    for (const node of this.#nodes.values()) node.route.pool.suspect();
  }

  close(): void {
    this.#isClosed = true;
    // A read after this must not start a probe.
    this.#partitions = [];
    for (const node of this.#nodes.values()) node.close();
  }

  /** Fetches the map in the background, unless it is recent. */
  refresh(): void {
    const nowMs = this.#ports.clock.monotonicMs();
    if (this.#isAsking || nowMs - this.#askedMs < MAP_AGE_MS) return;
    // While all calls go to leaders, nothing reconnects the pool.
    const route = this.#others.ready ? this.#others : this.#connectedLeader();
    const channel = route?.ready;
    if (!route || !channel) return;
    this.#askedMs = nowMs;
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

  #connectedLeader(): NodeRoute | undefined {
    return this.#partitions.find((each) => each?.leader.route.pool.ready && each.leader.route.own)?.leader.route;
  }

  /** The channel that carries the writes for this node, if there is one. */
  channelTo({ nodeId }: ServerHello): Channel | null {
    return [...this.#nodes.values()].find(({ route }) => route.name.nodeId === nodeId)?.route.pool.current ?? null;
  }

  /** Another node has reported with `map` that this node is frozen or cut off. */
  leave({ nodeId, clusterId }: ServerHello, map: MapAnswer): void {
    this.#take(map, clusterId ?? '');
    for (const { route } of this.#nodes.values()) if (route.name.nodeId === nodeId) route.failed();
  }

  #take(map: MapAnswer, clusterId: string): void {
    const [before, formerPartitions] = [this.#nodes, this.#partitions];
    this.#nodes = new Map();
    const listed = (map.nodes ?? []).map(({ nodeId, host, port }) => {
      if (!nodeId || !host || !port) return null;
      const name = { nodeId, clusterId, host, port };
      const text = textOf(name);
      const node = before.get(text) ?? new ReplicaNode(() => this.#newRoute(name), this.#ports.clock);
      node.demand >>>= 1;
      before.delete(text);
      this.#nodes.set(text, node);
      return node;
    });
    for (const gone of before.values()) {
      gone.close();
      for (const node of this.#nodes.values()) node.forget(gone.route);
    }
    this.#demand = [...this.#nodes.values()].reduce((sum, { demand }) => sum + demand, 0);
    const names = [...this.#nodes.values()].map(({ route }) => route.name);
    this.#others.addresses.learn(names.map((name) => ({ ...name, learnedIn: clusterId })));
    this.#partitions = (map.leaders ?? []).map((position, partition) => {
      const leader = listed[position - 1];
      const voters = [...new Set(map.voters?.[partition]?.nodes)].flatMap((voter) => listed[voter - 1] ?? []);
      return leader ? new ReplicaSet(leader, voters) : null;
    });
    const isSame = this.#partitions.every((each, i) => each?.leader === formerPartitions[i]?.leader);
    if (!isSame || this.#partitions.length !== formerPartitions.length) this.#onNewRoutes();
  }

  #newRoute(node: NodeName): NodeRoute {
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
