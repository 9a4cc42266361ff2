import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { uniform } from '../../../sim/ports/delay.ts';
import { Scheduler } from '../../../sim/ports/scheduler.ts';
import { SimClock } from '../../../sim/ports/sim-clock.ts';
import { SimNetwork } from '../../../sim/ports/sim-network.ts';
import { SimRandom } from '../../../sim/ports/sim-random.ts';
import { Prng } from '../../../sim/prng.ts';
import { BinaryClient } from '../../../src/client/client.ts';
import { AuthError, UnavailableError, type ClientOptions, type WatchOptions } from '../../../src/client/index.ts';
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
import { SourceLink } from '../../../src/streams/mirror/link.ts';

const PORT = 9090;
const HOSTS = ['n1', 'n2', 'n3', 'n4'];

/** Scripted nodes, and a client whose only endpoint is n1. The first member leads. Time is simulated. */
class World {
  readonly scheduler = new Scheduler(new Prng(1));
  readonly clock = new SimClock(this.scheduler);
  readonly network = new SimNetwork({
    scheduler: this.scheduler,
    prng: new Prng(2),
    link: { latency: uniform(1, 2) },
    connectTimeoutMs: 5000,
  });
  readonly client: BinaryClient;
  members = ['n1', 'n2'];
  /** The hosts that belong to another cluster. */
  readonly strangers = new Set<string>();
  /** The hosts that reject the token. */
  readonly locked = new Set<string>();
  /** The hosts that accept connections, but serve no call. */
  readonly refusing = new Set<string>();
  /** The tokens in the hellos that each host has received. */
  readonly tokens = new Map(HOSTS.map((host) => [host, new Set<string>()]));
  needsToken = false;
  isLeaderless = false;
  /** The host that has served the last call, or the last heartbeat of a watch. */
  servedBy = '';
  #revision = 1;

  constructor(options: Partial<ClientOptions> = {}) {
    for (const host of HOSTS) this.start(host);
    const ports = { network: this.network.host('client'), clock: this.clock, random: new SimRandom(3) };
    this.client = new BinaryClient({ endpoints: [`n1:${PORT}`], ...options }, ports);
  }

