// What can happen to a get while it waits for the disk. The ports are real. Their node is simulated, so a read of its
// disk ends only when the test lets time pass.

import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { test, type TestContext } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { StagedCluster } from '../../../sim/cluster/staged-cluster.ts';
import { SimBlockReader } from '../../../sim/ports/sim-block-reader.ts';
import { Prng } from '../../../sim/prng.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { bufferPool } from '../../../src/base/pooled-buffer.ts';
import type { Node } from '../../../src/server/node/node.ts';
import { hashKey } from '../../../src/database/commands/key.ts';
import { wire } from '../../../src/encoding/codec/client-protocol.ts';
import { chooseServer } from '../../../src/platform/http/choose-server.ts';
import { MemoryBudget } from '../../../src/ports/memory-budget.ts';
import { RequestGate } from '../../../src/server/api/request-gate.ts';
import type { SlowRequest } from '../../../src/server/observability/slow-requests.ts';
import { WITHDRAWALS, type Withdrawal } from '../../database/access/withdrawals.ts';
import { aloneOn } from '../node/alone.ts';
import { SimNode } from '../node/sim-node.ts';
import { bytes, ManualClock, RawClient, startServer } from './binary/harness.ts';
import { startFixture } from './http/http-fixture.ts';

bufferPool.poisonsBuffers = true;

const READ_MS = 2000;
const KEYS = Array.from({ length: 40 }, (_, i) => `key${i}`);

/** A document that compresses alone, and differs from the document of every other key. */
function documentOf(key: string, sizeBytes = 2000): string {
  const lineOf = (i: number): string =>
    `${createHash('md5').update(`${key}/${i}`).digest('hex')}${' shipped'.repeat(6)}`;
  return JSON.stringify(Array.from({ length: sizeBytes / 83 }, (_, i) => lineOf(i)));
}

async function until(isSo: () => boolean | Promise<boolean>): Promise<void> {
  const signal = AbortSignal.timeout(30_000);
  while (!(await isSo())) await setImmediate(null, { signal });
}

/** A node without a block cache, whose keys are all in a table. */
async function coldNode(hasThread: boolean) {
  const machine = SimMachine.first(new Prng(1));
  const { disk, clock } = machine;
  const sim = await SimNode.start(machine, {
    blockCacheSizeBytes: 0,
    memtableSizeBytes: 4 << 20,
    logSegmentSizeBytes: 4 << 20,
    maxValueBytes: 600_000,
    maxEntryBytes: 700_000,
    tuning: { ...aloneOn(machine).tuning, ringBytes: 4 << 20 },
    ...(hasThread && { blockReaderThread: new SimBlockReader(disk.blocking, clock, () => disk.readDelayMs) }),
  });
  for (const key of KEYS) await sim.run(sim.put(key, documentOf(key)));
  await sim.run(sim.put('medium', documentOf('medium', 100_000)));
  await sim.run(sim.put('large', documentOf('large', 500_000)));
  await sim.run(sim.put('deleted', '1').then(() => sim.delete('deleted')));
  await sim.run(sim.put('timed', '"first"', { ttlSeconds: 60 }));
  await sim.run(sim.node.engine.flush());
  disk.readDelayMs = READ_MS;
  return { sim, machine, counts: countReads(sim.node) };
}

function countReads({ engine, localGets }: Node): { diskReads: number; promisedGets: number } {
  const counts = { diskReads: 0, promisedGets: 0 };
  const [continueLookup, get] = [engine.continueLookup.bind(engine), localGets.get.bind(localGets)];
  engine.continueLookup = (...given) => (counts.diskReads++, continueLookup(...given));
  localGets.get = (...given) => (counts.promisedGets++, get(...given));
  return counts;
}

interface Result {
  /** `ok`, or the code of the error. */
  readonly code: string;
  readonly value: string | null;
  /** Absent if it is 0. */
  readonly stalenessMs?: number;
}

type PortOptions = Parameters<typeof startServer>[3] & { readonly gate: RequestGate };

interface Port {
  readonly metrics: { text(): Promise<string> };
  /** The samples that count successful gets, and aborted gets. */
  readonly samples: readonly [RegExp, RegExp];
  get(key: string, isStale?: boolean): Promise<Result>;
  disconnect(): void;
}

