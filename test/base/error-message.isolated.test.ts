import assert from 'node:assert/strict';
import dns from 'node:dns';
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { test } from 'node:test';
import { errorMessage } from '../../src/base/error-message.ts';
import { callHttp } from '../../src/cli/connect/call-http.ts';
import { getCluster } from '../../src/client/management/calls.ts';
import { NodeNetwork } from '../../src/platform/network/node-network.ts';
import { NodeClock } from '../../src/platform/node-clock.ts';
import { JwtKeys } from '../../src/platform/secrets/jwt-keys.ts';
import { LogLines } from '../server/api/log-lines.ts';

test('an error without a message is described by its code or its name', () => {
  assert.equal(errorMessage(Object.assign(new Error(), { code: 'EIO' })), 'EIO');
  assert.equal(errorMessage(new AggregateError([])), 'AggregateError');
});

test('a refused connection has a reason if the host has two addresses', async (t) => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  await once(server.close(), 'close');
  const addresses = [
    { address: '127.0.0.1', family: 4 },
    { address: '::ffff:127.0.0.1', family: 6 },
  ];
  t.mock.method(dns, 'lookup', (_name: string, _options: object, done: () => void) =>
    process.nextTick(done, null, addresses),
  );
  const address = `https://localhost:${port}`;
  const refused = { message: /ECONNREFUSED 127\.0\.0\.1/ };
  await assert.rejects(new NodeNetwork().connect('localhost', port), refused);
  const log = new LogLines();
  const failure = await JwtKeys.open(address, log, new NodeClock()).then((keys) => keys.close(), errorMessage);
  assert.match(JSON.stringify([failure, log.all]), refused.message);
  const node = { address, port: 'a port', timeoutMs: 60_000, tlsCa: 'system' };
  await assert.rejects(callHttp(node, getCluster), { message: /listen|refused/ });
});
