import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { describe, test, type TestContext } from 'node:test';
import { HIGHEST_VERSION } from '../../../src/base/versions.ts';
import { NodeClock } from '../../../src/platform/node-clock.ts';
import { NodeNetwork } from '../../../src/platform/network/node-network.ts';
import { helloFields } from '../../../src/replication/peers/handshake.ts';
import { DEFAULT_PEER_LIMITS } from '../../../src/replication/peers/limits.ts';
import { PeerSocket } from '../../../src/replication/peers/peer-socket.ts';
import { until } from '../../integration/data-directory.ts';
import { startPluginNode, type PluginNode } from '../../plugins/runtime/start-plugin-node.ts';

const SOURCE = `export default async function (plugin) {
  await plugin.cairn.createIndex('by-n', { prefix: 'order:', fields: ['n'] });
  setInterval(() => plugin.cairn.put('age', process.uptime()).catch(() => {}), 100);
  plugin.trigger('ages', { prefix: 'age' }, () => plugin.cairn.put('seen', true));
  plugin.route('GET', '/visit', () => plugin.cairn.put('visited', true));
}`;

async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  await once(server.close(), 'close');
  return port;
}

/** Starts a node with a busy plugin. When its cluster is old enough to be in use, another cluster calls it. */
async function calledAfter(t: TestContext, use: (node: PluginNode) => Promise<unknown>): Promise<PluginNode> {
  const port = await freePort();
  const flags = ['--node-id', 'n1', '--peer-port', String(port)];
  const node = await startPluginNode({ plugins: { busy: { source: SOURCE } }, flags });
  t.after(() => node.close());
  await use(node);
  const reader = node.client();
  await until('the cluster is 10 s old', async () => Number((await reader.get('age'))?.value) > 10);
  const versions = { highestVersion: HIGHEST_VERSION, clusterVersion: HIGHEST_VERSION };
  const address = { host: '127.0.0.1', port: 1 };
  const caller = {
    nodeId: 'n2',
    clusterId: 'old',
    incarnation: 'old',
    mapEpoch: 3,
    address,
    wallClock: 0,
    ...versions,
  };
  const connection = await new NodeNetwork().connect('127.0.0.1', port);
  const socket = new PeerSocket(connection, new NodeClock(), DEFAULT_PEER_LIMITS, { received() {}, closed() {} });
  socket.writeFields({ hello: helloFields(caller, 'n1', 'raft') });
  await until('the node reports the call', async () => /calls this node/.test(node.lines.join() + node.errorOutput()));
  return node;
}

const USES: Record<string, (node: PluginNode) => Promise<unknown>> = {
  'a put over HTTP': (node) => node.http('PUT', '/api/v1/kv/a', { value: 1 }),
  'a put of a client': (node) => node.client().put('a', 1),
  'a route that writes with the client of its plugin': (node) => node.call('GET', '/busy/visit'),
};

void describe('Rule lost-disk-founds-no-cluster', { concurrency: true }, () => {
  test('a late call stops a node to which only its plugin has written', async (t) => {
    const node = await calledAfter(t, (node) => node.http('GET', '/api/v1/kv/a'));
    assert.match(node.lines.join() + node.errorOutput(), /so this node has lost its disk/);
    assert.notEqual(await node.exited, 0);
  });

  for (const [name, use] of Object.entries(USES)) {
    test(`a node with a plugin keeps serving after ${name}`, async (t) => {
      const node = await calledAfter(t, use);
      assert.match(node.lines.join(), /its clients use other data than that cluster/);
      assert.equal((await node.http('GET', '/api/v1/kv/seen')).status, 200);
    });
  }
});
