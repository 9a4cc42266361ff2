// Rule rights-have-bounded-staleness, for each place at which a port holds a request that it has admitted.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { request, type IncomingMessage } from 'node:http';
import { json } from 'node:stream/consumers';
import { test, type TestContext } from 'node:test';
import type { RequestFields } from '../../../src/encoding/codec/client-protocol.ts';
import { chooseServer } from '../../../src/platform/http/choose-server.ts';
import { MAX_PLUGIN_CALLS } from '../../../src/plugins/host/calls-under-way.ts';
import { MemoryBudget } from '../../../src/ports/memory-budget.ts';
import { RequestGate } from '../../../src/server/api/request-gate.ts';
import { put } from '../../../sim/writing.ts';
import { WITHDRAWALS, type Withdrawal } from '../../database/access/withdrawals.ts';
import { ConfirmingService } from '../../database/service/confirming-service.ts';
import type { MemoryService } from '../../database/service/memory-service.ts';
import { pluginWorld } from '../../plugins/host/scripted-processes.ts';
import { bytes, ManualClock, RawClient, startServer } from './binary/harness.ts';
import { startFixture } from './http/http-fixture.ts';

const key = bytes('key');
const LARGE_VALUE = JSON.stringify('x'.repeat(500_000));

async function until(isSo: () => boolean): Promise<void> {
  while (!isSo()) await new Promise(setImmediate);
}

interface Parts {
  readonly service: MemoryService;
  readonly memory: MemoryBudget;
  readonly gate: RequestGate;
}

/** Makes the next read wait. */
type Place = (parts: Parts) => { isWaiting(): boolean; release(): void };

const forConfirmation: Place = ({ service }) => {
  const reads = new ConfirmingService(service);
  return { isWaiting: () => reads.arrivedGets > 0, release: () => reads.nextRound().confirm() };
};

const forMemory: Place = ({ memory }) => {
  // The first share fills the budget, and the second share takes the overdraft.
  const shares = [memory.share('response'), memory.share('response')];
  for (const share of shares) assert.ok(share.tryGrow(700_000));
  return {
    isWaiting: () => memory.queues.response.length > 0,
    release: () => shares.forEach((each) => each.release()),
  };
};

/** Stands for all waits within the service: for the disk, a leader, a lock or a permit. */
const inService: Place = ({ service }) => {
  let resume: (() => void) | null = null;
  const held =
    <Arguments extends unknown[], T>(call: (...given: Arguments) => T) =>
    (...given: Arguments): Promise<Awaited<T>> =>
      new Promise<void>((resolve) => (resume = resolve)).then(() => call.apply(service, given)) as Promise<Awaited<T>>;
  const { get, versions, multiGet, openScan, write } = service;
  Object.assign(service, {
    blocked: true,
    get: held(get),
    versions: held(versions),
    multiGet: held(multiGet),
    openScan: held(openScan),
    write: held(write),
    query: held(() => bytes('{"items":[]}')),
  });
  return { isWaiting: () => resume !== null, release: () => resume!() };
};

const atGate: Place = ({ gate }) => {
  let isWaiting = false;
  const wait = gate.wait.bind(gate);
  gate.wait = (size, resume) => ((isWaiting = true), wait(size, resume));
  return { isWaiting: () => isWaiting, release: gate.hold().release };
};

function testWithdrawals(what: string, run: (t: TestContext, withdrawal: Withdrawal) => Promise<void>): void {
  test(`${what} is rejected if its client loses its rights meanwhile`, async (all) => {
    for (const [way, create] of Object.entries(WITHDRAWALS)) await all.test(way, (t) => run(t, create()));
  });
}

async function binaryPort(t: TestContext, { access, token }: Withdrawal) {
  const clock = new ManualClock();
  const memory = new MemoryBudget(1 << 20, clock);
  const { server, service } = await startServer(t, {}, clock, { memory, access: access.known });
  await put(service, key, LARGE_VALUE);
  return { service, memory, gate: server.gate, client: await RawClient.open(t, server.port, token) };
}

const BINARY_READS: readonly (readonly [string, Place, RequestFields])[] = [
  ['get that waits for its confirmation', forConfirmation, { get: { key } }],
  ['get that waits for memory', forMemory, { get: { key } }],
  ['multi-get that waits for memory', forMemory, { multiGet: { keys: [key] } }],
  ['list of versions that waits for memory', forMemory, { versions: { key } }],
  ['range that waits for memory', forMemory, { range: { credits: 1 } }],
  ['read-only transaction that waits for memory', forMemory, { txn: { success: [{ get: { key } }] } }],
  ['get that waits in the service', inService, { get: { key } }],
  ['multi-get that waits in the service', inService, { multiGet: { keys: [key] } }],
  ['list of versions that waits in the service', inService, { versions: { key } }],
  ['range that waits in the service', inService, { range: { credits: 1 } }],
  ['read-only transaction that waits in the service', inService, { txn: { success: [{ get: { key } }] } }],
];

for (const [what, place, read] of BINARY_READS) {
  testWithdrawals(`a binary ${what}`, async (t, withdrawal) => {
    const parts = await binaryPort(t, withdrawal);
    const { isWaiting, release } = place(parts);
    parts.client.send({ id: 2, ...read });
    await until(isWaiting);
    withdrawal.withdraw();
    release();
    assert.equal((await parts.client.next())!.error?.code, withdrawal.code);
  });
}

