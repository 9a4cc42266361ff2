// Where uWebSockets.js goes on with a closed connection, these tests end the process, or see a request that nobody may serve.
import assert from 'node:assert/strict';
import test from 'node:test';
import { REQUEST_WORK, TurnLimit } from '../../../../src/server/api/http/turn-limit.ts';
import { converse } from '../../../ports/http-client.ts';
import { get } from '../../../ports/http-conformance.ts';
import { SERVERS } from '../../../ports/http-servers.ts';
import { startFixture } from './http-fixture.ts';

const RULE = 'Rule bad-input-costs-one-connection';
/** A response of this size uncorks the socket. */
const LARGE = 'x'.repeat(20_000);
const TINY_CHUNKS = `Transfer-Encoding: chunked\r\n\r\n${'1\r\n \r\n'.repeat(140_000)}0\r\n\r\n`;

function post(path: string, body: string, headers = ''): string {
  return `POST ${path} HTTP/1.1\r\nHost: localhost\r\n${headers}Content-Length: ${body.length}\r\n\r\n${body}`;
}

for (const server of SERVERS) {
  const { name, http } = server;

  test(`${RULE}: ${name} closes a connection with too many chunks, whether it reads or discards them`, async (t) => {
    const { port, metrics } = await startFixture(t, { http });
    t.mock.method(TurnLimit.prototype, 'isExceededBy', (work: number) => work !== REQUEST_WORK);
    for (const path of ['/api/v1/kv/batch', '/nowhere']) {
      await converse(await server.connect(port), [`POST ${path} HTTP/1.1\r\nHost: localhost\r\n${TINY_CHUNKS}`]);
    }
    assert.match(await metrics.text(), /^cairn_http_aborted_total 2$/m);
    assert.match(await converse(await server.connect(port), [get('/api/v1/kv/a')], /\r\n\r\n/), /^HTTP\/1.1 404/);
  });

  for (const closer of ['client', 'node'] as const) {
    test(`${RULE}: ${name} executes nothing behind a body after which the ${closer} closes`, async (t) => {
      const fixture = await startFixture(t, { http });
      const send = async (text: string, until?: RegExp) => converse(await server.connect(fixture.port), [text], until);
      await send(post('/api/v1/kv/batch', `{"large":"${LARGE}"}`), /\r\n\r\n/);
      fixture.server.retire(closer === 'node');
      const headers = closer === 'client' ? 'Connection: close\r\n' : '';
      const behind = post('/api/v1/kv/batch', '{"behind":1}');
      for (const path of ['/api/v1/kv/batch', '/nowhere']) {
        await send(get('/api/v1/kv/large') + post(path, '{"a":1}', headers) + behind);
      }
      await send(post('/api/v1/kv/batch/get', '{"keys":["large"]}', headers) + behind);
      assert.match(await send(post('/api/v1/kv/batch/get', '{"keys":["large"]}', headers)), new RegExp(`"${LARGE}"`));
      assert.match(await send(get('/api/v1/kv/behind'), /\r\n\r\n/), /^HTTP\/1.1 404/);
    });
  }

  test(`${name} responds to an empty body whose head arrives in two parts`, async (t) => {
    const { port } = await startFixture(t, { http });
    const request = post('/api/v1/kv/batch', '');
    const parts = [get('/api/v1/kv/a') + request.slice(0, 20), request.slice(20)];
    const socket = await server.connect(port);
    await converse(socket, parts.slice(0, 1), /}$/);
    assert.match(await converse(socket, parts.slice(1), /\r\n\r\n/), /^HTTP\/1.1 400/);
  });
}
