import assert from 'node:assert/strict';
import type { Host } from '../../../../sim/cluster/host.ts';
import { ROOMY, StagedCluster } from '../../../../sim/cluster/staged-cluster.ts';
import { drawSwarm, type Swarm } from '../../../../sim/cluster/swarm.ts';
import { Prng } from '../../../../sim/prng.ts';
import type { CairnError } from '../../../../src/base/errors.ts';
import type { Identity } from '../../../../src/database/access/identity.ts';
import type { Outgoing, RequestHandler, ResponseStream } from '../../../../src/database/etcd/streams.ts';
import { decodedResponse } from '../../../../src/database/etcd/watch/events.ts';
import type {
  RequestOp,
  WatchCreateRequest,
  WatchRequest,
  WatchResponse,
} from '../../../../src/encoding/codec/etcd-messages.ts';
import { decodeEtcd, encodeEtcd, type Fields } from '../../../../src/encoding/codec/etcd-protocol.ts';

const text = (bytes: Uint8Array) => Buffer.from(bytes).toString();
export const span = (key: string, end = '') => ({ key: Buffer.from(key), rangeEnd: Buffer.from(end) });
export const ALL = span('', '\0');
export const put = (key: string, value = '1', lease = 0n) => ({
  requestPut: { key: Buffer.from(key), value: Buffer.from(value), lease },
});
export const remove = (key: string, end = '') => ({ requestDeleteRange: span(key, end) });
export const nodeOf = (host: Host) => host.running!.node;

/** The client of one stream. It checks each response against the assumptions of etcd's Go client. */
export class WatchClient implements ResponseStream<WatchResponse> {
  readonly responses: WatchResponse[] = [];
  readonly violations: string[] = [];
  readonly handler: RequestHandler<WatchRequest>;
  isOpen = true;
  error: CairnError | null = null;
  resume = (): void => undefined;
  #paused: Promise<void> | null = null;
  /** By watch id: the revision after which the client would resume. */
  readonly #reached = new Map<number, number>();

  constructor(host: Host, identity: Identity | null) {
    this.handler = nodeOf(host).etcd.watchStream(identity, this);
  }

  send(outgoing: Outgoing<WatchResponse>): void {
    const fields = decodedResponse(outgoing);
    const response = decodeEtcd('WatchResponse', encodeEtcd('WatchResponse', fields));
    this.#check(response, this.responses.at(-1));
    this.responses.push(response);
  }

  #check({ watchId, created, canceled, fragment, events, header }: WatchResponse, last?: WatchResponse): void {
    if (last?.fragment && last.watchId !== watchId) this.violations.push('a response between fragments');
    if (canceled) return void this.#reached.delete(watchId);
    if (created) return void this.#reached.set(watchId, 0);
    const lowest = events.length > 0 ? events[0]!.kv.modRevision - 1 : header.revision;
    for (const id of watchId === -1 ? this.#reached.keys() : [watchId]) {
      if (!(lowest >= this.#reached.get(id)!)) this.violations.push('a revision went back');
      if (!fragment) this.#reached.set(id, header.revision);
    }
  }

  whenWritable(): Promise<void> | null {
    return this.#paused;
  }

  end(error: CairnError | null): void {
    this.isOpen = false;
    this.error = error;
    this.handler.close();
  }

  pause(): void {
    this.#paused = new Promise((resolve) => {
      this.resume = () => {
        this.#paused = null;
        resolve();
      };
    });
  }

  /** Resolves with the responses that were sent while the request was handled. */
  async request(fields: Fields<WatchRequest>): Promise<WatchResponse[]> {
    const before = this.responses.length;
    await this.handler.receive(decodeEtcd('WatchRequest', encodeEtcd('WatchRequest', fields)));
    return this.responses.slice(before);
  }

  async create(createRequest: Fields<WatchCreateRequest>): Promise<WatchResponse> {
    return (await this.request({ createRequest })).find(({ created }) => created)!;
  }

  async progress(): Promise<number | undefined> {
    return (await this.request({ progressRequest: {} })).find(({ watchId }) => watchId === -1)?.header.revision;
  }

  of(id: number): WatchResponse[] {
    return this.responses.filter(({ watchId, created }) => watchId === id && !created);
  }

  events(id = 0) {
    return this.of(id).flatMap(({ events }) => events);
  }

  /** A put is `key=value`, and a deletion is `-key`. */
  story(id = 0): string[] {
    return this.events(id).map(({ type, kv }) =>
      type === 0 ? `${text(kv.key)}=${text(kv.value)}` : `-${text(kv.key)}`,
    );
  }
}

/** A simulated cluster with one partition and an enabled keyspace. */
export class WatchWorld extends StagedCluster {
  readonly #clients: WatchClient[] = [];

  static async play(nodes: number, limits: Partial<Swarm['limits']>, scenario: (world: WatchWorld) => Promise<void>) {
    const workload = { ...drawSwarm(new Prng(1)).workload, longestValueBytes: 14_000, longestBatch: 4 };
    const shape = { nodes, groups: 1, workload, limits: { ...ROOMY, historyWindowMs: 600_000, ...limits } };
    const world = new WatchWorld(1, shape);
    try {
      await world.start();
      await world.scheduler.runFor(2000);
      await world.run(world.etcd.keyspace.enable());
      await world.run(scenario(world));
      assert.deepEqual(
        world.#clients.flatMap(({ violations }) => violations),
        [],
      );
    } finally {
      world.cluster.stopAll();
    }
  }

  get leader(): Host {
    return this.cluster.leaderOf(0)!;
  }

  get follower(): Host {
    return this.cluster.hosts.find((host) => this.group(host, 0).role === 'follower')!;
  }

  get withoutReplica(): Host {
    return this.cluster.hosts.find((host) => !this.group(host, 0).isPresent)!;
  }

  get etcd() {
    return nodeOf(this.leader).etcd;
  }

  connect(host = this.leader, identity: Identity | null = null): WatchClient {
    this.#clients.push(new WatchClient(host, identity));
    return this.#clients.at(-1)!;
  }

  async write(...success: Fields<RequestOp>[]): Promise<number> {
    const { header } = await this.etcd.kv(null).txn(decodeEtcd('TxnRequest', encodeEtcd('TxnRequest', { success })));
    return header.revision;
  }

  async compactTables(): Promise<void> {
    await Promise.all(this.cluster.hosts.map((host) => nodeOf(host).engine.compact()));
  }
}
