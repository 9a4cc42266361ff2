import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import { runCli } from '../run-cli.ts';

test('a user who may not read the status is told the right that the whole command needs', async (t) => {
  const server = createServer((_, response) => {
    response.writeHead(403, { 'content-type': 'application/json', connection: 'close' });
    response.end(JSON.stringify({ code: 'forbidden', detail: 'none of its roles has the right "metrics"' }));
  });
  t.after(() => server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const management = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  for (const [command, right] of [
    ['cluster upgrade --yes', 'admin'],
    ['cluster split --partitions 4 --yes', 'admin'],
    ['cluster split --cancel', 'admin'],
    ['cluster split --automatic off', 'admin'],
    ['cluster leader-zone eu', 'admin'],
    ['cluster leader-zone --unset', 'admin'],
    ['node remove n2', 'admin'],
    ['node verify', 'admin'],
    ['cluster split', 'metrics'],
    ['cluster leader-zone', 'metrics'],
  ] as const) {
    const { code, err } = await runCli([...command.split(' '), '--management', management]);
    assert.deepEqual([code, /the right "(\w+)"/.exec(err)?.[1]], [5, right], command);
  }
});
