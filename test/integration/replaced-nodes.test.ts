import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Loopback } from '../../bench/runner/loopback.ts';
import { CairnClient } from '../../src/client/index.ts';
import { runCli } from '../cli/run-cli.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';
import { SingleNode } from './mirror-processes.ts';
import { startServer, type ServerProcess } from './server-process.ts';

async function requestCount(server: ServerProcess, kind: string): Promise<number> {
  const metrics = await (await fetch(`http://${server.host}:${server.managementPort}/metrics`)).text();
  return Number(
    new RegExp(`^cairn_tcp_requests_total\\{kind="${kind}",code="ok"\\} (\\d+)`, 'm').exec(metrics)?.[1] ?? 0,
  );
}

test('a client, `cairn watch` and a standby outlive the only node whose address they were given', async (t) => {
  const loopback = await Loopback.claim();
  const { host } = loopback;
  const firstPort = await loopback.port(4);
  const start = async (nodeId: string, port: number, flags: readonly string[]): Promise<ServerProcess> => {
    const own = ['--node-id', nodeId, '--peer-port', `${port}`, '--client-port', `${port + 1}`];
    const server = await startServer(temporaryDirectory(t), [...own, ...flags], {}, host);
    afterwards(t, () => server.stop('SIGKILL'));
    await until('the node is ready', async () => (await fetch(`http://${host}:${server.managementPort}/readyz`)).ok);
    return server;
  };
  const old = await start('n1', firstPort, ['--partitions', '2']);
  const endpoint = `${host}:${old.clientPort}`;
  const standby = await new SingleNode(t, ['--mirror-from', endpoint, '--standby', 'us']).start();
  const client = new CairnClient({ endpoints: [endpoint] });
  afterwards(t, () => client.close());
  const since = (await client.put('before', 1)).revision;
  const event = client.watch({ key: 'after', since }).next();
  const printed = runCli(['watch', 'after', '--since', `${since}`, '--limit', '1', '--endpoints', endpoint]);
  // If the test fails, the watches must not keep the process alive.
  afterwards(t, async () => void process.emit('SIGINT'));
  event.catch(() => undefined);
  await standby.ready();

  const fresh = await start('n2', firstPort + 2, ['--join', `${host}:${firstPort}`]);
  // Both clients ask at the same interval, and the standby's heartbeats are more frequent.
  const maps = await requestCount(old, 'cluster_map');
  await until('both clients have a new map', async () => (await requestCount(old, 'cluster_map')) >= maps + 4);
  const removal = await runCli(['node', 'remove', 'n1', '--management', `${host}:${fresh.managementPort}`]);
  assert.equal(removal.code, 0, removal.err);
  await old.stop('SIGKILL');

  await client.transaction(async (tx) => tx.put('after', (await tx.get('before'))!.value));
  assert.equal((await client.count()).count, 2);
  assert.equal((await event).value?.value, 1);
  assert.match((await printed).out, /put +after/);

  await standby.kill();
  await standby.start();
  await until('the standby has the write', async () => (await standby.api('GET', 'kv/after')).status === 200);
  const promotion = await runCli(['mirror', 'promote', '--management', `127.0.0.1:${standby.server.managementPort}`]);
  assert.equal(promotion.code, 0, promotion.err);
});
