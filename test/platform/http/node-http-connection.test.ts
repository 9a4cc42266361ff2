import assert from 'node:assert/strict';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import test from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { Prng } from '../../../sim/prng.ts';
import { InputScheduler } from '../../../src/platform/network/input-scheduler.ts';
import { NodeHttpConnection } from '../../../src/platform/http/node-http-connection.ts';
import { HttpRouter } from '../../../src/platform/http/router.ts';
import type { RouteHandler } from '../../../src/ports/http.ts';
import { echo, get } from '../../ports/http-conformance.ts';

const CHUNKED = 'PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n';

/** A connection whose writes are visible, and whose time the test advances. */
function connect(handler: RouteHandler = echo, isRead = true) {
  const writes: string[] = [];
  const socket = new Duplex({
    read() {},
    write(chunk: Buffer, _encoding, done) {
      writes.push(chunk.toString());
      if (isRead) done();
    },
  });
  const input = new InputScheduler(() => 0);
  const router = new HttpRouter([{ method: 'any', pattern: '/*', handler }]);
  const connection = new NodeHttpConnection(socket as Socket, router, input);
  function send(text: string, flushes = true): void {
    connection.receive(Buffer.from(text), text.length);
    if (flushes) connection.output.flush();
  }
  function secondsSurvived(sentEachSecond = ''): number {
    let seconds = 0;
    for (connection.passTime(1000); !socket.destroyed && seconds < 1000; connection.passTime(1000)) {
      seconds++;
      if (sentEachSecond !== '') send(sentEachSecond);
    }
    return seconds;
  }
  const statuses = (): number[] => (writes.join('').match(/(?<=HTTP\/1\.1 )\d+/g) ?? []).map(Number);
  return { input, connection, socket, writes, send, secondsSurvived, statuses };
}

test('an idle connection stays for 75 seconds after a response, and empty lines do not prolong that', () => {
  for (const filler of ['', '\r\n']) {
    const { send, secondsSurvived } = connect();
    send(get('/'));
    assert.equal(secondsSurvived(filler), 75);
  }
});

test('a head has 10 seconds from its first byte, however long the connection was idle', () => {
  for (const idleMs of [0, 74_000]) {
    const { connection, send, secondsSurvived } = connect();
    send(get('/'));
    connection.passTime(idleMs);
    send('GET /');
    assert.equal(secondsSurvived('x'), 10);
  }
});

test('a new connection, and a connection after its last response, stay for only 10 seconds', () => {
  assert.equal(connect().secondsSurvived('G'), 10);
  const { send, secondsSurvived } = connect();
  send(get('/', 'Connection: close\r\n'));
  assert.equal(secondsSurvived('G'), 10);
});

test('pipelined responses that are ready leave in one write', () => {
  const { send, writes, statuses } = connect();
  send(get('/').repeat(10));
  assert.deepEqual([writes.length, statuses().length], [1, 10]);
});

test('a long pipeline is served over several turns of the event loop', async () => {
  const { send, socket, statuses } = connect();
  send(get('/').repeat(1000));
  assert.ok(statuses().length < 200 && socket.isPaused());
  while (statuses().length < 1000) await setImmediate();
  assert.equal(socket.isPaused(), false);
});

test('a client that reads no responses gets no further requests served', async () => {
  let count = 0;
  const { send, socket, secondsSurvived } = connect((response) => response.end(String(count++).repeat(30_000)), false);
  send(get('/').repeat(1000));
  await setImmediate();
  assert.ok(count <= 4 && socket.isPaused(), `${count} requests`);
  assert.equal(secondsSurvived(), 600);
});

test('ambiguous framing gets 400 after the earlier responses, and ends the connection', () => {
  for (const request of [
    get('/', 'Content-Length: 0\r\nContent-Length: 0\r\n'),
    get('/', 'Content-Length: 0\r\nTransfer-Encoding: chunked\r\n'),
    get('/', 'Transfer-Encoding: identity\r\n'),
    get('/', 'Content-Length : 0\r\n'),
    `${CHUNKED}1\r\nab\r\n`,
    `${CHUNKED}0x0\r\n\r\n`,
  ]) {
    const { send, socket, statuses } = connect();
    send(get('/') + request + get('/'));
    assert.deepEqual([statuses(), socket.writableEnded], [[200, 400], true], request);
  }
});

test('a malformed body aborts its handler, and gets no second response', () => {
  let aborts = 0;
  connect((response) => response.onAborted(() => aborts++)).send(`${CHUNKED}x\r\n`);
  const { send, socket, statuses } = connect((response) => response.end('early'));
  send(`${CHUNKED}x\r\n`);
  assert.deepEqual([aborts, statuses(), socket.writableEnded], [1, [200], true]);
});

test('a handler that writes to another connection does not mix the bytes of both', async () => {
  let notify!: () => void;
  const watcher = connect((response) => (notify = () => response.cork(() => response.end('event'))));
  const writer = connect((response) => {
    response.writeStatus('201 Created');
    notify();
    response.end('written');
  });
  watcher.send(get('/'));
  writer.send(get('/'));
  await setImmediate();
  assert.match(watcher.writes.join(''), /^HTTP\/1\.1 200 OK(\r\n.+){3}\r\n\r\nevent$/);
  assert.match(writer.writes.join(''), /^HTTP\/1\.1 201 Created(\r\n.+){3}\r\n\r\nwritten$/);
});

test('connections that share the slab each get their own bytes in order, whenever they are flushed', async () => {
  const random = new Prng(1);
  const clients = Array.from({ length: 5 }, () => ({ ...connect(), expected: [] as string[] }));
  for (let i = 0; i < 2000; i++) {
    const { send, expected } = random.pick(clients);
    const body = `<${i}${'x'.repeat(random.chance(0.05) ? random.below(60_000) : 0)}>`;
    expected.push(body);
    send(get('/', `Content-Length: ${body.length}\r\n`) + body, random.chance(0.3));
    if (random.chance(0.05)) await setImmediate();
  }
  await setImmediate();
  for (const { writes, expected } of clients) {
    assert.deepEqual(writes.join('').split(/HTTP\/1\.1 200 OK(?:\r\n.+){3}\r\n\r\n/), ['', ...expected]);
  }
});

test('while each turn accepts a connection, a request is held, but not until the connections stop', async () => {
  const { input, send, statuses } = connect();
  const acceptForOneTurn = (): Promise<void> => setImmediate(input.accepted());
  send(get('/'));
  await acceptForOneTurn();
  send(get('/'));
  await acceptForOneTurn();
  send(get('/'));
  assert.equal(statuses().length, 2);
  while (statuses().length < 3) await acceptForOneTurn();
  await setImmediate();
  send(get('/'));
  assert.equal(statuses().length, 4);
});

test('the first request of a connection waits behind held requests, and a drain waits for its response', async () => {
  const { input, connection, send, statuses } = connect();
  input.hold(() => undefined);
  send(get('/'));
  assert.deepEqual(statuses(), []);
  await connection.flushed();
  assert.deepEqual(statuses(), [200]);
});
