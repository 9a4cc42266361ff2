import assert from 'node:assert/strict';
import { connect } from 'node:net';
import test from 'node:test';
import { CairnError } from '../../../../src/base/errors.ts';
import { hashKey } from '../../../../src/database/commands/key.ts';
import { SlowRequests } from '../../../../src/server/observability/slow-requests.ts';
import { LogLines } from '../log-lines.ts';
import { ManualClock } from '../binary/harness.ts';
import { send, startApi } from './every-route.ts';
import { problemOf, rawExchange, startFixture } from './http-fixture.ts';

const MADE_ID = /^[\da-z]+-\d+$/;

/** What the server calls a request that is sent with these headers. */
async function idFor(port: number, headers: string): Promise<string> {
  const request = `GET /api/v1/kv/a HTTP/1.1\r\nHost: localhost\r\n${headers}\r\n\r\n`;
  const { text } = await rawExchange(port, [request], (answer) => answer.endsWith('}'));
  const ids = [...text.matchAll(/^x-request-id: (.*)$/gim)].map(([, id]) => id!.trim());
  assert.equal(ids.length, 1, text);
  assert.equal((JSON.parse(text.slice(text.indexOf('{'))) as { requestId: string }).requestId, ids[0]);
  return ids[0]!;
}

test('every answer names its request: by the id that the client has sent, else by a new one', async (t) => {
  const api = await startApi(t);
  const made = new Set<string>();
  let count = 0;
  const others = api.calls.flatMap((call) => [
    { ...call, name: `OPTIONS ${call.url.pathname}`, method: 'OPTIONS', body: undefined },
    { ...call, name: `PATCH ${call.url.pathname}`, method: 'PATCH', body: undefined },
    { ...call, name: `GET /nowhere`, method: 'GET', body: undefined, url: new URL('/nowhere', call.url) },
  ]);
  for (const call of [...api.calls, ...others]) {
    for (const change of [{}, { query: 'surprise=1' }, { headers: { Host: 'evil.example' } }]) {
      const requestId = `test:${count++}`;
      const sent = await send(call, { ...change, headers: { ...change.headers, 'X-Request-Id': requestId } });
      assert.equal(sent.headers['x-request-id'], requestId, call.name);
      if (sent.detail !== '') assert.equal(sent.requestId, requestId, call.name);

      const { headers } = await send(call, change);
      assert.match(headers['x-request-id'] as string, MADE_ID, call.name);
      made.add(headers['x-request-id'] as string);
    }
  }
  assert.equal(made.size, count, 'no id is made twice, also not by the two ports');
});

test('an answer without a body and a stream name their request too', async (t) => {
  const { fetch, put } = await startFixture(t);
  const revision = await put('a', 1);
  const headers = { 'X-Request-Id': 'mine' };
  const unchanged = await fetch('/api/v1/kv/a', { headers: { ...headers, 'If-None-Match': `"${revision}"` } });
  assert.equal(unchanged.status, 304);
  assert.equal(unchanged.headers.get('x-request-id'), 'mine');
  const stream = await fetch('/api/v1/kv/range?prefix=a', { headers: { ...headers, Accept: 'application/x-ndjson' } });
  assert.match(await stream.text(), /"done":true/);
  assert.equal(stream.headers.get('x-request-id'), 'mine');
});

test('an id that could not stand in a header, in JSON or in a log line is replaced', async (t) => {
  const { port } = await startFixture(t);
  const longest = 'x'.repeat(128);
  for (const id of ['7', longest, 'Root=1-67891233-abcdef012345678912345678', '0198c1d2-7f3a-7000-8000-1a2b3c4d5e6f']) {
    assert.equal(await idFor(port, `X-Request-Id: ${id}`), id);
  }
  const unusable = ['', `${longest}x`, 'x'.repeat(10_000), 'a b', 'a"b', 'a\\b', 'a\tb', '<a>', 'a,b', '\u00e9'];
  for (const id of unusable) assert.match(await idFor(port, `X-Request-Id: ${id}`), MADE_ID, JSON.stringify(id));
});

