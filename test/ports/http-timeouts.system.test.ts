import assert from 'node:assert/strict';
import { connect } from 'node:net';
import { test, type TestContext } from 'node:test';
import type { HttpResponse } from '../../src/ports/http.ts';
import { converse } from './http-client.ts';
import { echo, get, sendLarge } from './http-conformance.ts';
import { SERVERS, type TestedServer } from './http-servers.ts';

async function outlast(t: TestContext, server: TestedServer): Promise<void> {
  const patient = withResolver<HttpResponse>();
  const unread = withResolver<void>();
  const listener = await server.http.listen('127.0.0.1', 0, [
    { method: 'any', pattern: '/*', handler: echo },
    { method: 'get', pattern: '/later', handler: (response) => patient.resolve(response.onAborted(() => {})) },
    { method: 'get', pattern: '/large', handler: (response) => sendLarge(response.onAborted(unread.resolve)) },
  ]);
  t.after(() => listener.close());
  const { port } = listener;
  // They are older than the connections that must be closed.
  const waiting = converse(await server.connect(port), [get('/later')], /at last$/);
  const response = await patient.promise;
  const put = (bytes: number): string => `PUT / HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${bytes}\r\n\r\n`;
  const steady = await server.connect(port);
  steady.write(put(1 << 29));

  const [silent, answered, slowHead, slowBody, deaf] = await Promise.all(
    Array.from({ length: 5 }, () => server.connect(port)),
  );
  const withoutHandshake = connect(port, '127.0.0.1').on('error', () => {});
  deaf!.pause().write(get('/large'));
  const idle = converse(answered!, [get('/')]);
  const closed = Promise.all([
    converse(silent!, []),
    converse(withoutHandshake, []),
    server.kind === 'node' || idle,
    converse(slowHead!, ['GET / HTTP/1.1\r\nX: ']),
    converse(slowBody!, [put(1000)]),
    unread.promise,
  ]);
  const dripping = setInterval(() => {
    slowHead!.write('x');
    slowBody!.write('x');
    steady.write(Buffer.alloc(64 << 10));
  }, 500);
  t.after(() => clearInterval(dripping));
  await closed;
  deaf!.destroy();
  assert.equal(answered!.closed, server.kind !== 'node', server.name);
  assert.equal(steady.resume().closed, false, server.name);
  response.cork(() => response.end('at last'));
  assert.match(await waiting, /^HTTP\/1\.1 200/, server.name);
}

function withResolver<T>(): { readonly promise: Promise<T>; readonly resolve: (value?: T) => void } {
  let resolve!: (value?: T) => void;
  const promise = new Promise<T>((given) => (resolve = given as typeof resolve));
  return { promise, resolve };
}

// All in one test: uWebSockets.js has no shorter time-out than the real one.
test('connections without progress are closed; a steady upload and a request that waits for its answer are not', async (t) => {
  await Promise.all(SERVERS.map((server) => outlast(t, server)));
});
