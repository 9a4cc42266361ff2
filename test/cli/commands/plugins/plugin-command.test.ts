// test/docs/plugins.system.test.ts runs the command against real plugins. Here a server gives the answers
// that a real node has only for moments.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import test from 'node:test';
import type { PluginsJson } from '../../../../src/base/plugin-json.ts';
import { runCli, type Ran } from '../../run-cli.ts';

const LIST: PluginsJson = {
  items: [
    {
      name: 'shop',
      state: 'running',
      restarts: 1,
      error: 'exit code 7',
      routes: ['POST /transfer', 'GET /orders/:id'],
      triggers: [
        { name: 'audit', runsHere: true, revision: 7, lagSeconds: 1.2 },
        { name: 'mail', runsHere: true, revision: 5, lagSeconds: 400, error: 'no\naddress\x1b[2J' },
        { name: 'new', runsHere: false, revision: 0 },
      ],
    },
    { name: 'broken', state: 'failed', restarts: 12, error: 'x'.repeat(200), routes: [], triggers: [] },
  ],
};

async function list(answer: object, flags: readonly string[] = [], status = 200): Promise<Ran> {
  const server = createServer((_, response) => response.writeHead(status).end(JSON.stringify(answer)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  try {
    const { port } = server.address() as AddressInfo;
    return await runCli(['plugin', 'list', ...flags, '--management', `127.0.0.1:${port}`]);
  } finally {
    server.close().closeAllConnections();
  }
}

test('plugin list has tables of plugins, routes and triggers, and each whole error on one line', async () => {
  const { code, out, err } = await list(LIST);
  assert.equal(code, 0);
  assert.equal(
    out,
    `NAME    STATE    RESTARTS
shop    running  1
broken  failed   12

PLUGIN  ROUTE
shop    POST /transfer
shop    GET /orders/:id

PLUGIN  TRIGGER  RUNS      LAG
shop    audit    here      1 s
shop    mail     here      6 min 40 s
shop    new      not here  -
`,
  );
  assert.deepEqual(err.trimEnd().split('\n'), [
    'warning: the plugin shop was restarted: exit code 7',
    'warning: the trigger mail of shop fails: no\u00b7address\u00b7[2J',
    `warning: the plugin broken has failed: ${'x'.repeat(200)}`,
  ]);
});

test('plugin list prints the answer as JSON, or one raw line for each plugin', async () => {
  for (const flags of [['--json'], ['-o', 'json']]) {
    const { out, err } = await list(LIST, flags);
    assert.deepEqual([JSON.parse(out), err], [LIST, '']);
  }
  assert.equal((await list(LIST, ['-o', 'raw'])).out, 'shop\trunning\t1\nbroken\tfailed\t12\n');
});

test('plugin list says how to add a plugin to a node without any', async () => {
  const { code, err } = await list({ items: [] });
  assert.deepEqual([code, err], [0, 'this node has no plugins: start it with --plugin NAME=MODULE\n']);
});