test('an id brings no line of its own into the answer', async (t) => {
  const { port } = await startFixture(t);
  assert.equal(await idFor(port, 'X-Request-Id: a\r\nSet-Cookie: b=1'), 'a');
  // Either the server ends the connection at such a character, or the id is replaced.
  for (const end of ['\n', '\r', '\x7f']) {
    const request = `GET /api/v1/kv/a HTTP/1.1\r\nHost: localhost\r\nX-Request-Id: a${end}Set-Cookie: b=1\r\n\r\n`;
    const { text } = await rawExchange(port, [request], (answer) => answer.endsWith('}'));
    assert.doesNotMatch(text, /^HTTP\/1\.1 2|set-cookie/i, JSON.stringify(end));
  }
});

test('of several ids the first one counts', async (t) => {
  const { port } = await startFixture(t);
  assert.equal(await idFor(port, 'X-Request-Id: first\r\nX-Request-Id: second'), 'first');
  assert.match(await idFor(port, 'X-Request-Id: a b\r\nX-Request-Id: second'), MADE_ID);
});

test('a browser may send the id from an allowed page, and read it', async (t) => {
  const { fetch } = await startFixture(t, { corsOrigins: ['https://app.example'] });
  const headers = { Origin: 'https://app.example', 'Access-Control-Request-Method': 'GET' };
  const preflight = await fetch('/api/v1/kv/a', { method: 'OPTIONS', headers });
  assert.match(preflight.headers.get('access-control-allow-headers')!, /\bX-Request-Id\b/);
  assert.match(preflight.headers.get('access-control-expose-headers')!, /\bX-Request-Id\b/);
});

test('the log names the request that failed unexpectedly', async (t) => {
  const logger = new LogLines();
  const { fetch, service } = await startFixture(t, { logger });
  service.writeError = new CairnError('disk_error', 'EIO');
  const answer = await fetch('/api/v1/kv/a', { method: 'DELETE', headers: { 'X-Request-Id': 'mine' } });
  assert.equal((await problemOf(answer))['requestId'], 'mine');
  assert.deepEqual(logger.of('an HTTP request failed'), [{ err: service.writeError, requestId: 'mine' }]);
});

test('a slow request is logged with route, partition and duration, and without its key', async (t) => {
  const logger = new LogLines();
  const clock = new ManualClock();
  const slowRequests = new SlowRequests({ thresholdMs: 500, clock, logger });
  const { fetch, service, port } = await startFixture(t, { clock, slowRequests });
  const key = new TextEncoder().encode('secret');
  const common = { protocol: 'http', partition: hashKey(key, service.partitionCount).partition };
  const remove = service.write.bind(service);
  let durationMs = 0;
  service.write = (...call) => {
    clock.advance(durationMs);
    remove(...call);
  };
  const removeIn = async (milliseconds: number, requestId: string): Promise<void> => {
    durationMs = milliseconds;
    await fetch('/api/v1/kv/secret', { method: 'DELETE', headers: { 'X-Request-Id': requestId } });
  };
  await removeIn(499, 'quick');
  await removeIn(500, 'slow');
  service.writeError = new CairnError('unavailable', 'no quorum');
  await removeIn(700, 'failed');
  const lines: object[] = [
    { ...common, route: 'delete', durationMs: 500, status: 200, requestId: 'slow' },
    { ...common, route: 'delete', durationMs: 700, status: 503, requestId: 'failed' },
  ];
  assert.deepEqual(logger.of('slow request'), lines);

  // A client that has lost its patience.
  const socket = connect(port, '127.0.0.1');
  t.after(() => socket.destroy());
  service.blocked = true;
  service.get = () => {
    clock.advance(900);
    socket.destroy();
    return new Promise(() => {});
  };
  socket.write('GET /api/v1/kv/secret HTTP/1.1\r\nHost: localhost\r\nX-Request-Id: left\r\n\r\n');
  while (logger.all.length < 3) await new Promise((resolve) => setImmediate(resolve));
  lines.push({ ...common, route: 'get', durationMs: 900, status: 'aborted', requestId: 'left' });
  assert.deepEqual(logger.of('slow request'), lines);
});
