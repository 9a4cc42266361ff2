import assert from 'node:assert/strict';
import { test } from 'node:test';
import { uniform } from '../../../sim/ports/delay.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { SimClock } from '../../../sim/ports/sim-clock.ts';
import { SimNetwork } from '../../../sim/ports/sim-network.ts';
import { SimRandom } from '../../../sim/ports/sim-random.ts';
import { Prng } from '../../../sim/prng.ts';
import { prefixRange } from '../../../src/base/key-ranges.ts';
import { partitionOfRange } from '../../../src/base/placement.ts';
import { BinaryClient } from '../../../src/client/client.ts';
import { STALL_MS } from '../../../src/client/connection/replica-probes.ts';
import { BUSY_CALLS, BUSY_SCANS } from '../../../src/client/connection/replica-set.ts';
import {
  decodeRequest,
  DEFAULT_MAX_FRAME_BYTES,
  encodeResponseFrame,
  PROTOCOL_MAGIC,
  PROTOCOL_MAJOR,
  PROTOCOL_MINOR,
  type Request,
  type ResponseFields,
} from '../../../src/encoding/codec/client-protocol.ts';
import { FrameSplitter } from '../../../src/encoding/codec/frame.ts';
import type { Connection } from '../../../src/ports/network.ts';

const PORT = 9090;
const NODES = ['n1', 'n2', 'n3'];
const TAGS = Array.from({ length: 1000 }, (_, i) => `{${i}}`);
const BUSY_CALLERS = 3 * BUSY_CALLS;
const GET_MS = 20;

type Read = (client: BinaryClient, tag: string) => Promise<string>;
const GET: Read = async (client, tag) => (await client.get<string>(tag))!.value;
const RANGE: Read = async (client, prefix) => (await client.rangePage<string>({ prefix })).items[0]!.value;
const QUERY: Read = async (client, prefix) => (await client.queryPage<string>({ prefix })).items[0]!.value;

