// One TypeScript client sends orders with two shared counters to one node, through the binary protocol.

import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { Prng } from '../../../sim/prng.ts';
import { SimMachine } from '../../../sim/sim-machine.ts';
import { BinaryClient } from '../../../src/client/client.ts';
import type { ClientError } from '../../../src/client/errors.ts';
import { jsonProblem } from '../../../src/encoding/codec/json-scan.ts';
import { TcpServer } from '../../../src/server/api/binary/tcp-server.ts';
import { Metrics } from '../../../src/server/observability/metrics.ts';
import { TxnWorld } from './txn-world.ts';

const PORT = 9090;

async function openShop(t: TestContext) {
  const world = new TxnWorld(1, 1);
  const { scheduler, cluster } = world;
  const host = world.nodes[0]!;
  // The counters must be so fast that the limit of the connection applies before the limit of the expected wait.
  host.logWriteMs = 0.3;
  await world.start();
  t.after(() => cluster.stopAll());
  const { node, machine } = host.running!;
  const { clock, random } = machine;
  const network = cluster.network.streams.host(host.name);
  const served = { service: node.service, memory: node.memory, checkJson: jsonProblem, metrics: new Metrics() };
  await world.run(TcpServer.listen({ ...served, network, clock, random, host: host.name, port: PORT }));
  const own = SimMachine.inWorld(scheduler, new Prng(1));
  const client = new BinaryClient(
    { endpoints: [`${host.name}:${PORT}`], maxAttempts: 1 },
    { network: cluster.network.attach('client', own), clock: own.clock, random: own.random },
  );
  const success = world.keysApart(2).map((increment) => ({ increment }));
  async function order(delayMs: number) {
    await scheduler.sleep(delayMs);
    const sentMs = scheduler.nowMs;
    const code = await client.txn({ success }).then(
      () => 'committed',
      (error: ClientError) => error.code,
    );
    return { code, ms: scheduler.nowMs - sentMs };
  }
  return async function load(count: number, gapMs: number) {
    const startMs = scheduler.nowMs;
    const results = await world.run(Promise.all(Array.from({ length: count }, (_, i) => order(i * gapMs))));
    const refused = results.filter(({ code }) => code !== 'committed');
    return { results, refused, msPerCommit: (scheduler.nowMs - startMs) / (count - refused.length) };
  };
}

test('a burst that exceeds the requests in flight of a connection is committed whole', async (t) => {
  const load = await openShop(t);
  assert.deepEqual((await load(1500, 0)).refused.length, 0);
});

test('under lasting overload, no backlog grows in the connection, and the rate of commits stays', async (t) => {
  const load = await openShop(t);
  const carried = await load(200, 0);
  const { results, refused, msPerCommit } = await load(9000, carried.msPerCommit / 2);
  assert.ok(carried.msPerCommit / msPerCommit >= 0.8, `${msPerCommit} ms instead of ${carried.msPerCommit} ms`);
  assert.deepEqual(new Set(refused.map(({ code }) => code)), new Set(['overloaded']));
  const lateRefusals = results.slice(-1000).filter(({ code, ms }) => code !== 'committed' && ms > 100);
  assert.deepEqual(lateRefusals, []);
});
