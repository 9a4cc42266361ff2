import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../sim/prng.js';
import { BinaryClient } from '../../src/client/client.js';
import type { ClientOptions } from '../../src/client/options.js';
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
import { keyOfEachPartition } from '../integration/partition-keys.js';
import { uniform } from '../../sim/ports/delay.js';
import { Scheduler } from '../../sim/ports/scheduler.js';
import { SimClock } from '../../sim/ports/sim-clock.js';
import { SimNetwork } from '../../sim/ports/sim-network.js';
import { SimRandom } from '../../sim/ports/sim-random.js';

const PORT = 9090;
const ZONE_A = ['a1', 'a2', 'a3'];
const NODES = [...ZONE_A, 'b1'];
/** One for each node of zone a, which leads them. */
const KEYS = keyOfEachPartition('key:', ZONE_A.length);

/** A client with default options, 150 ms away from nodes that acknowledge every put. Time is simulated. */
class World {
  readonly scheduler = new Scheduler(new Prng(1));
  readonly client: BinaryClient;
  /** The node that got each put. */
  readonly writers: string[] = [];
  /** The node that got each hello. */
  readonly greeted: string[] = [];
  readonly network = new SimNetwork({
    scheduler: this.scheduler,
    prng: new Prng(2),
    link: { latency: uniform(74, 76) },
    connectTimeoutMs: 5000,
  });

  /** The nodes' ends of the open connections. */
  readonly connections = new Set<Connection>();
  /** The time that a node takes for each response after the hello. */
  delayMs = 0;

