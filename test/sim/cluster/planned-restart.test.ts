// All times are simulated, and the nodes tick as in production.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Host } from '../../../sim/cluster/host.ts';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { Prng } from '../../../sim/prng.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { BinaryClient } from '../../../src/client/client.ts';
import { jsonProblem } from '../../../src/encoding/codec/json-scan.ts';
import { TcpServer } from '../../../src/server/api/binary/tcp-server.ts';
import { Metrics } from '../../../src/server/observability/metrics.ts';

const CLIENT_PORT = 9090;
/** A tenth of the shortest election timeout. */
const MAX_WRITE_MS = 100;
/** A write that a removed node can no longer forward is retried at another node, after the client's backoff. */
const MAX_RETRIED_WRITE_MS = 250;
const WRITE_EVERY_MS = 40;
const HAND_OVER_MS = 3000;
/** Long enough for the other nodes to balance leadership twice. */
const NOTICE_MS = 600;
/** Longer than an election timeout, and than the return of a third of 64 partitions. */
const SETTLE_MS = 2500;
const SEEDS = Number(process.env['CAIRN_TEST_SEEDS'] ?? 1);

/** Each node has a client that knows all endpoints and begins at that node. The clients write all the time. */
class World extends StagedCluster {
  readonly #servers = new Map<Host, TcpServer>();
  readonly #clients: BinaryClient[] = [];
  readonly #writes: Promise<void>[] = [];
  readonly #problems: string[] = [];
  /** The node at which each client begins. */
  readonly #firstHosts: Host[] = [];
  #isWriting = true;

  constructor(seed: number, nodes: number, groups: number) {
    const layout = { zones: 'a'.repeat(nodes), roundTripsMs: {}, startsUnnamed: true };
    super(seed, { nodes, groups }, undefined, undefined, layout);
  }

  override async start(): Promise<void> {
    await super.start();
    const { hosts, names, network } = this.cluster;
    for (const [i, host] of hosts.entries()) {
      await this.#serve(host);
      this.#firstHosts.push(host);
      const machine = SimMachine.inWorld(this.scheduler, new Prng(i));
      const endpoints = [...names.slice(i), ...names.slice(0, i)].map((name) => `${name}:${CLIENT_PORT}`);
      const ports = { network: network.attach(`client${i}`, machine), clock: machine.clock, random: machine.random };
      this.#clients.push(new BinaryClient({ endpoints, routing: i === 0 }, ports));
    }
    await this.scheduler.runFor(SETTLE_MS);
    this.#write(0);
    await this.scheduler.runFor(200);
  }

  /** The sum of the terms of all partitions. Each election raises a term. */
  get terms(): number {
    const partitions = Array.from({ length: this.cluster.groups }, (_, partition) => partition);
    return partitions.reduce((sum, each) => sum + this.group(this.cluster.leaderOf(each)!, each).raft.term, 0);
  }

  ledBy(host: Host): number {
    return this.groupsOf(host).filter(({ isServing }) => isServing).length;
  }

  /** Takes the steps of `stop` in main.ts. */
  async stop(host: Host, noticeMs: number): Promise<void> {
    const { node } = host.running!;
    node.localService.drain();
    await this.run(Promise.all([node.host.leadership.handOver(HAND_OVER_MS), this.cluster.sleep(noticeMs)]));
    await this.run(this.#servers.get(host)!.close(HAND_OVER_MS));
    await this.run(node.close());
    this.cluster.kill(host, 'exit');
  }

  async restart(host: Host): Promise<void> {
    await this.run(this.cluster.start(host));
    await this.#serve(host);
  }

  async checkWrites(): Promise<void> {
    this.#isWriting = false;
    await this.run(Promise.all(this.#writes));
    this.cluster.stopAll();
    assert.deepEqual(this.#problems, []);
  }

  async #serve({ name, running }: Host): Promise<void> {
    const { node, machine } = running!;
    const address = { network: this.cluster.network.streams.host(name), host: name, port: CLIENT_PORT };
    const parts = {
      service: node.service,
      clock: machine.clock,
      random: machine.random,
      checkJson: jsonProblem,
      metrics: new Metrics(),
    };
    this.#servers.set(this.host(name), await this.run(TcpServer.listen({ ...address, ...parts })));
  }

  #write(round: number): void {
    if (!this.#isWriting) return;
    const startedMs = this.scheduler.nowMs;
    for (const [i, client] of this.#clients.entries()) {
      const keys = [0, 1].map((each) => `k${round}.${i}.${each}`);
      const isTransaction = round % 4 === i;
      const what = `the ${isTransaction ? 'transaction' : 'put'} of client ${i} at ${Math.round(startedMs)} ms`;
      const written = isTransaction
        ? client.txn({ success: keys.map((put) => ({ put, value: round })) })
        : client.put(keys[0]!, round);
      const onWritten = (): void => {
        const tookMs = this.scheduler.nowMs - startedMs;
        const maxMs = this.#firstHosts[i]!.isGone ? MAX_RETRIED_WRITE_MS : MAX_WRITE_MS;
        if (tookMs > maxMs) this.#problems.push(`${what} took ${Math.round(tookMs)} ms`);
      };
      this.#writes.push(written.then(onWritten, (error) => void this.#problems.push(`${what}: ${String(error)}`)));
    }
    this.scheduler.schedule(WRITE_EVERY_MS, () => this.#write(round + 1));
  }
}

async function forEachSeed(nodes: number, groups: number, story: (world: World) => Promise<void>): Promise<void> {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const world = new World(seed, nodes, groups);
    await world.start();
    await story(world);
    await world.checkWrites();
  }
}

for (const [nodes, groups, noticeMs] of [
  [3, 1, NOTICE_MS],
  [3, 64, NOTICE_MS],
  [5, 1, 0],
  [5, 8, NOTICE_MS],
] as const) {
  test(`Rule planned-stop-pauses-no-write: a restart of 1 of ${nodes} nodes, ${groups} partitions, ${noticeMs} ms of notice`, () =>
    forEachSeed(nodes, groups, async (world) => {
      const leader = world.cluster.leaderOf(0)!;
      const [led, terms] = [world.ledBy(leader), world.terms];
      await world.stop(leader, noticeMs);
      await world.scheduler.runFor(1200);
      assert.equal(world.terms - terms, led, 'each partition of the node has one election');
      await world.restart(leader);
      await world.until('the node leads again', () => world.ledBy(leader) >= led, 2 * SETTLE_MS);
      await world.scheduler.runFor(200);
    }));
}

for (const delayMs of [0, 1, 3]) {
  test(`a node stops ${delayMs} ms after a transfer to it has begun, and no write waits`, () =>
    forEachSeed(3, 1, async (world) => {
      const leader = world.cluster.leaderOf(0)!;
      const successor = world.cluster.hosts.find((host) => host !== leader)!;
      leader.running!.node.host.leadership.give(world.group(leader, 0), successor.name);
      await world.scheduler.runFor(delayMs);
      await world.stop(successor, NOTICE_MS);
    }));
}

for (const groups of [1, 8]) {
  test(`a leader is removed and no write waits: ${groups} partitions`, () =>
    forEachSeed(5, groups, async (world) => {
      const leader = world.cluster.leaderOf(0)!;
      await world.run(world.leave(leader));
      await world.until('the node is gone', () => leader.isGone);
      await world.scheduler.runFor(200);
    }));
}