async function binaryPort(t: TestContext, clock: ManualClock, options: PortOptions, token: string) {
  const { server, metrics } = await startServer(t, {}, clock, options);
  const client = await RawClient.open(t, server.port, token);
  const waiting = new Map<number, (result: Result) => void>();
  void (async () => {
    for (let answer = await client.next(); answer !== null; answer = await client.next()) {
      const { id, get, error } = answer;
      const value = get?.revision ? Buffer.from(get.value!).toString() : null;
      waiting.get(id)?.({
        code: error?.code ?? 'ok',
        value,
        ...(get?.stalenessMs && { stalenessMs: get.stalenessMs }),
      });
    }
    for (const settle of waiting.values()) settle({ code: 'closed', value: null });
  })();
  const port: Port = {
    metrics,
    samples: [/_requests_total\{kind="get",code="ok"\} (\d+)/, /tcp_aborted_total (\d+)/],
    get(key, isStale = false) {
      const id = 10 + waiting.size;
      client.send({ id, get: { key: bytes(key), ...(isStale && { consistency: wire.Consistency.STALE }) } });
      return new Promise((resolve) => waiting.set(id, resolve));
    },
    disconnect: () => client.socket.resetAndDestroy(),
  };
  return { port, client, connect: () => RawClient.open(t, server.port, token) };
}

function httpPort(library: 'auto' | 'node') {
  return async (t: TestContext, clock: ManualClock, options: PortOptions, token: string) => {
    const api = await startFixture(t, { ...options, clock, http: chooseServer(library).make({}) });
    const leaving = new AbortController();
    const init = { signal: leaving.signal, headers: token === '' ? {} : { authorization: `Bearer ${token}` } };
    const get = async (key: string, isStale = false): Promise<Result> => {
      const response = await api.fetch(`/api/v1/kv/${key}?raw=true${isStale ? '&consistency=stale' : ''}`, init);
      assert.equal(response.headers.has('x-cairn-staleness-ms'), isStale);
      const stalenessMs = Number(response.headers.get('x-cairn-staleness-ms'));
      if (response.ok) return { code: 'ok', value: await response.text(), ...(stalenessMs && { stalenessMs }) };
      const { code } = (await response.json()) as { code: string };
      return { code: code === 'key_not_found' ? 'ok' : code, value: null };
    };
    const port: Port = {
      metrics: api.metrics,
      samples: [/_requests_total\{[^}]*"200"\} (\d+)/, /http_aborted_total (\d+)/],
      get: (key, isStale) => get(key, isStale).catch(() => ({ code: 'closed', value: null })),
      disconnect: () => leaving.abort(),
    };
    return { port, client: null, connect: null };
  };
}

const PORTS = {
  'binary port': binaryPort,
  'default HTTP server': httpPort('auto'),
  'built-in HTTP server': httpPort('node'),
};

async function stage(t: TestContext, name: keyof typeof PORTS, hasThread: boolean, withdrawal?: Withdrawal) {
  const { sim, machine, counts } = await coldNode(hasThread);
  const clock = new ManualClock();
  const slow: unknown[] = [];
  const report = ({ durationMs, partition, details }: SlowRequest): void =>
    void slow.push({ durationMs, partition, key: Buffer.from(details.key ?? '').toString() });
  const audited: unknown[] = [];
  const options = {
    service: sim.node.service,
    memory: new MemoryBudget(1 << 20, clock),
    gate: new RequestGate(clock),
    slowRequests: { thresholdMs: 500, report },
    audit: { record: ({ key }: Record<string, unknown>) => key === undefined || audited.push(key) > 0 },
    ...(withdrawal && { access: withdrawal.access.known }),
  };
  const { port, client, connect } = await PORTS[name](t, clock, options, withdrawal?.token ?? '');
  /** Resolves as soon as the gets wait for the disk. */
  const begin = async (keys: readonly string[], isStale = false): Promise<() => Promise<Result[]>> => {
    const expected = counts.diskReads + keys.length;
    let results: Result[] | null = null;
    void Promise.all(keys.map((key) => port.get(key, isStale))).then((all) => (results = all));
    await until(() => counts.diskReads >= expected);
    return async () => {
      await until(async () => (await machine.scheduler.runFor(READ_MS / 4), results !== null));
      return results!;
    };
  };
  const sample = async (pattern: RegExp): Promise<number> => Number(pattern.exec(await port.metrics.text())?.[1] ?? 0);
  return { ...options, sim, machine, counts, clock, slow, audited, port, client, connect, begin, sample };
}

