import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test, type TestContext } from 'node:test';
import { clusterStatus } from '../../../src/server/api/management/cluster-status.ts';
import { MemoryService } from '../../database/service/memory-service.ts';
import { startServer } from '../../server/api/binary/harness.ts';
import { runCli } from '../run-cli.ts';

const REFUSAL = /127\.0\.0\.1:\d+: this node runs release 0\.8\.0, but 0\.9\.0 or later is required; upgrade the node/;

function statusOf(version: string): object {
  return clusterStatus({ ...new MemoryService().status(), version }, true, null);
}

/** A management port that has only these routes. `paths` lists its requests. */
async function portWith(t: TestContext, routes: Record<string, object>): Promise<{ address: string; paths: string[] }> {
  const paths: string[] = [];
  const server = createServer(({ url = '' }, response) => {
    paths.push(url);
    const body = routes[url.replace('/api/v1', '')];
    response.writeHead(body === undefined ? 404 : 200, { connection: 'close' });
    response.end(JSON.stringify(body ?? { code: 'route_not_found', detail: 'no such route' }));
  });
  t.after(() => server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return { address: `127.0.0.1:${(server.address() as AddressInfo).port}`, paths };
}

function nodeOf(t: TestContext, version: string): ReturnType<typeof portWith> {
  const status = statusOf(version);
  return portWith(t, { '/cluster': status, '/cluster/nodes': { items: [status], unreachable: [] } });
}

test('a command that reads the status, or misses its route, names the release of a node that is too old', async (t) => {
  const { address } = await nodeOf(t, '0.8.0');
  const ofCluster = ['status', 'upgrade --yes', 'split', 'leader-zone'].map((name) => `cluster ${name}`);
  for (const line of [...ofCluster, 'node list', 'node verify', 'feed list', 'mirror status', 'plugin list', 'slow']) {
    const { code, err } = await runCli([...line.split(' '), '--management', address]);
    assert.match(err, REFUSAL, line);
    assert.equal(code, 1, line);
  }
});

test('the status lists an address whose node is too old, if another node answers', async (t) => {
  const addresses = [await nodeOf(t, '0.8.0'), await nodeOf(t, '0.9.0')].map(({ address }) => address);
  const { out, err } = await runCli(['cluster', 'status', '--management', addresses.join()]);
  assert.match(out, /cluster version \d+/);
  assert.match(out + err, REFUSAL);
});

test('a command that succeeds does not ask for the release', async (t) => {
  const { address, paths } = await portWith(t, { '/feeds': { items: [], allowed: [] } });
  assert.equal((await runCli(['feed', 'list', '--management', address])).code, 0);
  assert.deepEqual(paths, ['/api/v1/feeds']);
});

test('a missing route is not reported as a missing index, also if the port has no status', async (t) => {
  const { address } = await portWith(t, {});
  const { code, err } = await runCli(['index', 'del', 'by-age', '--http', address]);
  assert.match(err, /check the port, and that the node runs release 0\.9\.0 or later/);
  assert.equal(code, 1);
});

test('--url names the release of a node that is too old', async (t) => {
  const { server, service } = await startServer(t);
  const status = { ...service.status(), version: '0.8.0' };
  service.status = () => status;
  const ports = { clusterId: status.clusterId, ready: true, port: 'http', ports: { http: 0, client: server.port } };
  const { address } = await portWith(t, { '/ports': ports });
  ports.ports.http = Number(address.split(':')[1]);
  const ran = await runCli(['get', 'a', '--url', `http://${address}`]);
  assert.match(ran.err, REFUSAL);
  assert.equal(ran.code, 1);
  const withoutPorts = await portWith(t, {});
  assert.match(
    (await runCli(['get', 'a', '--url', `http://${withoutPorts.address}`])).err,
    /runs release 0\.1\.x, but/,
  );
});
