import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../sim/prng.js';
import { BinaryClient } from '../../src/client/client.js';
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

  constructor() {
    for (const node of NODES) void this.network.host(node).listen(node, PORT, (each) => this.#serve(node, each));
    this.client = new BinaryClient(
      { endpoints: NODES.map((node) => `${node}:${PORT}`) },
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

  #serve(node: string, connection: Connection): void {
    const frames = new FrameSplitter(DEFAULT_MAX_FRAME_BYTES);
    connection.onData = (chunk) => {
      frames.push(chunk);
      while (frames.next()) {
        const request = decodeRequest(frames.bytes, frames.start, frames.end);
        connection.write(encodeResponseFrame({ id: request.id, ...this.#answer(node, request) }));
      }
    };
  }

  #answer(nodeId: string, { hello, clusterMap, put }: Request): ResponseFields {
    if (hello) {
      this.greeted.push(nodeId);
      return { hello: { magic: PROTOCOL_MAGIC, versionMajor: PROTOCOL_MAJOR, versionMinor: PROTOCOL_MINOR, nodeId } };
    }
    if (clusterMap) {
      return { clusterMap: { nodes: ZONE_A.map((host) => ({ nodeId: host, host, port: PORT })), leaders: [1, 2, 3] } };
    }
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
