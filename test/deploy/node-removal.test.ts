import assert from 'node:assert/strict';
import test from 'node:test';
import { obstacle, onTerminal } from '../cli/on-terminal.ts';
import { runCli } from '../cli/run-cli.ts';
import { temporaryDirectory, until } from '../integration/data-directory.ts';
import { BusyClients } from './busy-clients.ts';
import { DeployedCluster } from './deployed-cluster.ts';
import { startLoadBalancer } from './load-balancer.ts';
import { missing } from './tool.ts';

function addressOf(cluster: DeployedCluster): string {
  const { host, management } = cluster.ports.get('n1')!;
  return `${host}:${management}`;
}

async function cairn(cluster: DeployedCluster, line: string): Promise<string> {
  const { code, out, err } = await runCli([...line.split(' '), '--management', addressOf(cluster)]);
  assert.equal(code, 0, out + err);
  return out + err;
}

async function untilMissing(cluster: DeployedCluster, copies: number): Promise<void> {
  const sample = `\ncairn_missing_copies ${copies}\n`;
  await until(`${copies} copies are missing`, async () => (await cluster.metrics('n1')).includes(sample));
}

test('a removal behind deploy/haproxy.cfg fails no request', { skip: missing('haproxy') }, async (t) => {
  const directory = temporaryDirectory(t);
  const cluster = await DeployedCluster.start(t, directory, { CAIRN_SHUTDOWN_NOTICE: '3s' });
  const clients = new BusyClients(await startLoadBalancer(t, 'haproxy', cluster.ports, directory), 16);
  t.after(() => clients.stop());
  const output = await cairn(cluster, 'node remove n2 n3');
  assert.deepEqual(await Promise.all([cluster.exited('n2'), cluster.exited('n3')]), [0, 0]);
  await clients.stop();
  assert.deepEqual(clients.failures, []);
  assert.match(output, /only 1 copy instead of 3.*can lose data.*waiting for .* to finish the last requests/s);
  await untilMissing(cluster, 2);
});

test('a node whose removal is cancelled during its notice becomes ready again', async (t) => {
  const cluster = await DeployedCluster.start(t, temporaryDirectory(t), { CAIRN_SHUTDOWN_NOTICE: '5s' });
  await cairn(cluster, 'node remove n3 --no-wait');
  await until('n3 gives notice', async () => !(await cluster.isReady('n3')));
  await cairn(cluster, 'node undrain n3');
  await until('n3 is ready', () => cluster.isReady('n3'));
  await untilMissing(cluster, 0);
});

test('a drain that costs a copy asks at a terminal, and is reported without failing', { skip: obstacle }, async (t) => {
  const cluster = await DeployedCluster.start(t, temporaryDirectory(t));
  await cairn(cluster, 'node undrain n3');
  const line = `${process.execPath} bin/cairn.js node drain n3 --management ${addressOf(cluster)}`;
  for (const [answer, code] of [
    ['n', 1],
    ['y', 0],
  ] as const) {
    assert.doesNotMatch(await cairn(cluster, 'node list'), /draining/);
    const { child, output, exited } = onTerminal(t, line);
    await until('the command asks', async () => /only 2 copies.*Drain n3\? \[y\/N]/s.test(output()));
    child.stdin!.write(`${answer}\n`);
    assert.equal(await exited, code);
  }
  for (const rest of ['--yes', '</dev/null', '>/dev/null']) {
    await cairn(cluster, 'node undrain n3');
    assert.equal(await onTerminal(t, `${line} ${rest}`).exited, 0);
  }
  await untilMissing(cluster, 1);
  assert.match(await cairn(cluster, 'cluster status'), /Data has only 2 copies instead of 3/);
  assert.match(await cairn(cluster, `doctor --data-dir ${temporaryDirectory(t)}`), /copies .*only 2 copies/);
  await until('n1 has caught up', async () => (await fetch(`http://${addressOf(cluster)}/readyz?caughtUp`)).ok);
  await until('n3 is ready', () => cluster.isReady('n3'));
});

test('the advice to accept a smaller cluster ends the warnings', async (t) => {
  const cluster = await DeployedCluster.start(t, temporaryDirectory(t));
  await cairn(cluster, 'node remove n2 n3');
  await untilMissing(cluster, 2);
  const [, advice] = /run `cairn (cluster accept-copies 1)`/.exec(await cairn(cluster, 'cluster status'))!;
  const tooMany = await cairn(cluster, 'cluster accept-copies 2');
  assert.match(tooMany, /accepted copies: 2,.*\n.*only 1 copy instead of 2, so the cluster warns/);
  assert.match(await cairn(cluster, 'cluster accept-copies 3'), /no acceptance applies.*\n.*only 1 copy instead of 3/);
  const { code, out, err } = await runCli([...advice!.split(' '), '-o', 'json', '--management', addressOf(cluster)]);
  assert.deepEqual([code, JSON.parse(out)], [0, { copies: 1 }]);
  assert.equal(err, 'accepted copies: 1, with a replication factor of 3\n');
  await untilMissing(cluster, 0);
  const status = await cairn(cluster, 'cluster status');
  assert.match(status, /^accepted copies: 1, with a replication factor of 3$/m);
  assert.doesNotMatch(status, /Data has/);
  assert.doesNotMatch(await cairn(cluster, `doctor --data-dir ${temporaryDirectory(t)}`), /Data has/);
});
