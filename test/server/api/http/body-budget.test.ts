import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import test, { type TestContext } from 'node:test';
import { chooseServer } from '../../../../src/platform/http/choose-server.ts';
import { AdmissionQueue } from '../../../../src/ports/admission-queue.ts';
import { MemoryBudget } from '../../../../src/ports/memory-budget.ts';
import { MAX_QUEUED_BYTES } from '../../../../src/ports/queue-pool.ts';
import { until } from '../../../integration/data-directory.ts';
import { advanceUntilEviction, ManualClock } from '../binary/harness.ts';
import { rawExchange, startFixture, type Fixture } from './http-fixture.ts';

const MIB = 1 << 20;

/** As long as a batch of 1 MiB that is valid JSON. */
const LARGE = `{"large":"${'x'.repeat(MIB - 12)}"}`;

function postLarge({ fetch }: Fixture): Promise<Response> {
  const headers = { 'content-type': 'application/json' };
  return fetch('/api/v1/kv/batch', { method: 'POST', headers, body: LARGE });
}

/** A client can't see when the server has read its bytes, or its close. The budget's time passes only on request. */
function smallBudget() {
  const clock = new ManualClock();
  const memory = new MemoryBudget(3 * MIB, clock);
  const untilUsed = (bytes: number): Promise<void> =>
    until(`bodies use ${bytes} bytes`, () => memory.usedBytes === bytes);
  return { clock, memory, untilUsed };
}

/** A client that holds back the end of a large batch. */
async function holdBack(t: TestContext, { port }: Fixture): Promise<Socket> {
  const socket = connect(port, '127.0.0.1');
  socket.on('error', () => {});
  t.after(() => socket.destroy());
  await once(socket, 'connect');
  const head = `POST /api/v1/kv/batch HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${MIB}\r\n\r\n`;
  socket.write(head + LARGE.slice(0, -1));
  return socket;
}

test('large bodies that are held back leave room for small ones, and are evicted for further large ones', async (t) => {
  const { clock, memory, untilUsed } = smallBudget();
  const fixture = await startFixture(t, { memory });
  const held = [await holdBack(t, fixture), await holdBack(t, fixture)];
  await untilUsed(2 * MIB);
  held.push(await holdBack(t, fixture));
  await untilUsed(3 * MIB);

  // In two pieces, so that it has to be collected too.
  const request = 'PUT /api/v1/kv/small HTTP/1.1\r\nHost: localhost\r\nContent-Length: 11\r\n\r\n{"value"';
  const small = connect(fixture.port, '127.0.0.1');
  t.after(() => small.destroy());
  small.write(request);
  await untilUsed(3 * MIB + 11);
  small.write(':1}');
  const [answer] = (await once(small, 'data')) as [Buffer];
  assert.match(answer.toString(), /^HTTP\/1\.1 200 OK/);

  const waiting = postLarge(fixture);
  await until('a fourth body waits', () => memory.queues.request.length === 1);
  clock.advance(3000);
  assert.equal((await waiting).status, 200);
  const [refusal] = await Promise.race(held.map((socket) => once(socket, 'data')));
  assert.match(String(refusal), /^HTTP\/1\.1 503 .*too slow/s);
  assert.equal(memory.evictions, 1);
});

test('a body gives its room back however its request ends', async (t) => {
  const { memory, untilUsed } = smallBudget();
  const fixture = await startFixture(t, { memory, maxBodyBytes: 2 * MIB });
  const chunked = 'POST /api/v1/kv/batch HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n';
  const chunk = `${MIB.toString(16)}\r\n${' '.repeat(MIB)}\r\n`;
  for (let i = 0; i < 4; i++) {
    const tooLong = await rawExchange(fixture.port, [chunked, chunk, chunk, chunk, '0\r\n\r\n']);
    assert.match(tooLong.text, /^HTTP\/1\.1 413 /);
    const notJson = await rawExchange(fixture.port, [chunked, chunk, chunk, '0\r\n\r\n']);
    assert.match(notJson.text, /^HTTP\/1\.1 400 /);
    await untilUsed(0);
    const held = await holdBack(t, fixture);
    await untilUsed(MIB);
    held.destroy();
    await untilUsed(0);
    assert.equal((await postLarge(fixture)).status, 200);
  }
});

