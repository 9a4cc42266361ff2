import assert from 'node:assert/strict';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { runCli } from '../cli/run-cli.ts';
import { Cluster } from './cluster-processes.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';
import { startServer } from './server-process.ts';

test('an emptied founder that has started with --cluster joins, but only after its removal', async (t) => {
  const cluster = await Cluster.start(temporaryDirectory(t), { partitions: 2 });
  afterwards(t, () => cluster.stopAll());
  const management = `${cluster.host}:${cluster.servers.get('n1')!.managementPort}`;
  const cairn = async (...words: string[]): Promise<number> =>
    (await runCli([...words, '--management', management])).code;
  await until('the cluster has a map', async () => (await cairn('node', 'list')) === 0);
  const directory = cluster.directory('n3');
  const environment = { CAIRN_ENCRYPTION_KEY_FILE: `${temporaryDirectory(t)}/keys` };
  writeFileSync(environment.CAIRN_ENCRYPTION_KEY_FILE, (await runCli(['key', 'new'])).out, { mode: 0o600 });
  const identity = (): string => readFileSync(`${directory}/identity.json`, 'utf8');
  const join = async (): Promise<void> => {
    const flags = [...cluster.flags('n3').slice(0, 4), '--join', /n1=([^,]+)/.exec(cluster.members)![1]!];
    cluster.servers.set('n3', await startServer(directory, flags, environment, cluster.host));
  };
  await cluster.stopNode('n3', 'SIGTERM');
  rmSync(directory, { recursive: true });
  await cluster.startNode('n3', environment);
  await cluster.stopNode('n3', 'SIGKILL');

  const before = identity();
  await join();
  await cluster.stopNode('n3', 'SIGKILL');
  assert.equal(identity(), before);

  assert.equal(await cairn('node', 'remove', 'n3'), 0);
  for (let start = 0; start < 2; start++) {
    await join();
    await cluster.whole();
    assert.equal(await cluster.stopNode('n3', 'SIGTERM'), 0);
  }
});
