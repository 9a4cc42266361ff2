import assert from 'node:assert/strict';
import { test } from 'node:test';
import { converse } from '../../../ports/http-client.ts';
import { SERVERS } from '../../../ports/http-servers.ts';
import { startFixture } from './http-fixture.ts';

/** More than the buffers of the system take. */
const BODY = 'x'.repeat(6 << 20);
const CLOSING_FRAMINGS = [
  `Connection: close\r\nContent-Length: ${BODY.length}\r\n\r\n${BODY}`,
  `Transfer-Encoding: chunked\r\n\r\n${BODY.length.toString(16)}\r\n${BODY}\r\n0\r\n\r\n`,
];

function head(path: string, headers = ''): string {
  return `PUT ${path} HTTP/1.1\r\nHost: localhost\r\n${headers}`;
}

for (const server of SERVERS) {
  const { name, http } = server;

  test(`${name}: a client that sends its whole body before it reads sees the rejection`, async (t) => {
    const { port } = await startFixture(t, { http });
    for (const [status, start] of [
      [400, head('/api/v1/kv/a?unknown=1')],
      [403, head('/api/v1/kv/a', 'Origin: http://other.example\r\n')],
      [404, head('/nowhere')],
      [413, head('/api/v1/kv/a')],
      ...(server.kind === 'node' ? [[404, head('/nowhere', 'Expect: 100-continue\r\n')]] : []),
      ...(server.kind === 'node' ? [[431, head('/', 'X: y\r\n'.repeat(100))]] : []),
    ]) {
      for (const framing of CLOSING_FRAMINGS) {
        const socket = (await server.connect(port)).pause();
        assert.ifError(await new Promise((resolve) => socket.write(`${start}${framing}`, resolve)));
        assert.match(await converse(socket.resume(), []), new RegExp(`^HTTP/1.1 ${status} `));
      }
    }
  });

  test(`${name}: an error has its own status line after 100 Continue`, async (t) => {
    const { port } = await startFixture(t, { http });
    const socket = await server.connect(port);
    await converse(
      socket,
      [head('/api/v1/kv/a', 'Expect: 100-Continue\r\nContent-Length: 1\r\n\r\n')],
      /Continue\r\n\r\n/,
    );
    assert.match(await converse(socket, ['{'], /invalid_json/), /^HTTP\/1.1 400 Bad Request\r\n/);
  });
}

test('the built-in server serves the request behind an offer to upgrade whose response precedes the end of its body', async (t) => {
  const server = SERVERS.find(({ kind }) => kind === 'node')!;
  const socket = await server.connect((await startFixture(t, { http: server.http })).port);
  const offer = head('/nowhere', 'Connection: Upgrade\r\nUpgrade: h2c\r\nContent-Length: 2\r\n\r\n');
  assert.doesNotMatch(await converse(socket, [`${offer}12`], /route_not_found/), /Connection: close/);
  await converse(socket, [`${offer}1`], /route_not_found/);
  assert.match(await converse(socket, [`2${offer}12`], /route_not_found/), /^HTTP\/1.1 404 /);
});