for (const server of ['auto', 'node'] as const) {
  test(`an upload that finds the queue full gets 503, and the next upload succeeds (${server})`, async (t) => {
    const { memory } = smallBudget();
    const fixture = await startFixture(t, { memory, http: chooseServer(server).make({}) });
    const others = [memory.share('request'), memory.share('request'), memory.share('request')] as const;
    others[0].resize(3 * MIB);
    others[1].tryGrow(MIB);
    others[2].enqueue(MIB, { bytes: MAX_QUEUED_BYTES - MIB, maxWaitMs: 1000 }, () => {});
    const rejected = await postLarge(fixture);
    assert.equal(rejected.status, 503);
    assert.match(await rejected.text(), /queue of request bodies is full/);
    for (const share of others) share.release();
    assert.equal((await postLarge(fixture)).status, 200);
  });

  test(`Rule busy-nodes-queue: concurrent uploads of many times the budget all succeed (${server})`, async (t) => {
    const { memory, untilUsed } = smallBudget();
    const waits = t.mock.method(AdmissionQueue.prototype, 'enqueue').mock;
    const fixture = await startFixture(t, { memory, http: chooseServer(server).make({}) });
    const held = await Promise.all(Array.from({ length: 12 }, () => holdBack(t, fixture)));
    await until('bodies wait', () => waits.callCount() >= 9);
    for (const socket of held.splice(8)) socket.destroy();
    for (const socket of held) socket.write('}');
    const answers = await Promise.all(held.map((socket) => once(socket, 'data')));
    for (const [answer] of answers) assert.match(String(answer), /^HTTP\/1\.1 200 OK/);
    await untilUsed(0);
  });
}

for (const server of ['auto', 'node'] as const) {
  test(`Rule memory-is-budgeted: large reads wait until a client that reads nothing is evicted (${server})`, async (t) => {
    const { clock, memory, untilUsed } = smallBudget();
    const fixture = await startFixture(t, { memory, http: chooseServer(server).make({}) });
    const keys = Array.from({ length: 15 }, (_, i) => `k${i}`);
    for (const key of keys) await fixture.put(key, 'x'.repeat(1_000_000));
    const other = memory.share('request');
    other.resize(2.5 * MIB);
    const body = JSON.stringify({ keys });
    const stalled = connect(fixture.port, '127.0.0.1').on('error', () => {});
    t.after(() => stalled.destroy());
    stalled.write(
      `POST /api/v1/kv/batch/get HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
    );
    await once(stalled, 'readable');

    const megabytesOf = async (path: string, json?: object): Promise<number> => {
      const init = json && {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body: JSON.stringify(json),
      };
      return Math.floor((await (await fixture.fetch(`/api/v1/kv/${path}`, init)).text()).length / 1e6);
    };
    const reads = [
      megabytesOf('k0'),
      megabytesOf('k0?versions=true'),
      megabytesOf('range?prefix=k'),
      megabytesOf('range?prefix=k&download=true'),
      megabytesOf('batch/get', { keys }),
      megabytesOf('txn', { success: keys.map((key) => ({ op: 'get', key })) }),
    ];
    await until('all reads wait', () => memory.queues.response.length === reads.length);
    assert.equal((await fixture.fetch('/api/v1/kv/range?prefix=k&keysOnly=true')).status, 200);
    await advanceUntilEviction(clock, memory);
    assert.deepEqual(await Promise.all(reads), [1, 1, 4, 15, 15, 15]);
    assert.equal(memory.evictions, 1);
    other.release();
    await untilUsed(0);
  });
}
