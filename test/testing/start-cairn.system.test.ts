import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import net from 'node:net';
import path from 'node:path';
import { test, type TestContext } from 'node:test';
import { startCairn } from '../../src/testing/index.ts';
import { runCli } from '../cli/run-cli.ts';
import { temporaryDirectory, until } from '../integration/data-directory.ts';
import { projectRoot } from '../tidy/source-tree.ts';

/** Returns a function that lists the directories of the nodes that start from now on. */
function watchDirectories(t: TestContext, variables: Record<string, string> = {}): () => string[] {
  const folder = temporaryDirectory(t);
  const before = process.env['TMPDIR'];
  for (const [name, value] of Object.entries({ ...variables, TMPDIR: folder })) process.env[name] = value;
  t.after(() => {
    for (const name of [...Object.keys(variables), 'TMPDIR']) delete process.env[name];
    if (before !== undefined) process.env['TMPDIR'] = before;
  });
  return () => fs.readdirSync(folder).filter((name) => name.startsWith('cairn-testing-'));
}

function isClosed(endpoint: string): Promise<boolean> {
  const socket = net.connect(Number(endpoint.split(':')[1]), '127.0.0.1');
  return once(socket, 'connect')
    .then(
      () => false,
      () => true,
    )
    .finally(() => socket.destroy());
}

/** `rest` runs after `const starting = startCairn()`. */
function startProgram(rest: string) {
  const program = `import { startCairn } from 'cairn-kv/testing'; const starting = startCairn(); ${rest}`;
  const args = ['--input-type=module', '--eval', program];
  return spawn(process.execPath, args, { cwd: projectRoot(), detached: true, stdio: ['pipe', 'pipe', 'inherit'] });
}

test('each node is empty, has its own ports, and leaves nothing at the end of its block', async (t) => {
  const directories = watchDirectories(t);
  let endpoint: string;
  {
    await using db = await startCairn();
    await using other = await startCairn({ logLevel: 'error' });
    await db.client.put('user:1', { name: 'Ada' });
    assert.deepEqual(((await (await fetch(`${db.url}/api/v1/kv/user:1`)).json()) as { value: unknown }).value, {
      name: 'Ada',
    });
    assert.equal((await fetch(`${db.managementUrl}/readyz`)).status, 200);
    assert.equal(await other.client.get('user:1'), null);
    assert.equal(directories().length, 2);
    ({ endpoint } = db);
    await other.stop();
  }
  assert.deepEqual([directories(), await isClosed(endpoint)], [[], true]);
});

test("the options apply, and the application's variables do not", async (t) => {
  const real = temporaryDirectory(t);
  watchDirectories(t, {
    CAIRN_DATA_DIR: real,
    CAIRN_CONFIG: path.join(real, 'absent'),
    NODE_OPTIONS: '--import=absent',
  });
  const origins = ['http://a.example', 'http://b.example'];
  await using db = await startCairn({ maxValueMb: 4, corsOrigin: origins, upgradeData: false, zone: undefined });
  await db.client.put('large', 'x'.repeat((4 << 20) - 2));
  for (const origin of origins) {
    const { headers } = await fetch(`${db.url}/api/v1/kv/absent`, { headers: { origin } });
    assert.equal(headers.get('access-control-allow-origin'), origin);
  }
  assert.deepEqual(fs.readdirSync(real), []);
});

test('the second argument lets the client use TLS', async (t) => {
  const dir = temporaryDirectory(t);
  await runCli(['cert', 'ca', '--dir', dir]);
  await runCli(['cert', 'node', 'n1', '--host', '127.0.0.1', '--dir', dir]);
  const [tlsCa, tlsCert, tlsKey] = ['ca.crt', 'node-n1.crt', 'node-n1.key'].map((file) => path.join(dir, file));
  await using db = await startCairn({ tlsCa, tlsCert, tlsKey }, { tls: { ca: fs.readFileSync(tlsCa!) } });
  await db.client.put('a', 1);
  assert.match(db.url, /^https:/);
});

test('a wrong option is named, and leaves nothing', async (t) => {
  const directories = watchDirectories(t);
  await assert.rejects(startCairn({ histroyWindow: '1m' }), /unknown option '--histroy-window'/);
  await assert.rejects(startCairn({}, { deadlineMs: -1 }), /options\.deadlineMs/);
  assert.deepEqual(directories(), []);
});

test('the node and its files go when the process group of the test is killed', async (t) => {
  const directories = watchDirectories(t);
  const child = startProgram('console.log((await starting).endpoint); process.stdin.resume();');
  const endpoint = String(await once(child.stdout, 'data')).trim();
  assert.deepEqual([directories().length, await isClosed(endpoint)], [1, false]);
  process.kill(-child.pid!, 'SIGKILL');
  await until('the node is gone', async () => directories().length === 0 && (await isClosed(endpoint)));
});

test('the files go when the test is killed while the node starts', async (t) => {
  const directories = watchDirectories(t);
  assert.deepEqual(await once(startProgram("process.kill(process.pid, 'SIGKILL');"), 'exit'), [null, 'SIGKILL']);
  await until('the directory is gone', () => directories().length === 0);
});

test('a node that nobody stops does not keep the process alive', async (t) => {
  const directories = watchDirectories(t);
  assert.deepEqual(await once(startProgram('await starting;'), 'exit'), [0, null]);
  await until('the directory is gone', () => directories().length === 0);
});

test('the example of the guide passes', () => {
  const guide = fs.readFileSync(path.join(projectRoot(), 'docs/guides/testing.md'), 'utf8');
  const input = /```ts\n(.*?)```/s.exec(guide)![1]!;
  const options = { input, cwd: projectRoot(), env: { ...process.env, NODE_TEST_CONTEXT: undefined } };
  assert.match(String(execFileSync(process.execPath, ['--input-type=module-typescript'], options)), /\bpass 1\b/);
});
