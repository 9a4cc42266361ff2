import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import type { TestContext } from 'node:test';
import { promisify } from 'node:util';
import { Cluster, NODES } from '../integration/cluster-processes.ts';
import { afterwards, temporaryDirectory } from '../integration/data-directory.ts';
import { member } from '../integration/http-call.ts';
import { startServer } from '../integration/server-process.ts';
import { enableKeyspace } from '../server/api/etcd/etcd-node.ts';
import { base64, callJson } from '../server/api/etcd/gateway-client.ts';

const PNPM = 'pnpm@10.18.0';
const run = promisify(execFile);

/** pnpm installs dependencies as symbolic links. A cluster loads some of them late, after its nodes have connected. */
export async function checkWithPnpm(t: TestContext, tarball: string, env: NodeJS.ProcessEnv): Promise<void> {
  const [tools, folder] = [temporaryDirectory(t), temporaryDirectory(t)];
  await run('npm', ['install', '--ignore-scripts', '--prefer-offline', '--prefix', tools, PNPM], { cwd: tools });
  fs.writeFileSync(path.join(folder, 'package.json'), '{}');
  const folders = ['store', 'cache', 'state'].map((name) => `--config.${name}-dir=${path.join(tools, name)}`);
  await run(path.join(tools, 'node_modules/.bin/pnpm'), ['add', tarball, ...folders], { cwd: folder, env });

  const command = path.join(folder, 'node_modules/cairn-kv/bin/cairn.js');
  const cluster = await Cluster.start(temporaryDirectory(t), { started: [], partitions: 4 });
  afterwards(t, () => cluster.stopAll());
  const start = async (name: string): Promise<void> => {
    const flags = [...cluster.flags(name), '--etcd-port', '0'];
    cluster.servers.set(name, await startServer(cluster.directory(name), flags, {}, cluster.host, command));
  };
  await Promise.all(NODES.map(start));
  await cluster.whole();
  await enableKeyspace(`http://${cluster.host}:${cluster.servers.get('n1')!.managementPort}`);
  for (const { lines } of cluster.servers.values()) {
    const announcement = lines.find((line) => line.includes('"msg":"listening"'))!;
    const url = member(announcement, 'etcd') as string;
    assert.match(await callJson(`${url}/v3/kv/put`, { key: base64('/a') }), /^200 /);
  }
}
