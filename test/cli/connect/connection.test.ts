import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { test } from 'node:test';
import { loadConfig } from '../../../src/server/config/load.ts';
import { afterwards, temporaryDirectory, until } from '../../integration/data-directory.ts';
import { startInProcess } from '../../integration/node-in-process.ts';
import { runCli } from '../run-cli.ts';

test('when nobody listens, that is told with the address and what to check', async () => {
  const { code, out, err } = await runCli(['get', 'a', '--endpoints', '127.0.0.1:1,127.0.0.1:2']);
  assert.deepEqual([code, out], [6, '']);
  assert.match(err, /127\.0\.0\.1:1 can't be reached: .*ECONNREFUSED.*; 127\.0\.0\.1:2 can't be reached/);
  assert.match(err, /Is a node running there\? --endpoints takes its client port, 9090/);
});

test('an HTTP port is told from a node that is gone', async (t) => {
  // As the HTTP port of a node: silent until a request is complete.
  const server = createServer((socket) => {
    t.after(() => socket.destroy());
    socket.on('data', (chunk) => {
      if (chunk.toString('latin1').startsWith('GET '))
        socket.end('HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n');
    });
  });
  t.after(() => server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const endpoint = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const { code, err } = await runCli(['get', 'a', '--endpoints', endpoint]);
  assert.equal(code, 2);
  assert.match(err, new RegExp(`${endpoint} is an HTTP port; --endpoints takes the client port`));
});

test('a command waits longer than a node takes to answer', async () => {
  const { requestTimeoutMs } = loadConfig({ flags: {}, environment: {} });
  const { out } = await runCli(['put', '--help']);
  assert.ok(Number(/--timeout-ms .*?\(default: (\d+)\)/s.exec(out)?.[1]) > requestTimeoutMs, out);
});

test('a --tls-ca that can not be read is wrong usage for each port', async () => {
  for (const words of [
    ['get', 'a'],
    ['cluster', 'status'],
    ['user', 'list'],
    ['auth', 'login', '--user', 'ann'],
  ]) {
    const missing = await runCli([...words, '--tls-ca', '/nowhere/ca.crt'], 'password');
    assert.deepEqual(
      [missing.code, /--tls-ca: can't read \/nowhere\/ca.crt/.test(missing.err)],
      [2, true],
      missing.err,
    );
    const empty = await runCli([...words, '--tls-ca='], 'password');
    assert.deepEqual([empty.code, /--tls-ca: expected a file/.test(empty.err)], [2, true], empty.err);
  }
});

test('a token goes to the client port of another machine without TLS only after a URL with http://', async (t) => {
  const node = await startInProcess(temporaryDirectory(t), ['--partitions', '1', '--allow-host', '0.0.0.0']);
  afterwards(t, () => node.stop());
  await until('the node is ready', () => node.isReady);
  // The wildcard address is no loopback address, but it leads to this node.
  const endpoints = ['--endpoints', `0.0.0.0:${node.clientPort}`];
  const token = { CAIRN_TOKEN: 'a.b.c' };
  for (const words of [['put', 'a', '1'], ['bench']]) {
    const { code, err } = await runCli([...words, ...endpoints], '', token);
    assert.equal(code, 2, err);
    assert.match(err, /pass --tls-ca, or others could read the token.*--url http:/);
  }
  assert.equal((await runCli(['put', 'a', '1', ...endpoints])).code, 0);
  const chosen = await runCli(['put', 'a', '1', '--url', `http://0.0.0.0:${node.httpPort}`], '', token);
  assert.equal(chosen.code, 0, chosen.err);
});
