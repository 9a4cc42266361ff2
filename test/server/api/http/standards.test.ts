import assert from 'node:assert/strict';
import { test } from 'node:test';
import { peopledAccess } from '../../../database/access/memory-access.ts';
import { SMALL, temporaryDirectory } from '../../../integration/data-directory.ts';
import { startInProcess } from '../../../integration/node-in-process.ts';
import { converse } from '../../../ports/http-client.ts';
import { get } from '../../../ports/http-conformance.ts';
import { SERVERS } from '../../../ports/http-servers.ts';
import { startFixture } from './http-fixture.ts';

const BUILT_IN = SERVERS.filter(({ kind }) => kind === 'node');

function statusesOf(text: string): number[] {
  return (text.match(/(?<=HTTP\/1\.1 )\d+/g) ?? []).map(Number);
}

for (const server of BUILT_IN) {
  const { name, http } = server;

  test(`${name}: a head is rejected without 100 Continue, and nothing behind it is served`, async (t) => {
    const access = peopledAccess();
    const { port } = await startFixture(t, { http, access: access.known });
    const [root, ann] = ['root', 'ann'].map((user) => `Authorization: Bearer ${access.tokenOf(user)}\r\n`);
    for (const [status, line, headers, length = 1] of [
      [400, 'PUT /api/v1/kv/a?unknown=1', root],
      [401, 'PUT /api/v1/kv/a', ''],
      [403, 'PUT /api/v1/kv/a', `${root}Origin: http://other.example\r\n`],
      [403, 'PUT /api/v1/kv/orders/1', ann],
      [403, 'PATCH /api/v1/kv/orders/1', `${ann}Content-Type: application/merge-patch+json\r\n`],
      [404, 'PUT /nowhere', root],
      [413, 'PUT /api/v1/kv/a', root, 1 << 30],
      [415, 'POST /api/v1/kv/txn', `${root}Content-Type: image/png\r\n`],
    ] as const) {
      const head = `${line} HTTP/1.1\r\nHost: localhost\r\n${headers}Expect: 100-continue\r\nContent-Length: ${length}\r\n\r\n`;
      for (const rest of ['', `1${get('/')}`]) {
        const text = await converse(await server.connect(port), [head + rest], /100 Continue/);
        assert.deepEqual(statusesOf(text), [status], head);
      }
    }
  });

  test(`${name}: the host of a target in absolute form is checked in place of the Host header`, async (t) => {
    const { port } = await startFixture(t, { http });
    const path = '/api/v1/kv/range?limit=1';
    for (const [status, target, headers = 'Host: localhost'] of [
      [200, `http://localhost:1${path}`],
      [200, `HTTPS://[::1]${path}`, 'Host: other.example'],
      [403, `http://other.example${path}`],
      [403, 'http://other.example?a'],
      [403, `http://localhost${path}`, 'Host: other.example\r\nOrigin: http://other.example'],
      [400, `http://localhost@other.example${path}`],
      [400, `http://${path}`],
      [400, `ftp://localhost${path}`],
    ] as const) {
      const request = `GET ${target} HTTP/1.1\r\n${headers}\r\nConnection: close\r\n\r\n`;
      assert.deepEqual(statusesOf(await converse(await server.connect(port), [request])), [status], request);
    }
  });
}

test('a client that closes its half gets the response to a write, a whole export, and the end of a watch', async (t) => {
  const node = await startInProcess(temporaryDirectory(t), [...SMALL, '--http-server', 'node']);
  const send = async (text: string): Promise<string> =>
    converse((await BUILT_IN[0]!.connect(node.httpPort)).end(text), []);
  try {
    const put = 'PUT /api/v1/kv/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 11\r\n\r\n{"value":1}';
    assert.deepEqual(statusesOf(await send(put)), [200]);
    assert.match(await send(get('/api/v1/kv/range?prefix=', 'Accept: application/x-ndjson\r\n')), /"done":true/);
    assert.match(await send(get('/api/v1/watch?prefix=')), /^HTTP\/1\.1 200 .*\r\n0\r\n\r\n$/s);
  } finally {
    await node.stop();
  }
});
