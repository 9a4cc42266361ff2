import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { startPluginNode } from '../plugins/runtime/start-plugin-node.ts';
import { projectRoot } from '../tidy/source-tree.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';

const SMALL_MACHINE = `require('node:os').totalmem = () => 512 << 20; require('node:module').syncBuiltinESMExports();`;
const PLUGIN = `const kept = [];
export default (plugin) => plugin.route('POST', '/keep-16-mib', () => kept.push(Buffer.alloc(16 << 20, 1)));`;
const ON_LINUX = { skip: process.platform !== 'linux' };

test('a plugin may use the memory that is free, and is restarted before it fills the machine', ON_LINUX, async (t) => {
  const preload = join(temporaryDirectory(t), 'small-machine.cjs');
  writeFileSync(preload, SMALL_MACHINE);
  const plugins = { idle: { source: PLUGIN }, leaking: { source: PLUGIN } };
  const node = await startPluginNode({ plugins, environment: { NODE_OPTIONS: `--require ${preload}` } });
  afterwards(t, () => node.close());
  const grow = async (): Promise<boolean> => (await node.call('POST', '/leaking/keep-16-mib')).status === 200;
  for (let keptMb = 0; keptMb < 256; keptMb += 16) assert.ok(await grow(), `the plugin ended at ${keptMb} MiB`);
  await until('the plugin ends', async () => !(await grow()));
  await until('the plugin restarts', async () => (await node.plugins()).some(({ restarts }) => restarts > 0));
  const failed = (await node.plugins()).filter(({ restarts }) => restarts > 0);
  assert.deepEqual(
    failed.map(({ name }) => name),
    ['leaking'],
  );
  assert.match(failed[0]!.error!, /the node and its plugins used \d+ of 512 MiB, and this plugin was the largest/);
});

test('systemd does not stop a node when the kernel kills a plugin', () => {
  assert.match(readFileSync(join(projectRoot(), 'deploy/cairn.service'), 'utf8'), /^OOMPolicy=continue$/m);
});
