import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import test, { type TestContext } from 'node:test';
import { chooseServer } from '../../../../src/platform/http/choose-server.js';
import { AdmissionQueue } from '../../../../src/ports/admission-queue.js';
import { BodyBudget } from '../../../../src/server/api/body-budget.js';
import { until } from '../../../integration/data-directory.js';
import { problemOf, rawExchange, startFixture, type Fixture } from './http-fixture.js';

const MIB = 1 << 20;

/** As long as a batch of 1 MiB that is valid JSON. */
const LARGE = `{"large":"${'x'.repeat(MIB - 12)}"}`;

function postLarge({ fetch }: Fixture): Promise<Response> {
  const headers = { 'content-type': 'application/json' };
  return fetch('/api/v1/kv/batch', { method: 'POST', headers, body: LARGE });
}

/** Follows the budget of the server. A client can't see when the server has read its bytes, or its close. */
function followBudget(t: TestContext): (bytes: number) => Promise<void> {
  const grow = t.mock.method(BodyBudget.prototype, 'grow').mock;
  const giveBack = t.mock.method(BodyBudget.prototype, 'giveBack').mock;
  const usedBytes = (): number =>
    grow.calls.reduce((sum, { arguments: [from, to], result }) => sum + (result === null ? to - from : 0), 0) -
    giveBack.calls.reduce((sum, { arguments: [bytes] }) => sum + bytes, 0);
  return (bytes) => until(`bodies use ${bytes} bytes`, () => usedBytes() === bytes);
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

test('large bodies that are held back leave room for small ones, and further large ones time out until they are gone', async (t) => {
  const untilUsed = followBudget(t);
  const fixture = await startFixture(t, { maxBodiesBytes: 3 * MIB });
  const held = [await holdBack(t, fixture), await holdBack(t, fixture)];
  await untilUsed(2 * MIB);
  const permits = t.mock.method(AdmissionQueue.prototype, 'tryAcquire').mock;
  await holdBack(t, fixture);
  await until('a third body has the overflow permit', () => permits.callCount() === 1);
  const refused = await postLarge(fixture);
  assert.equal(refused.headers.get('retry-after'), '1');
  const { status, code, detail } = await problemOf(refused);
  assert.deepEqual([status, code], [503, 'overloaded']);
  assert.match(String(detail), /waited for 5000 ms behind other request bodies/);

  // In two pieces, so that it has to be collected too.
  const request = 'PUT /api/v1/kv/small HTTP/1.1\r\nHost: localhost\r\nContent-Length: 11\r\n\r\n{"value"';
  const small = connect(fixture.port, '127.0.0.1');
  t.after(() => small.destroy());
  small.write(request);
  await untilUsed(2 * MIB + 11);
  small.write(':1}');
  const [answer] = (await once(small, 'data')) as [Buffer];
  assert.match(answer.toString(), /^HTTP\/1\.1 200 OK/);

  // One is completed, the other one goes away.
  held[0]!.write('}');
  await once(held[0]!, 'data');
  assert.equal((await postLarge(fixture)).status, 200);
  held[1]!.destroy();
  await untilUsed(0);
  assert.equal((await postLarge(fixture)).status, 200);
});

test('a body gives its room back however its request ends', async (t) => {
  const untilUsed = followBudget(t);
  const fixture = await startFixture(t, { maxBodiesBytes: 3 * MIB, maxBodyBytes: 2 * MIB });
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
  test(`Rule busy-nodes-queue: concurrent uploads of many times the budget all succeed (${server})`, async (t) => {
    const untilUsed = followBudget(t);
    const waits = t.mock.method(AdmissionQueue.prototype, 'enqueue').mock;
    const fixture = await startFixture(t, { maxBodiesBytes: 3 * MIB, http: chooseServer(server, false).make({}) });
    const held = await Promise.all(Array.from({ length: 12 }, () => holdBack(t, fixture)));
    await until('bodies wait', () => waits.callCount() >= 9);
    for (const socket of held.splice(8)) socket.destroy();
    for (const socket of held) socket.write('}');
    const answers = await Promise.all(held.map((socket) => once(socket, 'data')));
    for (const [answer] of answers) assert.match(String(answer), /^HTTP\/1\.1 200 OK/);
    await untilUsed(0);
  });
}
