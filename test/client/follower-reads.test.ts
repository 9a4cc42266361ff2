import assert from 'node:assert/strict';
import { test } from 'node:test';
import { uniform } from '../../sim/ports/delay.js';
import { Scheduler } from '../../sim/ports/scheduler.js';
import { SimClock } from '../../sim/ports/sim-clock.js';
import { SimNetwork } from '../../sim/ports/sim-network.js';
import { SimRandom } from '../../sim/ports/sim-random.js';
import { Prng } from '../../sim/prng.js';
import { BinaryClient } from '../../src/client/client.js';
import { BUSY_CALLS, STALL_MS } from '../../src/client/follower-reads.js';
import {
  decodeRequest,
  DEFAULT_MAX_FRAME_BYTES,
  encodeResponseFrame,
  PROTOCOL_MAGIC,
  PROTOCOL_MAJOR,
  PROTOCOL_MINOR,
  type Request,
  type ResponseFields,
} from '../../src/encoding/codec/client-protocol.js';
import { FrameSplitter } from '../../src/encoding/codec/frame.js';
import type { Connection } from '../../src/ports/network.js';

const PORT = 9090;
const NODES = ['n1', 'n2', 'n3'];
const BUSY_CALLERS = 3 * BUSY_CALLS;
const GET_MS = 20;

/** Three nodes, of which n1 leads the only partition. Each get returns the name of its node. Time is simulated. */
class World {
  readonly scheduler = new Scheduler(new Prng(1));
  readonly clock = new SimClock(this.scheduler);
  readonly network = new SimNetwork({
    scheduler: this.scheduler,
    prng: new Prng(2),
    link: { latency: uniform(0.1, 0.2) },
    connectTimeoutMs: 5000,
  });
  readonly client: BinaryClient;
  map = { leaders: [1], followers: [2, 3] };
  /** The nodes that need another time than GET_MS for a get. */
  readonly getMs = new Map<string, number>();
  readonly refusing = new Set<string>();
  /** Includes probes. */
  receivedGets = 0;
  slowestGetMs = 0;

  constructor(options: { maxAttempts?: number } = {}) {
    for (const node of NODES) void this.network.host(node).listen(node, PORT, (each) => this.#serve(node, each));
    const ports = { network: this.network.host('client'), clock: this.clock, random: new SimRandom(3) };
    this.client = new BinaryClient({ endpoints: [`n1:${PORT}`], ...options }, ports);
  }

  /** Reads in closed loops, and returns the number of results from each node. */
  async read(callers: number, durationMs = 400): Promise<number[]> {
    const counts = NODES.map(() => 0);
    const endMs = this.scheduler.nowMs + durationMs;
    const readUntilEnd = async (): Promise<void> => {
      while (this.scheduler.nowMs < endMs) {
        const startedMs = this.scheduler.nowMs;
        counts[NODES.indexOf((await this.client.get<string>('key'))!.value)]!++;
        this.slowestGetMs = Math.max(this.slowestGetMs, this.scheduler.nowMs - startedMs);
      }
    };
    await this.scheduler.run(Promise.all(Array.from({ length: callers }, readUntilEnd)));
    return counts;
  }

  /** The nodes that serve reads of a busy client. */
  async readers(durationMs?: number): Promise<string[]> {
    const counts = await this.read(BUSY_CALLERS, durationMs);
    return NODES.filter((_, i) => counts[i]! > 0);
  }

  #serve(node: string, connection: Connection): void {
    const frames = new FrameSplitter(DEFAULT_MAX_FRAME_BYTES);
    connection.onData = (chunk) => {
      frames.push(chunk);
      while (frames.next()) {
        const request = decodeRequest(frames.bytes, frames.start, frames.end);
        const frame = encodeResponseFrame({ id: request.id, ...this.#answer(node, request) });
        this.clock.setTimer(request.get ? (this.getMs.get(node) ?? GET_MS) : 0, () => connection.write(frame));
      }
    };
  }

  #answer(nodeId: string, { hello, clusterMap, get }: Request): ResponseFields {
    const version = { versionMajor: PROTOCOL_MAJOR, versionMinor: PROTOCOL_MINOR };
    if (hello) return { hello: { magic: PROTOCOL_MAGIC, ...version, nodeId, clusterId: 'cluster' } };
    if (clusterMap) {
      return { clusterMap: { nodes: NODES.map((host) => ({ nodeId: host, host, port: PORT })), ...this.map } };
    }
    if (!get) return { ping: {} };
    this.receivedGets++;
    if (this.refusing.has(nodeId)) return { error: { code: 'unavailable', message: 'no leader is known' } };
    return { get: { revision: 1, value: Buffer.from(JSON.stringify(nodeId)) } };
  }
}

test('a busy client spreads its gets evenly over the only leader and its followers', async () => {
  const world = new World();
  await world.readers();
  const counts = await world.read(BUSY_CALLERS);
  assert.ok(Math.max(...counts) < 1.2 * Math.min(...counts), counts.join());
});

test('a client with few calls in flight reads from the leader, and sends no probes', async () => {
  const world = new World();
  await world.readers();
  await world.scheduler.runFor(200);
  world.receivedGets = 0;
  const counts = await world.read(BUSY_CALLS);
  assert.deepEqual(counts, [world.receivedGets, 0, 0]);
});

test('a follower that is much slower than the leader gets no reads, until it is fast', async () => {
  for (const slowMs of [2 * GET_MS, 2 * STALL_MS]) {
    const world = new World();
    world.getMs.set('n3', slowMs);
    assert.deepEqual(await world.readers(), ['n1', 'n2']);
    world.getMs.clear();
    assert.deepEqual(await world.readers(600), NODES);
  }
});

test('a follower that becomes slow loses its reads', async () => {
  const world = new World();
  assert.deepEqual(await world.readers(), NODES);
  world.getMs.set('n2', 2 * GET_MS);
  await world.readers();
  assert.deepEqual(await world.readers(), ['n1', 'n3']);
});

test('the reads at a follower that falls silent move to the leader, long before a ping would fail', async () => {
  const world = new World();
  await world.readers();
  world.network.partition('client', 'n2');
  assert.deepEqual(await world.readers(), ['n1', 'n3']);
  assert.ok(world.slowestGetMs > STALL_MS && world.slowestGetMs < 3 * STALL_MS, `${world.slowestGetMs} ms`);
});

test('the leader serves the gets that a follower refuses', async () => {
  const world = new World({ maxAttempts: 2 });
  await world.readers();
  world.refusing.add('n3');
  assert.deepEqual(await world.readers(), ['n1', 'n2']);
});

test('a client that may not retry reads from the leader', async () => {
  assert.deepEqual(await new World({ maxAttempts: 1 }).readers(), ['n1']);
});

test('gets go only to the leader and the followers of the current map', async () => {
  const world = new World();
  await world.readers();
  world.map = { leaders: [2], followers: [3] };
  await world.scheduler.runFor(2000);
  await world.readers();
  assert.deepEqual(await world.readers(), ['n2', 'n3']);
});

test('followers get no reads if several nodes lead', async () => {
  const world = new World();
  world.map = { leaders: [1, 2], followers: [3] };
  assert.ok(!(await world.readers()).includes('n3'));
});
