import assert from 'node:assert/strict';
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { get } from 'node:https';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import test from 'node:test';
import { runCli } from '../cli/run-cli.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';
import { failingServer, startServer } from './server-process.ts';

const SOURCE = `export default async function (plugin) {
  await plugin.cairn.put('setup', plugin.name);
  console.log('hello from', plugin.name);
  plugin.route('GET', '/about', async ({ cairn }) => ({
    pid: process.pid,
    variables: Object.keys(process.env).filter((name) => name.startsWith('CAIRN_')),
    hasData: (await cairn.get('setup')) !== null,
  }));
  plugin.route('POST', '/last', async ({ cairn }) => {
    console.log('the last call has begun');
    await new Promise((resolve) => plugin.signal.addEventListener('abort', resolve));
    return cairn.put('last', 1);
  });
}`;

const THREAD_SOURCE = `import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
export default async function (plugin) {
  await once(new Worker('', { eval: true }), 'exit');
  plugin.route('GET', '/pid', async () => ({ pid: process.pid }));
}`;

interface About {
  readonly pid: number;
  readonly variables: readonly string[];
  readonly hasData: boolean;
}

function moduleIn(directory: string): string {
  const file = join(directory, 'plugin.mjs');
  writeFileSync(file, SOURCE);
  return file;
}

test("a module that can't be found ends the start as a wrong option, and leaves no data directory", async (t) => {
  const data = join(temporaryDirectory(t), 'data');
  const { code, stderr } = await failingServer(['--data-dir', data, '--plugin', 'bank=./absent.mjs']);
  assert.deepEqual([code, existsSync(data)], [2, false]);
  assert.match(stderr, /plugin bank: cannot find the file .*absent\.mjs/);
});

test('a plugin restarts after the working directory of its node was removed', async (t) => {
  const [own, directory] = [process.cwd(), temporaryDirectory(t)];
  const module = join(directory, 'thread.mjs');
  writeFileSync(module, THREAD_SOURCE);
  mkdirSync(join(directory, 'release'));
  process.chdir(join(directory, 'release'));
  const node = await startServer('../data', ['--plugin', 'a=../thread.mjs']).finally(() => process.chdir(own));
  afterwards(t, () => node.stop('SIGKILL'));
  const pidOfPlugin = async (): Promise<number | undefined> =>
    ((await (await fetch(`${node.url}/api/v1/plugins/a/pid`)).json()) as Partial<About>).pid;
  await until('the plugin runs', async () => (await pidOfPlugin()) !== undefined);
  const first = (await pidOfPlugin())!;
  rmdirSync(join(directory, 'release'));
  process.kill(first, 'SIGKILL');
  await until('the plugin runs again', async () => ((await pidOfPlugin()) ?? first) !== first);
});

test('plugins run without the variables of their node, print into its log, and end their calls when it stops', async (t) => {
  const directory = temporaryDirectory(t);
  const module = moduleIn(directory);
  const node = await startServer(join(directory, 'data'), ['--plugin', `a=${module}`, '--plugin', `b=${module}`]);
  afterwards(t, () => node.stop('SIGKILL'));
  const hasLogged = (text: string): boolean => node.lines.some((line) => line.includes(text));
  const url = `http://127.0.0.1:${node.httpPort}/api/v1/plugins`;
  const pids: number[] = [];
  for (const name of ['a', 'b']) {
    await until(`${name} runs`, async () => (await fetch(`${url}/${name}/about`, { method: 'HEAD' })).ok);
    const { pid, ...about } = (await (await fetch(`${url}/${name}/about`)).json()) as About;
    assert.deepEqual(about, { variables: [], hasData: true });
    pids.push(pid);
    await until('the log has the line', () => hasLogged(`hello from ${name}`));
  }
  const last = fetch(`${url}/a/last`, { method: 'POST' });
  await until('the call has begun', () => hasLogged('the last call has begun'));
  await node.stop('SIGTERM');
  assert.deepEqual([(await last).status, node.child.exitCode], [200, 0]);
  assert.equal(hasLogged('a plugin has'), false);
  for (const pid of pids) assert.throws(() => process.kill(pid, 0), { code: 'ESRCH' });
});

test('SIGUSR1 opens no debugger in the process of a plugin', async (t) => {
  const directory = temporaryDirectory(t);
  const module = join(directory, 'plugin.mjs');
  writeFileSync(module, "export default () => console.log('listeners:', process.listenerCount('SIGUSR1'));");
  const node = await startServer(join(directory, 'data'), ['--plugin', `a=${module}`]);
  afterwards(t, () => node.stop('SIGKILL'));
  await until('the plugin runs', () => node.lines.some((line) => line.includes('listeners:')));
  // Node.js opens its debugger only if the signal has no listener.
  assert.match(node.lines.join('\n'), /listeners: 1/);
});

test('with TLS a plugin reaches its node, also if the certificate for clients has another authority and name', async (t) => {
  const [own, other] = [temporaryDirectory(t), temporaryDirectory(t)];
  for (const directory of [own, other]) {
    for (const words of [['ca'], ['node', 'n1', '--host', 'db.example']]) {
      const { code, err } = await runCli(['cert', ...words, '--dir', directory]);
      assert.equal(code, 0, err);
    }
  }
  const read = (directory: string, name: string): string => readFileSync(join(directory, name), 'utf8');
  writeFileSync(join(other, 'chain.crt'), read(other, 'node-n1.crt') + read(other, 'ca.crt'));
  const tls = ['--tls-cert', `${own}/node-n1.crt`, '--tls-key', `${own}/node-n1.key`, '--tls-ca', `${own}/ca.crt`];
  const second = ['--tls-server-cert', `${other}/chain.crt`, '--tls-server-key', `${other}/node-n1.key`];
  const check = async (directory: string, flags: readonly string[]): Promise<void> => {
    const node = await startServer(join(directory, 'data'), [...flags, '--plugin', `a=${moduleIn(directory)}`]);
    afterwards(t, () => node.stop('SIGKILL'));
    const target = { host: '127.0.0.1', port: node.httpPort, path: '/api/v1/plugins/a/about', agent: false };
    const options = { ...target, ca: read(directory, 'ca.crt'), servername: 'db.example' };
    const about = (): Promise<unknown> =>
      new Promise((resolve, reject) => get(options, (answer) => resolve(json(answer))).on('error', reject));
    await until('the plugin has read a key', async () => ((await about()) as About).hasData);
  };
  await Promise.all([check(own, tls), check(other, [...tls, ...second])]);
});
