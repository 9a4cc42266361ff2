import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import http from 'node:http';
import http2 from 'node:http2';
import net from 'node:net';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { brotliCompressSync, deflateSync, gzipSync, zstdCompressSync } from 'node:zlib';
import { fetchNode } from '../../../src/cli/connect/fetch-node.ts';
import { makeAuthority, makeNodeCertificate } from '../../../src/cli/commands/admin/make-certificate.ts';
import { sendRequest, type OutgoingRequest } from '../../../src/platform/http/send-request.ts';
import { until } from '../../integration/data-directory.ts';
import { listenDuring, serve } from './test-server.ts';

async function textAt(url: URL, request: OutgoingRequest = {}): Promise<string> {
  return (await sendRequest(url, request)).text();
}

test('a command reaches a port that browsers refuse', async (t) => {
  const server = http.createServer((_, response) => response.end('reached'));
  for (const port of [10_080, 6665, 6666, 6667, 6668, 6669]) {
    if ((await listenDuring(t, server, port).catch(() => null)) === null) continue;
    return assert.equal(await (await fetchNode(new URL(`http://127.0.0.1:${port}`), {}, {})).text(), 'reached');
  }
  assert.fail('all of these ports are in use');
});

test('a server that offers HTTP/2 gets HTTP/1.1, and must have the expected authority and name', async (t) => {
  const authority = await makeAuthority(1);
  const certificate = await makeNodeCertificate(authority, 'n1', ['db.example'], 1);
  const server = http2.createSecureServer({ ...certificate, allowHTTP1: true }, (request, response) =>
    response.end(request.httpVersion),
  );
  const url = new URL(`https://127.0.0.1:${await listenDuring(t, server)}`);
  assert.equal(await textAt(url, { ca: authority.cert, servername: 'db.example' }), '1.1');
  await assert.rejects(textAt(url, { ca: authority.cert }), { code: 'ERR_TLS_CERT_ALTNAME_INVALID' });
  await assert.rejects(textAt(url, { servername: 'db.example' }), { code: /UNABLE_TO_VERIFY|SELF_SIGNED/ });
});

test('requests reuse a connection until one of them is aborted', async (t) => {
  const controller = new AbortController();
  const url = await serve(t, (request, response) =>
    request.url === '/silent' ? controller.abort(new Error('too late')) : response.end(`${request.socket.remotePort}`),
  );
  const first = await textAt(url);
  assert.equal(await textAt(url), first);
  await assert.rejects(textAt(new URL('/silent', url), { signal: controller.signal }), /too late/);
  assert.notEqual(await textAt(url), first);
  await assert.rejects(textAt(url, { signal: controller.signal }), /too late/);
});

test('a body is read as it arrives, and fails with the reason of the signal', async (t) => {
  const url = await serve(t, (_, response) => response.write('first'));
  const controller = new AbortController();
  const chunks = (await sendRequest(url, { signal: controller.signal })).body[Symbol.asyncIterator]();
  assert.equal(String((await chunks.next()).value), 'first');
  controller.abort(new Error('too late'));
  await assert.rejects(chunks.next(), /too late/);
});

test('the body of a request has its length in bytes, whatever the method', async (t) => {
  const url = await serve(t, (request, response) => {
    void text(request).then((body) => response.end(`${request.headers['content-length']} ${body}`));
  });
  for (const method of ['PUT', 'DELETE']) assert.equal(await textAt(url, { method, body: 'é' }), '2 é');
});

test('a compressed response is decompressed', async (t) => {
  const encoders = { gzip: gzipSync, deflate: deflateSync, br: brotliCompressSync, zstd: zstdCompressSync };
  for (const [name, encode] of Object.entries(encoders)) {
    const url = await serve(t, (_, response) => response.setHeader('content-encoding', name).end(encode('plain')));
    assert.equal(await textAt(url), 'plain', name);
  }
  const empty = await serve(t, (_, response) => response.writeHead(204, { 'content-encoding': 'gzip' }).end());
  assert.equal(await textAt(empty), '');
});

test('a connection that closes before the end of the response fails the request', async (t) => {
  const cases = [
    ['', { message: 'other side closed', mayNeedTls: true }],
    ['HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf', { message: 'other side closed', mayNeedTls: false }],
    ['HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: other\r\n\r\n', Error],
    ['no HTTP\r\n', { code: /^HPE_/ }],
  ] as const;
  for (const [sent, expected] of cases) {
    const server = net.createServer((socket) => socket.once('data', () => socket.end(sent)));
    await assert.rejects(textAt(new URL(`http://127.0.0.1:${await listenDuring(t, server)}`)), expected);
  }
});

test('a response that precedes the end of an upload ends the upload', async (t) => {
  const server = net.createServer({ pauseOnConnect: true });
  const url = new URL(`http://127.0.0.1:${await listenDuring(t, server)}`);
  const body = Buffer.alloc(32 << 20);
  const answer = textAt(url, { method: 'PUT', body });
  const [socket] = (await once(server, 'connection')) as [net.Socket];
  socket.on('error', () => undefined).write('HTTP/1.1 413 Too Large\r\nContent-Length: 2\r\n\r\nno');
  assert.equal(await answer, 'no');
  socket.resume();
  await until('the connection is closed', () => socket.closed);
  assert.ok(socket.bytesRead < body.length);
});

test('the proxy variables apply only with NODE_USE_ENV_PROXY, and no request loads the code of fetch', async (t) => {
  const proxy = http.createServer((_, response) => response.end('proxied'));
  proxy.on('connect', (_, socket) => socket.end('HTTP/1.1 403 No tunnel\r\n\r\n'));
  const HTTP_PROXY = `http://127.0.0.1:${await listenDuring(t, proxy)}`;
  const { port } = await serve(t, (_, response) => response.end('direct'));
  const urls = ['http://store.test', 'http://s3.inside.test', 'https://store.test'].map((url) => `${url}:${port}`);
  const script = `
    import dns from 'node:dns';
    import { sendRequest } from '${new URL('../../../src/platform/http/send-request.ts', import.meta.url).href}';
    dns.lookup = (name, options, done) => process.nextTick(done, null, [{ address: '127.0.0.1', family: 4 }]);
    for (const url of ${JSON.stringify(urls)})
      console.log(await sendRequest(new URL(url), {}).then((response) => response.text(), (error) => error.code ?? error.message));
    console.log(process.moduleLoadList.some((name) => name.includes('undici')));`;
  const run = async (variables: NodeJS.ProcessEnv): Promise<string[]> => {
    const env = { HTTP_PROXY, NO_PROXY: 'other.test inside.test', ...variables };
    const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', script], { env });
    return stdout.trimEnd().split('\n');
  };
  const [off, on, socks] = await Promise.all([
    run({}),
    run({ NODE_USE_ENV_PROXY: '1' }),
    run({
      NODE_USE_ENV_PROXY: '1',
      HTTP_PROXY: HTTP_PROXY.replace('http', 'socks5'),
      NO_PROXY: `.inside.test:${port}`,
    }),
  ]);
  assert.deepEqual(off, ['direct', 'direct', 'EPROTO', 'false']);
  assert.deepEqual(on.slice(0, 3), ['proxied', 'direct', 'ERR_PROXY_TUNNEL']);
  const refusal = 'a socks5:// proxy is not supported; name an HTTP proxy, or add store.test to NO_PROXY';
  assert.deepEqual(socks.slice(0, 3), [refusal, 'direct', refusal]);
});
