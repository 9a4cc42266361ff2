// A cluster can keep every safety rule and still be useless, because its healthy nodes wait for a faulty node.
//
// This checker sends requests of every kind to the healthy nodes, at a fixed rate and without retries. Each request
// must succeed within a bound (rule healthy-majority-serves). standing/availability.ts makes a weaker demand, which
// also holds while random faults overlap.

import assert from 'node:assert/strict';
import { hashKey } from '../../src/database/commands/key.ts';
import { keyAfter } from '../../src/database/reads/user-keys.ts';
import { parseQuery } from '../../src/encoding/json/query/parse-request.ts';
import type { Node } from '../../src/server/node/node.ts';
import { askTransaction } from '../cluster/client-transaction.ts';
import type { Host } from '../cluster/host.ts';
import { arriving } from '../cluster/sim-client.ts';
import type { StagedCluster } from '../cluster/staged-cluster.ts';
import { keyIn } from '../cluster/zones/key-in.ts';
import { put } from '../writing.ts';

const PREFIX = 'available:';
const RANGE = { startKey: Buffer.from(PREFIX), endKey: Buffer.from(`${PREFIX}~`) };
/** The longest that a request of a burst may take. */
const BURST_MS = 5000;
const LEASE = { ID: 0x7a11n, TTL: 3600 };

/** Rejects unless the node serves the request. Consecutive rounds use consecutive partitions. */
type Request = (node: Node, round: number) => Promise<void>;

const REQUESTS = {
  async get(node, round) {
    const { service } = node;
    await service.get(hashKey(Buffer.from(keyOf(node, 'put', round + 1)), service.partitionCount), { at: 0 });
  },
  put: (node, round) => mustPut(node, keyOf(node, 'put', round)),
  async range({ service }) {
    const scan = await service.openScan({ ...RANGE, reverse: false, keysOnly: false, at: 0 });
    await scan.read(10, 1 << 20, () => undefined).finally(() => scan.close());
  },
  async transaction(node, round) {
    const writes = [0, 1].map((i) => ({ key: keyOf(node, `txn${round}.${i}`, round + i), value: 'v' }));
    const { kind } = await askTransaction(node.service, { compares: [], reads: [], writes });
    assert.ok(kind === 'committed', `its outcome is "${kind}"`);
  },
  async watch(node, round) {
    const key = Buffer.from(keyOf(node, 'watch', round));
    const ranges = [{ startKey: key, endKey: keyAfter(key) }];
    const watch = await node.service.openWatch({ ranges, since: 0, withState: false, withPrevious: false });
    try {
      await mustPut(node, key);
      for (let news = await watch.next(); news?.kind !== 'changes'; news = await watch.next())
        assert.ok(news !== null, 'the watch ended before it delivered the change');
    } finally {
      watch.close();
    }
  },
  async query({ service }) {
    await service.query(parseQuery(Buffer.from(JSON.stringify({ prefix: PREFIX, limit: 10 }))), {});
  },
  async lease({ etcd }) {
    assert.equal((await etcd.leases(null).keepAlive(LEASE)).TTL, LEASE.TTL);
  },
  async readiness({ service }) {
    const { ready, checks } = service.readiness();
    assert.ok(ready, checks.find(({ ok }) => !ok)?.detail);
  },
} satisfies Record<string, Request>;

export type RequestKind = keyof typeof REQUESTS;

const ALL_KINDS = Object.keys(REQUESTS) as RequestKind[];
/** The kinds that append nothing to a log. */
export const READ_KINDS: readonly RequestKind[] = ['get', 'range', 'query', 'lease', 'readiness'];

export interface AvailabilityDemand {
  /** The nodes that must serve. */
  readonly hosts: readonly Host[];
  readonly durationMs: number;
  /** The longest that one request may take. Default: 1,000. */
  readonly boundMs?: number;
  /** The time between two rounds, in which each node gets one request of each kind. Default: 230. */
  readonly intervalMs?: number;
  readonly kinds?: readonly RequestKind[];
  /** The rule that a failure violates. Default: healthy-majority-serves. */
  readonly rule?: string;
}

