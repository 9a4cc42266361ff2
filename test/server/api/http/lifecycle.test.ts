import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import test from 'node:test';
import { NodeClock } from '../../../../src/platform/node-clock.ts';
import type { Timer } from '../../../../src/ports/clock.ts';
import { rawExchange, startFixture } from './http-fixture.ts';

test('drain finishes what is under way with Connection: close and takes no new connections', async (t) => {
  const fixture = await startFixture(t);
  let release!: () => void;
  fixture.service.gate = new Promise((resolve) => (release = resolve));
  const put = 'PUT /api/v1/kv/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 11\r\n\r\n{"value":1}';
  const underWay = rawExchange(fixture.port, [put]);
  const idle = connect(fixture.port, '127.0.0.1');
  await once(idle, 'connect');
  // Answered after the PUT has been read.
  await fixture.fetch('/api/v1/kv/none');
  let drained = false;
  const draining = fixture.server.drain(20_000).then(() => (drained = true));
  const refused = connect(fixture.port, '127.0.0.1');
  const [error] = (await once(refused, 'error')) as [NodeJS.ErrnoException];
  assert.equal(error.code, 'ECONNREFUSED');
  assert.equal(drained, false);
  release();
  const { text, closed } = await underWay;
  assert.ok(closed);
  assert.match(text, /^HTTP\/1\.1 200 OK[^]*Connection: close[^]*"revision"/);
  await draining;
  // A connection that was open before is told to close by its next answer.
  idle.write('GET /api/v1/kv/none HTTP/1.1\r\nHost: localhost\r\n\r\n');
  let rest = '';
  idle.on('data', (data) => (rest += data.toString()));
  await once(idle, 'close');
  assert.match(rest, /^HTTP\/1\.1 404[^]*Connection: close/);
});

test('drain ends by itself when a request does not', async (t) => {
  const fixture = await startFixture(t);
  fixture.service.gate = new Promise(() => {});
  const stuck = connect(fixture.port, '127.0.0.1');
  stuck.write('PUT /api/v1/kv/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 11\r\n\r\n{"value":1}');
  await fixture.fetch('/api/v1/kv/none');
  await fixture.server.drain(1);
  const closed = once(
    stuck.on('error', () => {}),
    'close',
  );
  fixture.server.close();
  await closed;
});

test('CORS headers go only to origins that were named, and to nobody by default', async (t) => {
  const closed = await startFixture(t);
  const headers = { Origin: 'https://app.example', 'Access-Control-Request-Method': 'PUT' };
  for (const method of ['GET', 'OPTIONS']) {
    const response = await closed.fetch('/api/v1/kv/a', { method, headers });
    assert.equal(response.headers.get('access-control-allow-origin'), null);
  }
  const open = await startFixture(t, { corsOrigins: ['https://app.example'] });
  await open.put('a', 1);
  for (const [method, path] of [
    ['GET', '/api/v1/kv/a'],
    ['GET', '/api/v1/kv/none'],
    ['GET', '/api/v1/kv/range?prefix=a'],
    ['DELETE', '/api/v1/kv/a'],
    ['OPTIONS', '/api/v1/kv/a'],
    ['GET', '/nowhere'],
  ] as const) {
    const response = await open.fetch(path, { method, headers });
    assert.equal(response.headers.get('access-control-allow-origin'), 'https://app.example', `${method} ${path}`);
    assert.equal(response.headers.get('vary'), 'Origin');
    const other = await open.fetch(path, { method, headers: { ...headers, Origin: 'https://evil.example' } });
    assert.equal(other.headers.get('access-control-allow-origin'), null);
  }
  const preflight = await open.fetch('/api/v1/kv/a', { method: 'OPTIONS', headers });
  assert.match(preflight.headers.get('access-control-allow-methods')!, /PUT/);
  assert.match(preflight.headers.get('access-control-allow-headers')!, /If-Match/);
  const stream = await open.fetch('/api/v1/kv/range?prefix=a', {
    headers: { ...headers, Accept: 'application/x-ndjson' },
  });
  assert.equal(stream.headers.get('access-control-allow-origin'), 'https://app.example');
});

test('a server that retires still takes connections, and closes each after its answer', async (t) => {
  const fixture = await startFixture(t);
  fixture.server.retire();
  for (let i = 0; i < 2; i++) {
    const { text, closed } = await rawExchange(fixture.port, [
      'GET /api/v1/kv/none HTTP/1.1\r\nHost: localhost\r\n\r\n',
    ]);
    assert.match(text, /^HTTP\/1\.1 404[^]*Connection: close/);
    assert.ok(closed);
  }
});

/** Its timers fire when the test says so. */
class HeldClock extends NodeClock {
  readonly #callbacks: (() => void)[] = [];

  override setTimer(_delayMs: number, callback: () => void): Timer {
    this.#callbacks.push(callback);
    return { cancel() {} };
  }

  fire(): void {
    for (const callback of this.#callbacks) callback();
  }
}

test('a connection that was taken just before the port closed gets its answer', async (t) => {
  const clock = new HeldClock();
  const fixture = await startFixture(t, { clock });
  const late = connect(fixture.port, '127.0.0.1');
  await once(late, 'connect');
  // Answered after the connection has been taken.
  await fixture.fetch('/api/v1/kv/none');
  const drained = fixture.server.drain(20_000).then(() => fixture.server.close());
  await assert.rejects(once(connect(fixture.port, '127.0.0.1'), 'connect'), { code: 'ECONNREFUSED' });
  late.write('GET /api/v1/kv/none HTTP/1.1\r\nHost: localhost\r\n\r\n');
  const ended = once(late, 'close').then(() => ['closed']);
  const [answer] = (await Promise.race([once(late, 'data'), ended])) as [Buffer | string];
  assert.match(answer.toString(), /^HTTP\/1\.1 404/);
  clock.fire();
  await drained;
});