  constructor(options: Partial<ClientOptions> = {}) {
    for (const node of NODES) void this.network.host(node).listen(node, PORT, (each) => this.#serve(node, each));
    this.client = new BinaryClient(
      { endpoints: NODES.map((node) => `${node}:${PORT}`), ...options },
      { network: this.network.host('client'), clock: new SimClock(this.scheduler), random: new SimRandom(3) },
    );
  }

  /** Writes one key after the other. Returns the time that it took. */
  async writeEach(): Promise<number> {
    const startedMs = this.scheduler.nowMs;
    for (const key of KEYS) await this.scheduler.run(this.client.put(key, 1));
    return this.scheduler.nowMs - startedMs;
  }

  cutZoneA(): void {
    for (const node of ZONE_A) this.network.partition('client', node);
  }

  /** Acts like a NAT gateway that forgets the open connections without a reset. */
  dropConnections(): void {
    for (const connection of this.connections) connection.onData = () => undefined;
  }

  #serve(node: string, connection: Connection): void {
    this.connections.add(connection);
    connection.onEnd = connection.onClose = () => void this.connections.delete(connection);
    const frames = new FrameSplitter(DEFAULT_MAX_FRAME_BYTES);
    connection.onData = (chunk) => {
      frames.push(chunk);
      while (frames.next()) {
        const request = decodeRequest(frames.bytes, frames.start, frames.end);
        const respond = (): void =>
          connection.write(encodeResponseFrame({ id: request.id, ...this.#answer(node, request) }));
        if (request.hello || this.delayMs === 0) respond();
        else new SimClock(this.scheduler).setTimer(this.delayMs, respond);
      }
    };
  }

  #answer(nodeId: string, { hello, clusterMap, put, range }: Request): ResponseFields {
    if (hello) {
      this.greeted.push(nodeId);
      return { hello: { magic: PROTOCOL_MAGIC, versionMajor: PROTOCOL_MAJOR, versionMinor: PROTOCOL_MINOR, nodeId } };
    }
    if (clusterMap) {
      return { clusterMap: { nodes: ZONE_A.map((host) => ({ nodeId: host, host, port: PORT })), leaders: [1, 2, 3] } };
    }
    if (range) return { rangePage: { revision: 1, done: true } };
    if (!put) return { ping: {} };
    return { put: { revision: this.writers.push(nodeId) } };
  }
}

test('a client that has connections to all nodes of a zone leaves them together when they fall silent', async () => {
  const world = new World();
  for (let round = 0; round < 4; round++) await world.writeEach();
  assert.deepEqual(world.writers.slice(-3), ZONE_A);
  world.cutZoneA();
  const tookMs = await world.writeEach();
  assert.deepEqual(world.writers.slice(-3), ['b1', 'b1', 'b1']);
  assert.ok(tookMs < 5000, `${tookMs} ms`);
});

test('a new client does not wait for the time-out of each endpoint that drops packets', async () => {
  const world = new World();
  world.cutZoneA();
  await world.scheduler.run(world.client.connect());
  assert.deepEqual(world.greeted, ['b1']);
  assert.ok(world.scheduler.nowMs < 4000, `${world.scheduler.nowMs} ms`);
});

test('a new client connects only to its first endpoint, also when that is far away', async () => {
  const world = new World();
  await world.scheduler.run(world.client.connect());
  await world.scheduler.runFor(10_000);
  assert.deepEqual(world.greeted, ['a1']);
});

test('one silent leader costs no connection to the nodes that answer their pings', async () => {
  const world = new World();
  for (let round = 0; round < 4; round++) await world.writeEach();
  const greeted = [...world.greeted];
  world.network.partition('client', 'a2');
  await world.writeEach();
  assert.deepEqual(world.writers.slice(-3), ['a1', 'a1', 'a3']);
  assert.deepEqual(world.greeted, greeted);
});

test('a client that closes while it connects to several endpoints gives all of them up', async () => {
  const world = new World();
  world.cutZoneA();
  const refused = assert.rejects(world.client.connect(), /the client was closed/);
  await world.scheduler.runFor(1500);
  await world.scheduler.run(Promise.all([world.client.close(), refused]));
  world.network.heal();
  await world.scheduler.runFor(10_000);
  assert.deepEqual(world.greeted, []);
});

async function behindProxy(options: Partial<ClientOptions> = {}): Promise<World> {
  const world = new World({ endpoints: [`a1:${PORT}`], routing: false, ...options });
  await world.writeEach();
  return world;
}

test('a client with one endpoint replaces a dropped connection as quickly as a client with two', async () => {
  for (const endpoints of [[`a1:${PORT}`], [`a1:${PORT}`, `a2:${PORT}`]]) {
    const world = await behindProxy({ endpoints, deadlineMs: 4000 });
    const { client, scheduler } = world;
    await scheduler.runFor(60_000);
    world.dropConnections();
    await scheduler.run(Promise.all([client.put('a', 1), client.ping(), client.count()]));
    assert.deepEqual([world.greeted.length, world.connections.size], [2, 1]);
  }
});

test('calls outlast a slow only node, with at most one new connection', async () => {
  for (const maxAttempts of [1, 100]) {
    const world = await behindProxy({ maxAttempts });
    world.delayMs = 8000;
    await world.scheduler.run(Promise.all([world.client.put('a', 1), world.client.count()]));
    assert.equal(world.greeted.length, maxAttempts === 1 ? 1 : 2);
  }
});

test('a call that waits on a dropped connection holds up neither later calls nor close', async () => {
  const world = await behindProxy({ maxAttempts: 1 });
  world.dropConnections();
  const ended = assert.rejects(world.client.count(), /the client was closed/);
  await world.scheduler.runFor(4000);
  await world.writeEach();
  await world.scheduler.run(Promise.all([world.client.close(), ended]));
});

test('a large write, and a write that nodes do not deduplicate, are not sent again beside a silent connection', async () => {
  const writes: ((client: BinaryClient) => Promise<unknown>)[] = [
    (client) => client.put('a', 'x'.repeat(100_000)),
    (client) => client.deleteMany({ prefix: 'a', filter: { n: 1 } }),
    (client) => client.setSchema('a', {}),
  ];
  for (const write of writes) {
    const world = await behindProxy();
    await world.scheduler.runFor(1000);
    world.dropConnections();
    await assert.rejects(world.scheduler.run(write(world.client)), { code: 'deadline_exceeded' });
    assert.equal(world.greeted.length, 1);
  }
});