export interface Served {
  /** Describes each request that failed or exceeded the bound. */
  readonly failures: string[];
  /** The durations of the other requests, in simulated time. */
  readonly durationsMs: Map<RequestKind, number[]>;
}

type World = Pick<StagedCluster, 'scheduler' | 'run'>;

export class AvailabilityChecker {
  readonly #world: World;
  #round = 0;

  /** Requests of the kind `lease` need `open`. */
  constructor(world: World) {
    this.#world = world;
  }

  /** Enables the etcd keyspace and grants a lease. The cluster must be running, without a fault. */
  static async open(world: StagedCluster): Promise<AvailabilityChecker> {
    const { etcd } = world.cluster.hosts[0]!.running!.node;
    await world.run(etcd.keyspace.enable());
    await world.run(etcd.leases(null).grant(LEASE));
    return new AvailabilityChecker(world);
  }

  /** Runs the simulation under requests, and throws unless all of them succeed within the bound. */
  async check(demand: AvailabilityDemand): Promise<Served> {
    const served = await this.load(demand);
    const { failures } = served;
    const examples = failures.slice(0, 5).join('; ');
    const { rule = 'healthy-majority-serves' } = demand;
    assert.ok(failures.length === 0, `Rule ${rule}: ${failures.length} requests failed: ${examples}`);
    return served;
  }

  /** Sends `count` requests of each kind to each node at the same instant, and throws unless all of them succeed. */
  async checkBurst(hosts: readonly Host[], kinds: readonly RequestKind[], count: number): Promise<void> {
    const served: Served = { failures: [], durationsMs: new Map(kinds.map((kind) => [kind, []])) };
    const requests: Promise<void>[] = [];
    for (let i = 0; i < count; i++) {
      this.#round++;
      for (const host of hosts) for (const kind of kinds) requests.push(this.#request(host, kind, BURST_MS, served));
    }
    await this.#world.run(Promise.all(requests));
    const { failures } = served;
    assert.ok(failures.length === 0, `Rule busy-nodes-queue: ${failures.length} requests failed: ${failures[0]}`);
  }

  /** Runs the simulation under requests that may fail. */
  load(demand: AvailabilityDemand): Promise<Served> {
    return this.#world.run(this.send(demand));
  }

  /** Sends the requests while the caller runs the simulation. */
  async send(demand: AvailabilityDemand): Promise<Served> {
    const { hosts, durationMs, boundMs = 1000, intervalMs = 230, kinds = ALL_KINDS } = demand;
    const { scheduler } = this.#world;
    const served: Served = { failures: [], durationsMs: new Map(kinds.map((kind) => [kind, []])) };
    const requests: Promise<void>[] = [];
    const endMs = scheduler.nowMs + durationMs;
    while (scheduler.nowMs < endMs) {
      this.#round++;
      for (const host of hosts) for (const kind of kinds) requests.push(this.#request(host, kind, boundMs, served));
      await scheduler.sleep(intervalMs);
    }
    await Promise.all(requests);
    return served;
  }

  async #request({ name, running }: Host, kind: RequestKind, boundMs: number, served: Served): Promise<void> {
    const { scheduler } = this.#world;
    const sentMs = scheduler.nowMs;
    const round = this.#round;
    try {
      assert.ok(running !== null, 'the node is down');
      const timeout = scheduler.sleep(boundMs).then(() => 'late');
      const outcome = await Promise.race([arriving(running, () => REQUESTS[kind](running.node, round)), timeout]);
      assert.ok(outcome !== 'late', `no response within ${boundMs} ms`);
      served.durationsMs.get(kind)!.push(scheduler.nowMs - sentMs);
    } catch (error) {
      served.failures.push(`${kind} at ${name}, sent at ${sentMs.toFixed(0)} ms: ${(error as Error).message}`);
    }
  }
}

function keyOf({ service: { nodeId, partitionCount } }: Node, name: string, round: number): string {
  return keyIn(round % partitionCount, partitionCount, `${PREFIX}${nodeId}:${name}:`);
}

async function mustPut({ service }: Node, key: string | Uint8Array): Promise<void> {
  const { error } = await put(service, key, '"v"');
  if (error !== null) throw error;
}
