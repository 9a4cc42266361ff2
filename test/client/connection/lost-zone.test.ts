import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { BinaryClient } from '../../../src/client/client.ts';
import type { ClientOptions } from '../../../src/client/options.ts';
import { answerNotKept } from '../../../src/database/writes/idempotency/recorded-answer.ts';
import {
  decodeRequest,
  DEFAULT_MAX_FRAME_BYTES,
  encodeResponseFrame,
  errorToWire,
  PROTOCOL_MAGIC,
  PROTOCOL_MAJOR,
  PROTOCOL_MINOR,
  type Request,
  type ResponseFields,
} from '../../../src/encoding/codec/client-protocol.ts';
import { FrameSplitter } from '../../../src/encoding/codec/frame.ts';
import type { Connection } from '../../../src/ports/network.ts';
import { keyOfEachPartition } from '../../integration/partition-keys.ts';
import { uniform } from '../../../sim/ports/delay.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { SimClock } from '../../../sim/ports/sim-clock.ts';
import { SimNetwork } from '../../../sim/ports/sim-network.ts';
import { SimRandom } from '../../../sim/ports/sim-random.ts';

const PORT = 9090;
const WITNESS_IDLE_MS = 31_000;
const ZONE_A = ['a1', 'a2', 'a3'];
const NODES = [...ZONE_A, 'b1'];
/** One for each node of zone a, which leads them. */
const KEYS = keyOfEachPartition('key:', ZONE_A.length);
const NOT_KEPT = errorToWire(answerNotKept('its result is too large'));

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
  /** While the nodes are paused, this has the chunks that they have not read. */
  #unread: (() => void)[] | null = null;
  /** The nodes execute the requests of these connections, but their responses are held up. */
  readonly #heldUp = new Map<Connection, Uint8Array[]>();
  /** How often a transaction has arrived. Only the first response has the result, as for a large result. */
  txnCount = 0;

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

  pause(): void {
    this.#unread = [];
  }

  resume(): void {
    const unread = this.#unread!;
    this.#unread = null;
    for (const read of unread) read();
  }

  /** Returns a function that delivers the responses. */
  holdUpResponses(): () => void {
    for (const connection of this.connections) this.#heldUp.set(connection, []);
    return () => {
      for (const [connection, frames] of this.#heldUp) for (const frame of frames) connection.write(frame);
      this.#heldUp.clear();
    };
  }

  #serve(node: string, connection: Connection): void {
    this.connections.add(connection);
    connection.onEnd = connection.onClose = () => void this.connections.delete(connection);
    const frames = new FrameSplitter(DEFAULT_MAX_FRAME_BYTES);
    const respond = (request: Request): void => {
      const frame = encodeResponseFrame({ id: request.id, ...this.#answer(node, request) });
      if (this.#heldUp.has(connection)) this.#heldUp.get(connection)!.push(frame.slice());
      else connection.write(frame);
    };
    const read = (chunk: Uint8Array): void => {
      frames.push(chunk);
      while (frames.next()) {
        const request = decodeRequest(frames.bytes, frames.start, frames.end);
        if (request.hello || this.delayMs === 0) respond(request);
        else new SimClock(this.scheduler).setTimer(this.delayMs, () => respond(request));
      }
    };
    connection.onData = (chunk) => (this.#unread === null ? read(chunk) : void this.#unread.push(() => read(chunk)));
  }

  #answer(nodeId: string, { hello, clusterMap, put, range, txn }: Request): ResponseFields {
    if (hello) {
      this.greeted.push(nodeId);
      return { hello: { magic: PROTOCOL_MAGIC, versionMajor: PROTOCOL_MAJOR, versionMinor: PROTOCOL_MINOR, nodeId } };
    }
    if (clusterMap) {
      return { clusterMap: { nodes: ZONE_A.map((host) => ({ nodeId: host, host, port: PORT })), leaders: [1, 2, 3] } };
    }
    if (range) return { rangePage: { revision: 1, done: true } };
    if (txn)
      return ++this.txnCount === 1 ? { txn: { succeeded: true, revision: 7, results: [{}] } } : { error: NOT_KEPT };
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

test('a new client greets each endpoint once, and stays only at the first, also when that is far away', async () => {
  const world = new World();
  await world.scheduler.run(world.client.connect());
  await world.scheduler.runFor(10_000);
  assert.deepEqual([world.greeted.toSorted(), world.connections.size], [NODES, 1]);
  await world.scheduler.run(world.client.put('a', 1));
  assert.deepEqual(world.writers, ['a1']);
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
    await scheduler.runFor(WITNESS_IDLE_MS);
    // A client with two endpoints also asks a witness.
    assert.deepEqual([world.greeted.length, world.connections.size], [2 * endpoints.length, 1]);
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

const take = (client: BinaryClient) => client.txn({ success: [{ delete: 'job' }] });

test('a pause of the only node costs no attempt, also of calls that begin during the pause', async () => {
  for (const maxAttempts of [1, 2, 100]) {
    const world = await behindProxy({ maxAttempts });
    const { client, scheduler } = world;
    world.pause();
    const early = Promise.all([take(client), client.count()]);
    await scheduler.runFor(4000);
    const late = client.put('a', 1);
    // Two handshakes time out.
    await scheduler.runFor(10_000);
    world.resume();
    const [[{ revision }]] = await scheduler.run(Promise.all([early, late]));
    await scheduler.runFor(10_000);
    assert.deepEqual([revision, world.txnCount, world.connections.size], [7, 1, 1]);
  }
});

test('a call that begins while the only node is silent is not sent, so its outcome is known', async () => {
  const world = await behindProxy();
  const { client, scheduler } = world;
  world.network.partition('client', 'a1');
  const early = assert.rejects(client.put('a', 1), { outcome: 'unknown' });
  await scheduler.runFor(4000);
  await scheduler.run(Promise.all([early, assert.rejects(client.put('b', 1), { outcome: 'not_executed' })]));
  await assert.rejects(scheduler.run(client.connect()), { code: 'unavailable' });
  world.network.heal();
  await world.writeEach();
});

test('a client that closes while it tests a silent connection keeps no connection', async () => {
  const world = await behindProxy();
  world.pause();
  const ended = assert.rejects(world.client.count(), /the client was closed/);
  await world.scheduler.runFor(4000);
  await world.scheduler.run(Promise.all([world.client.close(), ended]));
  await world.scheduler.runFor(10_000);
  assert.equal(world.connections.size, 0);
});

for (const nodes of [['a1'], ['a1', 'a2']]) {
  const endpoints = nodes.map((node) => `${node}:${PORT}`);

  test(`a result that only the silent connection has reaches the caller, with the endpoints ${nodes.join()}`, async () => {
    const world = await behindProxy({ endpoints });
    const deliver = world.holdUpResponses();
    const taken = take(world.client);
    await world.scheduler.runFor(8000);
    deliver();
    const { revision } = await world.scheduler.run(taken);
    await world.scheduler.runFor(WITNESS_IDLE_MS);
    assert.deepEqual([revision, world.txnCount, world.connections.size], [7, 2, 1]);
  });

  test(`Rule returned-call-changes-nothing: a write waits for a retry that was sent, with the endpoints ${nodes.join()}`, async () => {
    const world = await behindProxy({ endpoints });
    const { scheduler } = world;
    const deliver = world.holdUpResponses();
    const txnCountAtEnd = take(world.client).then(() => world.txnCount);
    await scheduler.runFor(500);
    // The retry is sent after about 3.5 s, and takes effect 1.4 s later.
    world.delayMs = 1400;
    await scheduler.runFor(3700);
    assert.equal(world.txnCount, 1);
    deliver();
    assert.equal(await scheduler.run(txnCountAtEnd), 2);
  });

  test(`a result that never arrives is reported as executed, with the endpoints ${nodes.join()}`, async () => {
    for (const isReset of [false, true]) {
      const world = await behindProxy({ endpoints, deadlineMs: isReset ? Infinity : 15_000 });
      const [silent] = world.connections;
      world.holdUpResponses();
      const ended = assert.rejects(take(world.client), { outcome: 'unknown', message: /already executed/ });
      await world.scheduler.runFor(8000);
      if (isReset) silent!.destroy();
      await world.scheduler.run(ended);
    }
  });
}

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
    (client) => client.deleteSchema('a'),
  ];
  for (const write of writes) {
    const world = await behindProxy();
    await world.scheduler.runFor(1000);
    world.dropConnections();
    await assert.rejects(world.scheduler.run(write(world.client)), { code: 'deadline_exceeded' });
    assert.equal(world.greeted.length, 1);
  }
});