testWithdrawals('a binary get that waits for a slow reader', async (t, withdrawal) => {
  const { client, service } = await binaryPort(t, withdrawal);
  const reads = new ConfirmingService(service);
  // The responses exceed the buffers of the system.
  const gets = Array.from({ length: 60 }, (_, i) => ({ id: 2 + i, get: { key } }));
  client.socket.pause();
  client.send(...gets, { id: 100, get: { key: bytes('secret') } });
  await until(() => reads.arrivedGets > gets.length);
  reads.nextRound().confirm();
  await until(() => reads.confirmedGets > 0);
  withdrawal.withdraw();
  await put(service, 'secret', '1');
  client.socket.resume();
  const answers = await client.take(gets.length + 1);
  assert.equal(answers.find(({ id }) => id === 100)!.error?.code, withdrawal.code);
});

testWithdrawals('a binary put that waits for the end of a split', async (t, withdrawal) => {
  const { client, gate } = await binaryPort(t, withdrawal);
  const hold = gate.hold();
  client.send({ id: 2, put: { key, value: bytes('1') } });
  await new Promise(setImmediate);
  withdrawal.withdraw();
  hold.release();
  assert.equal((await client.next())!.error?.code, withdrawal.code);
});

const HTTP_REQUESTS: readonly (readonly [string, Place, path: string, body?: object])[] = [
  ['GET that waits for its confirmation', forConfirmation, 'kv/key'],
  ['GET that waits for memory', forMemory, 'kv/key'],
  ['range that waits for memory', forMemory, 'kv/range?prefix=k'],
  ['GET that waits in the service', inService, 'kv/key'],
  ['query that waits in the service', inService, 'query', { prefix: 'k' }],
  ['GET that waits for the end of a split', atGate, 'kv/key'],
  ['write that waits for the end of a split', atGate, 'kv/batch', { operations: [{ op: 'delete', key: 'key' }] }],
];

function headersOf({ token }: Withdrawal): Record<string, string> {
  return { 'content-type': 'application/json', ...(token !== '' && { authorization: `Bearer ${token}` }) };
}

async function codeOf(responding: Promise<Response>): Promise<unknown> {
  return ((await (await responding).json()) as { code?: string }).code;
}

for (const server of ['auto', 'node'] as const) {
  const httpPort = async (t: TestContext, { access }: Withdrawal) => {
    const clock = new ManualClock();
    const parts = { memory: new MemoryBudget(1 << 20, clock), gate: new RequestGate(clock) };
    const api = await startFixture(t, { ...parts, access: access.known, http: chooseServer(server).make({}) });
    await put(api.service, key, LARGE_VALUE);
    return { ...parts, ...api };
  };

  for (const [what, place, path, body] of HTTP_REQUESTS) {
    testWithdrawals(`with --http-server ${server}, a ${what}`, async (t, withdrawal) => {
      const api = await httpPort(t, withdrawal);
      const { isWaiting, release } = place(api);
      const post = body && { method: 'POST', body: JSON.stringify(body) };
      const responding = api.fetch(`/api/v1/${path}`, { headers: headersOf(withdrawal), ...post });
      await until(isWaiting);
      withdrawal.withdraw();
      release();
      assert.equal(await codeOf(responding), withdrawal.code);
    });
  }

  testWithdrawals(`with --http-server ${server}, a PUT that waits for its body`, async (t, withdrawal) => {
    const { port } = await httpPort(t, withdrawal);
    const headers = { ...headersOf(withdrawal), expect: '100-continue' };
    const upload = request(`http://127.0.0.1:${port}/api/v1/kv/key`, { method: 'PUT', headers, agent: false });
    await once(upload, 'continue');
    withdrawal.withdraw();
    const [response] = (await once(upload.end('{"value":1}'), 'response')) as [IncomingMessage];
    assert.equal(((await json(response)) as { code: string }).code, withdrawal.code);
  });
}

testWithdrawals('a call that waits in the queue of a plugin', async (t, withdrawal) => {
  const { plugins, processes, scheduler } = pluginWorld();
  const process = processes[0]!.ready();
  const bank = plugins.named('bank')!;
  const call = { method: 'GET', path: '/', query: '', body: null, user: null, token: '', bytes: 0 };
  const begin = (): number => bank.call({ ...call, refusal: () => null }, () => {});
  const [first] = Array.from({ length: MAX_PLUGIN_CALLS }, begin);
  const api = await startFixture(t, { plugins, access: withdrawal.access.known });
  const responding = api.fetch('/api/v1/plugins/bank/secret', { headers: headersOf(withdrawal) });
  await until(() => plugins.queues[0]!.length === 1);
  const next = begin();
  withdrawal.withdraw();
  process.say({ type: 'answer', id: first!, json: '1' });
  assert.equal(await codeOf(responding), withdrawal.code);
  await scheduler.runFor(1);
  const sent = process.received.flatMap((message) => (message.type === 'call' ? [message.id] : []));
  assert.deepEqual(sent.slice(MAX_PLUGIN_CALLS), [next], 'the permit passes to the next call');
});