  start(host: string): void {
    void this.network.host(host).listen(host, PORT, (each) => this.#serve(host, each));
  }

  /** Makes the call, and leaves the client time to fetch the map. Resolves with the host that has served the call. */
  async call(call: (client: BinaryClient) => Promise<unknown> = CALLS.count): Promise<string> {
    await this.scheduler.run(call(this.client));
    await this.scheduler.runFor(3000);
    return this.servedBy;
  }

  async watch(options: WatchOptions = {}): Promise<{ error?: unknown }> {
    const ended: { error?: unknown } = {};
    const events = this.client.watch({ prefix: '', ...options });
    events.next().catch((error: unknown) => (ended.error = error));
    await this.scheduler.runFor(3000);
    return ended;
  }

  #serve(host: string, connection: Connection): void {
    const frames = new FrameSplitter(DEFAULT_MAX_FRAME_BYTES);
    const life = this.network.lifeOf(host);
    const heartbeat = (id: number, wasLeaderless: boolean): void => {
      if (this.network.lifeOf(host) !== life) return;
      const { isLeaderless } = this;
      if (!isLeaderless) this.#revision++;
      this.servedBy = host;
      const stalled = isLeaderless && !wasLeaderless ? [7] : [];
      connection.write(encodeResponseFrame({ id, watch: { revision: this.#revision, stalled } }));
      this.clock.setTimer(1000, () => heartbeat(id, isLeaderless));
    };
    connection.onData = (chunk) => {
      frames.push(chunk);
      while (frames.next()) {
        const request = decodeRequest(frames.bytes, frames.start, frames.end);
        if (request.watch) heartbeat(request.id, false);
        else if (!request.rangeMore && !request.rangeStop) {
          connection.write(encodeResponseFrame({ id: request.id, ...this.#answer(host, request) }));
        }
      }
    };
  }

  #answer(nodeId: string, request: Request): ResponseFields {
    const clusterId = this.strangers.has(nodeId) ? 'other' : 'own';
    if (request.hello) this.tokens.get(nodeId)!.add(request.hello.token ?? '');
    if (this.locked.has(nodeId) || (this.needsToken && request.hello && !request.hello.token)) {
      return { error: { code: 'unauthenticated', message: 'no', extra: [{ name: 'clusterId', text: clusterId }] } };
    }
    const version = { versionMajor: PROTOCOL_MAJOR, versionMinor: PROTOCOL_MINOR };
    if (request.hello) return { hello: { magic: PROTOCOL_MAGIC, ...version, nodeId, clusterId, store: {} } };
    if (request.clusterMap) {
      const nodes = this.members.map((host) => ({ nodeId: host, host, port: PORT }));
      return { clusterMap: { nodes, leaders: [1] } };
    }
    if (this.refusing.has(nodeId)) return { error: { code: 'unavailable', message: 'no leader' } };
    this.servedBy = nodeId;
    if (request.put) return { put: { revision: 1 } };
    if (request.range) return { rangePage: { revision: 1, done: true } };
    if (request.multiGet) return { multiGet: { revision: 1, versions: [{}] } };
    if (request.txn) return { txn: { succeeded: true, revision: 1, results: [{ revision: 1 }] } };
    if (request.query) return { query: { json: Buffer.from('{"groups":[]}') } };
    return request.get ? { get: {} } : { ping: {} };
  }
}

const CALLS = {
  put: (client) => client.put('a', 1),
  count: (client) => client.count(),
  getMany: (client) => client.getMany(['a']),
  'stale get': (client) => client.get('a', { consistency: 'stale' }),
  transaction: (client) => client.transaction(async (tx) => tx.put('b', await tx.get('a'))),
  aggregate: (client) => client.aggregate({ prefix: 'a' }),
  ping: (client) => client.ping(),
} satisfies Record<string, (client: BinaryClient) => Promise<unknown>>;

function warningCodes(t: TestContext): () => unknown[] {
  const { mock } = t.mock.method(process, 'emitWarning', () => undefined);
  return () => mock.calls.map((call) => ((call.arguments as unknown[])[1] as { code: string }).code);
}

for (const death of ['reset', 'hang'] as const) {
  for (const [name, call] of Object.entries(CALLS)) {
    test(`a client that only calls ${name} outlives each node that it has known (${death})`, async () => {
      const world = new World();
      for (const [old, fresh] of [HOSTS.slice(0, 2), HOSTS.slice(1, 3), HOSTS.slice(2, 4)]) {
        world.members = [fresh!, old!];
        await world.call(call);
        world.network.crashHost(old!, death);
        assert.equal(await world.call(call), fresh);
      }
    });
  }

  test(`a client that only watches idle keys outlives each node that it has known (${death})`, async () => {
    const world = new World();
    const ended = await world.watch();
    for (const [old, fresh] of [HOSTS.slice(0, 2), HOSTS.slice(1, 3)]) {
      world.members = [old!, fresh!];
      await world.scheduler.runFor(5000);
      world.network.crashHost(old!, death);
      await world.scheduler.runFor(10_000);
      assert.deepEqual([world.servedBy, ended], [fresh, {}]);
    }
  });
}

test('an endpoint that accepts connections but serves nothing is left for a member', async () => {
  const world = new World();
  await world.call();
  world.refusing.add('n1');
  assert.equal(await world.call(), 'n2');
});

test('a client that has lost its member returns to its endpoint', async () => {
  const world = new World();
  world.members = ['n1', 'n2', 'n3'];
  await world.call();
  world.network.crashHost('n1');
  const member = await world.call();
  world.start('n1');
  world.network.crashHost(member);
  assert.equal(await world.call(), 'n1');
});

test('without routing a client uses no member', async () => {
  const world = new World({ routing: false });
  await world.call();
  world.network.crashHost('n1');
  await assert.rejects(world.call(), UnavailableError);
});

test('members that a firewall hides delay the return to a restarted endpoint only briefly', async () => {
  const world = new World({ deadlineMs: 1500 });
  world.members = HOSTS;
  for (const host of HOSTS.slice(1)) world.network.partition('client', host);
  await world.call();
  world.network.crashHost('n1');
  world.clock.setTimer(100, () => world.start('n1'));
  assert.equal(await world.call(), 'n1');
  world.refusing.add('n1');
  world.clock.setTimer(100, () => world.refusing.clear());
  assert.equal(await world.call(), 'n1');
});

test('another cluster at the address of a member gets no call, and its refusal ends no call', async () => {
  for (const isLocked of [false, true]) {
    const world = new World();
    await world.call();
    world.strangers.add('n2');
    if (isLocked) world.locked.add('n2');
    world.network.crashHost('n1');
    world.clock.setTimer(3000, () => world.start('n1'));
    assert.equal(await world.call(), 'n1');
  }
});

for (const needsToken of [false, true]) {
  const nodes = needsToken ? 'require a token' : 'require no token';

  test(`a client sends its token to a learned address only in its own cluster, if nodes ${nodes}`, async () => {
    const world = new World({ token: 'secret' });
    world.needsToken = needsToken;
    world.members = ['n2', 'n1', 'n3'];
    world.strangers.add('n2');
    for (const _ of ['fetches the map', 'tries the leader']) assert.equal(await world.call(CALLS.put), 'n1');
    world.network.crashHost('n1');
    assert.equal(await world.call(), 'n3');
    const tokens = ['n1', 'n2', 'n3'].map((host) => [...world.tokens.get(host)!]);
    assert.deepEqual(tokens, [['secret'], [''], ['', 'secret']]);
  });

  test(`a mirror sends its token to a learned address only in its source, if nodes ${nodes}`, async () => {
    const world = new World();
    world.needsToken = needsToken;
    world.strangers.add('n2');
    world.network.crashHost('n1');
    const addresses = ['n1', 'n2', 'n3'].map((host) => ({ host, port: PORT }));
    const from = { endpoints: addresses.slice(0, 1), prefixes: [''], standby: 's', maxStalenessMs: Infinity };
    const link = new SourceLink(
      { ...from, network: world.network.host('mirror'), token: async () => 'secret' },
      world.clock,
      'm1',
      () => ({ via: `n1:${PORT}`, clusterId: 'own', addresses }),
    );
    assert.equal((await world.scheduler.run(link.connect())).endpoint, `n3:${PORT}`);
    await world.scheduler.run(Promise.allSettled(link.callEach({}, 1000).map(({ answer }) => answer)));
    assert.deepEqual([...world.tokens.get('n2')!], ['']);
  });
}

test('a mirror that has left its only endpoint tries the members before it returns', async () => {
  const world = new World();
  const addresses = ['n1', 'n2', 'n3'].map((host) => ({ host, port: PORT }));
  const from = { endpoints: addresses.slice(0, 1), prefixes: [''], standby: '', maxStalenessMs: Infinity };
  const link = new SourceLink(
    { ...from, network: world.network.host('mirror'), token: async () => '' },
    world.clock,
    'm1',
    () => ({ via: `n1:${PORT}`, clusterId: 'own', addresses }),
  );
  for (const host of ['n1', 'n2', 'n3', 'n1']) {
    const connection = await world.scheduler.run(link.connect());
    assert.equal(connection.endpoint, `${host}:${PORT}`);
    connection.end();
  }
});

test('a member that rejects the token ends the call', async () => {
  const world = new World();
  await world.call();
  world.locked.add('n2');
  world.network.crashHost('n1');
  await assert.rejects(world.call(), AuthError);
});

test('an endpoint that is pointed at another cluster moves the client there only with `sameCluster: false`', async (t) => {
  const codes = warningCodes(t);
  for (const sameCluster of [false, true]) {
    const world = new World(sameCluster ? {} : { sameCluster });
    await world.call();
    world.network.crashHost('n1');
    world.strangers.add('n1');
    world.start('n1');
    assert.equal(await world.call(), sameCluster ? 'n2' : 'n1');
  }
  assert.deepEqual(codes(), ['CAIRN_OTHER_CLUSTER']);
});

const endpointsOf = (...hosts: string[]): string[] => hosts.map((host) => `${host}:${PORT}`);

test('a client whose endpoints belong to different clusters says so, and calls neither until they agree', async () => {
  for (const stranger of ['n1', 'n3']) {
    const world = new World({ endpoints: endpointsOf('n1', 'n2', 'n3') });
    world.strangers.add(stranger);
    world.network.setLink('client', stranger, { latency: uniform(50, 50) });
    await assert.rejects(world.call(), /the endpoints n1:9090 and n[23]:9090 belong to different clusters/);
    assert.equal(world.servedBy, '');
    world.network.crashHost(stranger);
    assert.equal(await world.call(), stranger === 'n1' ? 'n2' : 'n1');
  }
});

test('endpoints that are silent or reject the token do not keep a client from its first endpoint', async () => {
  const world = new World({ endpoints: endpointsOf('n1', 'n2', 'n3'), deadlineMs: 1000 });
  world.network.crashHost('n2', 'hang');
  world.locked.add('n3');
  assert.equal(await world.call(), 'n1');
});

test('a client that is closed while it compares its endpoints ends its call', async () => {
  const world = new World({ endpoints: endpointsOf('n1', 'n2') });
  world.network.crashHost('n2', 'hang');
  const failed = assert.rejects(world.client.connect(), /closed/);
  await world.scheduler.runUntil(() => world.tokens.get('n1')!.size > 0, 1000);
  await world.scheduler.runFor(10);
  await world.scheduler.run(Promise.all([world.client.close(), failed]));
});

test('the watches of a client that reaches nobody warn once for each outage, and continue afterwards', async (t) => {
  const codes = warningCodes(t);
  const world = new World();
  world.members = ['n1'];
  const watches = [await world.watch(), await world.watch()];
  for (const [outageMs, warnings] of [
    [5000, 0],
    [60_000, 1],
    [60_000, 2],
  ] as const) {
    world.network.crashHost('n1');
    world.servedBy = '';
    await world.scheduler.runFor(outageMs);
    world.start('n1');
    await world.scheduler.runFor(10_000);
    assert.deepEqual([world.servedBy, codes().length, watches], ['n1', warnings, [{}, {}]]);
  }
  assert.equal(codes()[0], 'CAIRN_WATCH_OUTAGE');
});

test('onOutage replaces the warning, and names the addresses that have failed', async (t) => {
  const codes = warningCodes(t);
  const world = new World();
  const errors: Error[] = [];
  const ended = await world.watch({ onOutage: (error) => errors.push(error) });
  for (const host of HOSTS) world.network.crashHost(host);
  await world.scheduler.runFor(60_000);
  assert.deepEqual([errors.length, codes(), ended], [1, [], {}]);
  assert.ok(errors[0] instanceof UnavailableError);
  assert.match(errors[0].message, /n1:9090 can't be reached.*n2:9090 can't be reached/);
});

test('a partition without a leader is an outage too, and an onOutage that throws ends the watch', async () => {
  const world = new World();
  const ended = await world.watch({
    onOutage(error) {
      throw error;
    },
  });
  for (const leaderlessMs of [10_000, 10_000, 20_000]) {
    assert.equal(ended.error, undefined);
    world.isLeaderless = true;
    await world.scheduler.runFor(leaderlessMs);
    world.isLeaderless = false;
    await world.scheduler.runFor(3000);
  }
  assert.match(String(ended.error), /no leader of partition 7/);
});

test('a client that has only connected knows the other members', async () => {
  const world = new World();
  await world.call((client) => client.connect());
  world.network.crashHost('n1');
  assert.equal(await world.call(), 'n2');
});