for (const name of Object.keys(PORTS) as (keyof typeof PORTS)[]) {
  for (const hasThread of [true, false]) {
    const at = `${name}, ${hasThread ? 'with' : 'without'} the reader thread`;

    test(`${at}: the disk read answers a get without a promise, with the key's own value`, async (t) => {
      const { begin, counts } = await stage(t, name, hasThread);
      for (const isStale of [false, true]) {
        const finish = await begin([...KEYS, 'deleted', 'large'], isStale);
        const values = [...KEYS.map((key) => documentOf(key)), null, documentOf('large', 500_000)];
        assert.deepEqual(
          await finish(),
          values.map((value) => ({ code: 'ok', value })),
        );
      }
      assert.equal(counts.promisedGets, 0);
    });

    test(`${at}: a get reports a damaged block, and shows none of its bytes`, async (t) => {
      const { begin, machine } = await stage(t, name, hasThread);
      const finish = await begin(['large']);
      const table = machine.disk.remains().find(({ path }) => path.includes('/tables/'))!;
      machine.disk.flipBit(table.path, table.bytes.length >> 1, 0);
      assert.deepEqual(await finish(), [{ code: 'corruption', value: null }]);
    });
  }

  for (const isStale of [false, true]) {
    test(`${name}: the disk read answers a ${isStale ? 'stale' : 'confirmed'} get at a follower`, async (t) => {
      const world = new StagedCluster(1, { nodes: 3, groups: 1 });
      t.after(() => world.cluster.stopAll());
      await world.start();
      await world.scheduler.runFor(2000);
      const leader = world.cluster.leaderOf(0)!;
      const { node, machine } = world.cluster.hosts.find((host) => host !== leader)!.running!;
      await world.run(world.put(leader, 'key', 'value'));
      await world.run(world.get(leader, 'key').then(() => node.service.get(hashKey(bytes('key'), 1), { at: 0 })));
      await world.run(node.engine.flush());
      machine.disk.readDelayMs = READ_MS;
      const counts = countReads(node);
      const clock = new ManualClock();
      const { port } = await PORTS[name](t, clock, { service: node.service, gate: new RequestGate(clock) }, '');
      let result: Result | null = null;
      void port.get('key', isStale).then((each) => (result = each));
      await until(async () => (await world.scheduler.runFor(counts.diskReads === 0 ? 0.1 : 100), result !== null));
      const { value, stalenessMs = 0 } = result!;
      assert.deepEqual([value, counts], ['"value"', { diskReads: 1, promisedGets: 0 }]);
      assert.ok(isStale ? stalenessMs >= READ_MS : stalenessMs === 0, `${stalenessMs} ms`);
    });
  }

  test(`${name}: metrics, the audit log and the log of slow requests have a get from the disk once`, async (t) => {
    const { begin, clock, slow, audited, port, sample } = await stage(t, name, true);
    const finish = await begin(['key1']);
    clock.advance(600);
    await finish();
    assert.equal(await sample(port.samples[0]), 1);
    assert.deepEqual(audited, ['key1']);
    assert.deepEqual(slow, [{ durationMs: 600, partition: 0, key: 'key1' }]);
  });

  for (const [way, create] of Object.entries(WITHDRAWALS)) {
    test(`Rule rights-have-bounded-staleness: ${name}: a get from the disk is rejected if ${way}`, async (t) => {
      const withdrawal = create();
      const finish = await (await stage(t, name, true, withdrawal)).begin(['key1']);
      withdrawal.withdraw();
      assert.deepEqual(await finish(), [{ code: withdrawal.code, value: null }]);
    });
  }

  test(`${name}: a key that is renewed during the disk read is never absent`, async (t) => {
    const { begin, sim, machine } = await stage(t, name, true);
    await machine.scheduler.runFor(60_000 - READ_MS / 2);
    const finish = await begin(['timed']);
    assert.equal((await sim.run(sim.put('timed', '"renewed"', { ttlSeconds: 600 }))).code, 'ok');
    assert.deepEqual(await finish(), [{ code: 'ok', value: '"renewed"' }]);
  });

  test(`${name}: a key that expires during the disk read goes straight to the general path`, async (t) => {
    const { begin, sim, machine, counts } = await stage(t, name, true);
    await machine.scheduler.runFor(60_000 - READ_MS / 2);
    const finish = await begin(['timed']);
    const { localGets } = sim.node;
    const readNewest = localGets.readNewest.bind(localGets);
    const earlierReads: number[] = [];
    localGets.readNewest = (...given) => (earlierReads.push(counts.diskReads), readNewest(...given));
    assert.deepEqual(await finish(), [{ code: 'ok', value: null }]);
    assert.deepEqual(earlierReads, [1]);
  });

  test(`${name}: a large value from the disk waits for room in the memory budget`, async (t) => {
    const { begin, memory, machine } = await stage(t, name, true);
    const finish = await begin(['large']);
    // The first share fills the budget, and the second share takes the overdraft.
    const shares = [memory.share('response'), memory.share('response')];
    for (const share of shares) assert.ok(share.tryGrow(700_000));
    await machine.scheduler.runFor(5 * READ_MS);
    assert.equal(memory.queues.response.length, 1);
    for (const share of shares) share.release();
    assert.deepEqual(await finish(), [{ code: 'ok', value: documentOf('large', 500_000) }]);
  });

  test(`${name}: the get of a client that leaves during the disk read counts as aborted`, async (t) => {
    const { begin, port, sample, machine } = await stage(t, name, true);
    await begin(['key1']);
    port.disconnect();
    await until(async () => (await sample(port.samples[1])) === 1);
    await machine.scheduler.runFor(2 * READ_MS);
    assert.deepEqual([await sample(port.samples[0]), await sample(port.samples[1])], [0, 1]);
  });

  test(`Rule requests-wait-for-a-reopening: ${name}: a split waits for a get from the disk`, async (t) => {
    const { begin, gate, clock } = await stage(t, name, true);
    const finish = await begin(['key1']);
    let isDrained = false;
    void gate.hold().drained.then(() => (isDrained = true));
    clock.advance(100);
    await setImmediate();
    assert.equal(isDrained, false);
    assert.deepEqual(await finish(), [{ code: 'ok', value: documentOf('key1') }]);
    await until(() => (clock.advance(100), isDrained));
  });

  test(`${name}: a get whose node closes during the disk read fails, and may be repeated`, async (t) => {
    const { begin, sim } = await stage(t, name, true);
    const finish = await begin(['key1']);
    await sim.run(sim.node.close());
    assert.deepEqual(await finish(), [{ code: 'shutting_down', value: null }]);
  });
}