/**
 * Three nodes. By default n1 leads the only partition, and the map is that of protocol 1.12. Each read returns the name
 * of its node. Time is simulated.
 */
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
  map: NonNullable<ResponseFields['clusterMap']> = { leaders: [1], voters: [{ nodes: [1, 2, 3] }] };
  readOne = GET;
  tags = TAGS;
  connections = 0;
  /** All requests except hellos, pings and those for the map. */
  readonly received: { node: string; kind: string; key: string }[] = [];
  #reads = 0;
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

  /** Each argument has the voters of one partition, the leader first. */
  place(...partitions: number[][]): this {
    this.map = { leaders: partitions.map(([leader]) => leader!), voters: partitions.map((nodes) => ({ nodes })) };
    return this;
  }

  tagsOf(partition: number): string[] {
    return TAGS.filter((tag) => {
      const { startKey, endKey } = prefixRange(tag);
      return partitionOfRange(startKey, endKey, this.map.leaders!.length) === partition;
    });
  }

  /** Reads in closed loops, and returns the number of results from each node. */
  async read(callers: number, durationMs = 400): Promise<number[]> {
    const counts = NODES.map(() => 0);
    const endMs = this.scheduler.nowMs + durationMs;
    const readUntilEnd = async (): Promise<void> => {
      while (this.scheduler.nowMs < endMs) {
        const startedMs = this.scheduler.nowMs;
        const node = await this.readOne(this.client, this.tags[this.#reads++ % this.tags.length]!);
        counts[NODES.indexOf(node)]!++;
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
    this.connections++;
    const frames = new FrameSplitter(DEFAULT_MAX_FRAME_BYTES);
    connection.onData = (chunk) => {
      frames.push(chunk);
      while (frames.next()) {
        const request = decodeRequest(frames.bytes, frames.start, frames.end);
        const frame = encodeResponseFrame({ id: request.id, ...this.#answer(node, request) });
        const key = request.get?.key ?? request.put?.key ?? request.range?.startKey ?? request.query?.json;
        if (key) this.received.push({ node, kind: request.body!, key: Buffer.from(key).toString() });
        this.clock.setTimer(key ? (this.getMs.get(node) ?? GET_MS) : 0, () => connection.write(frame));
      }
    };
  }

  #answer(nodeId: string, { hello, clusterMap, get, put, range, query }: Request): ResponseFields {
    const version = { versionMajor: PROTOCOL_MAJOR, versionMinor: PROTOCOL_MINOR };
    if (hello) return { hello: { magic: PROTOCOL_MAGIC, ...version, nodeId, clusterId: 'cluster' } };
    if (clusterMap) {
      return { clusterMap: { nodes: NODES.map((host) => ({ nodeId: host, host, port: PORT })), ...this.map } };
    }
    if (put) return { put: { revision: 1 } };
    if (!get && !range && !query) return { ping: {} };
    if (get) this.receivedGets++;
    if (this.refusing.has(nodeId)) return { error: { code: 'unavailable', message: 'no leader is known' } };
    if (query) return { query: { json: Buffer.from(`{"items":[{"key":"k","revision":1,"value":"${nodeId}"}]}`) } };
    const entry = { revision: 1, value: Buffer.from(JSON.stringify(nodeId)) };
    if (get) return { get: entry };
    // A range without a limit never ends.
    return { rangePage: { revision: 1, items: [{ key: Buffer.from('k'), ...entry }], done: Boolean(range!.limit) } };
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
  world.map = { leaders: [2], voters: [{ nodes: [2, 3] }] };
  await world.scheduler.runFor(2000);
  await world.readers();
  assert.deepEqual(await world.readers(), ['n2', 'n3']);
});

test('followers get no reads if the map names no voters', async () => {
  const world = new World();
  world.map = { leaders: [1, 2] };
  assert.ok(!(await world.readers()).includes('n3'));
});

for (const [name, read] of Object.entries({ gets: GET, ranges: RANGE, queries: QUERY })) {
  const worldOf = (...partitions: number[][]): World =>
    Object.assign(new World().place(...partitions), { readOne: read });

  test(`${name} spread evenly although the leaderships are uneven`, async () => {
    const world = worldOf([1, 2, 3], [1, 2, 3], [1, 3], [2, 3]);
    await world.read(2 * BUSY_CALLERS);
    const counts = await world.read(2 * BUSY_CALLERS);
    assert.ok(Math.max(...counts) < 1.2 * Math.min(...counts), counts.join());
  });

  test(`${name} go only to the voters of their partition, also after a split and a move`, async () => {
    const world = worldOf([1, 2]);
    assert.deepEqual(await world.readers(), ['n1', 'n2']);
    world.tags = world.place([1, 2], [2, 3]).tagsOf(1);
    await world.scheduler.runFor(2000);
    await world.readers();
    assert.deepEqual(await world.readers(), ['n2', 'n3']);
  });

  test(`a distant node serves ${name} in place of another distant node, but not of a near node`, async () => {
    const world = worldOf([1, 3], [2, 3]);
    world.getMs.set('n2', 2 * GET_MS).set('n3', 2 * GET_MS);
    world.tags = world.tagsOf(1);
    assert.ok((await world.readers()).includes('n3'));
    world.tags = world.tagsOf(0);
    assert.deepEqual(await world.readers(), ['n1']);
  });

  test(`a voter of several partitions loses its ${name} when it becomes slow, stalls or refuses`, async () => {
    const faults = [
      (world: World) => world.getMs.set('n3', 2 * GET_MS),
      (world: World) => world.network.partition('client', 'n3'),
      (world: World) => world.refusing.add('n3'),
    ];
    for (const fault of faults) {
      const world = worldOf([1, 3], [2, 3]);
      assert.deepEqual(await world.readers(), NODES);
      fault(world);
      await world.readers(800);
      assert.deepEqual(await world.readers(), ['n1', 'n2']);
    }
  });
}

test('equally loaded leaders keep their own gets, until one partition becomes hot', async () => {
  const world = new World().place([1, 2, 3], [2, 1, 3], [3, 1, 2]);
  world.tags = [0, 1, 2].map((partition) => world.tagsOf(partition)[0]!);
  await world.read(4 * BUSY_CALLERS);
  world.received.length = 0;
  await world.read(4 * BUSY_CALLERS);
  assert.deepEqual(
    new Set(world.received.map(({ node, key }) => node === NODES[world.tags.indexOf(key)])),
    new Set([true]),
  );
  world.tags.length = 1;
  assert.deepEqual(await world.readers(2000), NODES);
});

test('a stall repeats the diverted gets, but not the writes and scans at the same node', async () => {
  const world = new World().place([1, 2], [2, 3]);
  await world.readers();
  world.tags = world.tagsOf(0);
  assert.deepEqual(await world.readers(), ['n1', 'n2']);
  world.getMs.set('n2', 10 * STALL_MS);
  const tag = world.tagsOf(1)[0]!;
  const calls = Promise.all([world.client.put(tag, 1), RANGE(world.client, tag)]);
  assert.deepEqual(await world.readers(), ['n1']);
  await world.scheduler.run(calls);
  const sent = world.received.filter(({ kind }) => kind !== 'get').map(({ node, kind }) => `${kind} ${node}`);
  assert.deepEqual(sent, ['put n2', 'range n2']);
});

test('few scans stay at an endpoint that has a replica, without probes or further connections', async () => {
  const world = new World().place([2, 1, 3], [3, 1, 2]);
  world.readOne = RANGE;
  assert.deepEqual((await world.read(BUSY_SCANS)).slice(1), [0, 0]);
  assert.deepEqual([world.receivedGets, world.connections], [0, 1]);
});

test('occasional parallel scans cause few probes, which count against a rate limit', async () => {
  const world = Object.assign(new World(), { readOne: RANGE });
  for (let burst = 0; burst < 60; burst++) {
    await world.read(BUSY_SCANS + 1, 1);
    await world.scheduler.runFor(150);
  }
  assert.ok(world.receivedGets <= 8, `${world.receivedGets} probes`);
});

test('scans that wait for their consumers cause no probes', async () => {
  const world = new World().place([2, 3]);
  for (const prefix of TAGS.slice(0, 10)) await world.scheduler.run(world.client.range({ prefix }).next());
  await world.scheduler.runFor(1000);
  assert.deepEqual([world.receivedGets, world.received.at(-1)!.node], [0, 'n2']);
});

test('stale ranges and ranges over several partitions stay at the endpoint', async () => {
  const world = new World().place([2, 3], [3, 2]);
  for (const options of [{ prefix: 'user:' }, { prefix: '{1}', consistency: 'stale' }] as const) {
    world.readOne = async (client) => (await client.rangePage<string>(options)).items[0]!.value;
    assert.deepEqual(await world.readers(), ['n1']);
  }
});

test('probes read only keys that the caller reads, and their number does not grow with the partitions', async () => {
  const world = new World().place(...Array.from({ length: 256 }, (_, i) => [0, 1, 2].map((n) => ((i + n) % 3) + 1)));
  world.readOne = RANGE;
  assert.deepEqual(await world.readers(1000), NODES);
  await world.scheduler.runFor(10_000);
  assert.ok(world.received.every(({ key }) => TAGS.includes(key)));
  assert.ok(world.receivedGets <= 40 * NODES.length, `${world.receivedGets} probes`);
  assert.ok(world.connections <= 1 + 2 * NODES.length);
});