test('a client that reads no response stops the disk reads of its gets, and later gets all values', async (t) => {
  const { client, port, machine, counts } = await stage(t, 'binary port', true);
  machine.disk.readDelayMs = 0;
  client!.socket.pause();
  // The responses exceed the buffers of the system several times.
  const keys = Array.from({ length: 20_000 }, (_, i) => KEYS[i % KEYS.length]!);
  let results: Result[] | null = null;
  void Promise.all(keys.map((key) => port.get(key))).then((all) => (results = all));
  const runBriefly = (): Promise<void> => machine.scheduler.runFor(10).then(() => setImmediate());
  for (let idleRounds = 0; idleRounds < 100; idleRounds++) {
    const { diskReads } = counts;
    await runBriefly();
    if (diskReads === 0 || counts.diskReads > diskReads) idleRounds = 0;
  }
  assert.ok(counts.diskReads < keys.length / 2, `${counts.diskReads} reads`);
  client!.socket.resume();
  await until(async () => (await runBriefly(), results !== null));
  const documents = new Map(KEYS.map((key) => [key, documentOf(key)]));
  assert.ok(results!.every(({ value }, i) => value === documents.get(keys[i]!)));
});

test('large values that arrive from the disk together go to their own connections', async (t) => {
  const { connect, machine, counts } = await stage(t, 'binary port', true);
  const clients = [await connect!(), await connect!()];
  for (const [i, client] of clients.entries()) client.send({ id: 10 + i, get: { key: bytes('medium') } });
  await until(() => counts.diskReads === 2);
  await machine.scheduler.runFor(5 * READ_MS);
  for (const [i, client] of clients.entries()) {
    const { id, get } = (await client.next())!;
    assert.deepEqual([id, Buffer.from(get!.value!).toString()], [10 + i, documentOf('medium', 100_000)]);
  }
});
