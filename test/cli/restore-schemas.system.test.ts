import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test, type TestContext } from 'node:test';
import { folderOf, MemoryBackup, put } from '../streams/backup/backup-fixture.ts';
import { afterwards, SMALL, temporaryDirectory } from '../integration/data-directory.ts';
import { startServer } from '../integration/server-process.ts';
import { WatchedNode } from '../server/node/watched-node.ts';
import { runCli, type Ran } from './run-cli.ts';

const SCHEMA = '{"required":["name"]}';
const node = await WatchedNode.shared();
const ENDPOINTS = ['--endpoints', `127.0.0.1:${node.running.clientPort}`];
const HTTP = ['--http', `127.0.0.1:${node.running.httpPort}`];

function http(route: string, init: RequestInit = {}): Promise<Response> {
  const headers = { 'Content-Type': 'application/json' };
  return fetch(`http://127.0.0.1:${node.running.httpPort}/api/v1/${route}`, { headers, ...init });
}

/** The node has no keys and this schema. Returns what restores a backup with a value that is older than its schema. */
async function stage(t: TestContext, today = SCHEMA, mode = 'enforce'): Promise<(...words: string[]) => Promise<Ran>> {
  assert.ok((await http('kv/range/delete', { method: 'POST', body: '{"prefix":"user:"}' })).ok);
  assert.ok((await http(`schemas/user:?mode=${mode}`, { method: 'PUT', body: today })).ok);
  const place = placeOf(t);
  return (...words) => runCli(['restore', place, '--to', 'newest', ...ENDPOINTS, ...words]);
}

function placeOf(t: TestContext): string {
  const backup = new MemoryBackup()
    .base(10, [put('user:new', '{"name":"Ann"}', 6), put('user:old', '{"nick":"A"}', 5)])
    .settings(5, { schemas: [{ prefix: 'user:', mode: 'enforce', schema: SCHEMA }] });
  return folderOf(t, backup);
}

/** The status of a GET of the older value, and the mode of the schema. */
async function state(): Promise<readonly [number, string]> {
  const { mode } = (await (await http('schemas/user:')).json()) as { mode: string };
  return [(await http('kv/user:old')).status, mode];
}

for (const scope of [[], ['--all'], ['--prefix', 'user:']]) {
  test(`a value that is older than its schema comes back with "${scope.join(' ')}", as a dry run says`, async (t) => {
    const restore = await stage(t);
    const dry = await restore(...scope, ...HTTP, '--dry-run');
    assert.match(dry.err, /do not fit the schema of "user:": until the restore is done, it would only warn/);
    assert.deepEqual([dry.code, await state()], [0, [404, 'enforce']]);
    const ran = await restore(...scope, ...HTTP);
    assert.deepEqual([ran.code, await state()], [0, [200, 'enforce']], ran.err);
    for (const { out } of [dry, ran]) assert.match(out, /"written":2,"deleted":0,"same":0,"changed":0,"failed":0/);
  });
}

test('a restore goes on behind one that has set the schemas, and relaxes none without need', async (t) => {
  const restore = await stage(t);
  await node.client(t).put('user:new', { name: 'Ann' });
  assert.match((await restore('--all', ...HTTP)).out, /"written":1,"deleted":0,"same":1/);
  const again = await restore('--all', ...HTTP);
  assert.doesNotMatch(again.err, /warns/);
  assert.deepEqual(await state(), [200, 'enforce']);
});

test('a schema that the restore may not change keeps refusing, and a dry run foresees it', async (t) => {
  for (const [today, words, why] of [
    ['{"required":["name"],"type":"object"}', ['--prefix', 'user:'], /the schema has changed since that time/],
    [SCHEMA, ['--all', '--no-schemas'], /\(--no-schemas\)/],
  ] as const) {
    const restore = await stage(t, today);
    for (const ran of [await restore(...words, ...HTTP, '--dry-run'), await restore(...words, ...HTTP)]) {
      assert.match(ran.err, why);
      assert.match(ran.out, /"written":1,.*"failed":1/);
      assert.equal(ran.code, 1);
    }
    assert.deepEqual(await state(), [404, 'enforce']);
  }
});

test('a restore of a prefix changes no schema through a port that was not named', async (t) => {
  const ran = await (await stage(t))('--prefix', 'user:');
  assert.match(ran.err, /--endpoints needs --http/);
  assert.deepEqual([ran.code, await state()], [1, [404, 'enforce']]);
});

test('a restore of a prefix names a schema that only warns, as a killed one leaves it', async (t) => {
  const ran = await (await stage(t, SCHEMA, 'warn'))('--prefix', 'user:', ...HTTP);
  assert.match(ran.err, /the schema of "user:" only warns, but was enforced at the time/);
  assert.deepEqual([ran.code, await state()], [0, [200, 'warn']]);
});

test('a schema enforces again when a signal ends the restore that has relaxed it', async (t) => {
  await stage(t);
  const proxy = createServer((incoming, response) => {
    const { url: path, method, headers } = incoming;
    const passed = request({ host: '127.0.0.1', port: node.running.httpPort, path, method, headers }, (answer) => {
      const pass = (): void => void answer.pipe(response.writeHead(answer.statusCode!, answer.headers));
      if (!path!.endsWith('mode=warn')) return pass();
      // The answer waits until the restore has said that it stops.
      child.stderr.once('data', pass);
      child.kill('SIGTERM');
    });
    incoming.pipe(passed);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  afterwards(t, () => proxy.close());
  const ports = [...ENDPOINTS, '--http', `127.0.0.1:${(proxy.address() as AddressInfo).port}`];
  const words = ['restore', placeOf(t), '--to', 'newest', '--prefix', 'user:', ...ports];
  const child = spawn(process.execPath, ['dist/src/cli/cairn.js', ...words]);
  child.stderr.resume();
  assert.deepEqual(await once(child, 'exit'), [null, 'SIGTERM']);
  assert.equal((await state())[1], 'enforce');
});

test('a restore with users turns authentication on, or is refused if it may be off on purpose', async (t) => {
  const folder = temporaryDirectory(t);
  const running = await startServer(folder, [...SMALL, '--partitions', '1']);
  afterwards(t, () => running.stop('SIGKILL'));
  const management = ['--management', `127.0.0.1:${running.managementPort}`];
  const ownHttp = ['--http', `127.0.0.1:${running.httpPort}`];
  const password = 'a long password\n';
  const init = await runCli(['init', '--data-dir', folder, ...management], password);
  assert.equal(init.code, 0, init.err);
  const token = {
    CAIRN_TOKEN: (await runCli(['auth', 'login', '--user', 'admin', ...ownHttp], password)).out.trim(),
  };
  const users = [{ name: 'ann', password: '', roles: [] }];
  const place = folderOf(t, new MemoryBackup().base(10, [put('a', '1', 5)]).settings(5, { users }));
  const ports = [...management, '--endpoints', `127.0.0.1:${running.clientPort}`];
  const restore = (...words: string[]): Promise<Ran> =>
    runCli(['restore', place, '--to', 'newest', '--with-users', ...ports, ...words], '', token);
  const refusal = /authentication is off.*Nothing was written.*auth enable/;
  const anonymousStatus = async (): Promise<number> => (await fetch(`http://${ownHttp[1]}/api/v1/kv/a`)).status;
  assert.match((await restore('--all', ...ownHttp)).err, refusal);
  assert.match((await restore('--dry-run')).err, /would turn authentication on/);
  assert.equal(await anonymousStatus(), 404);
  assert.match((await restore()).err, /turned authentication on/);
  assert.equal(await anonymousStatus(), 401);
  await runCli(['auth', 'disable', ...management], '', token);
  await fetch(`http://${ownHttp[1]}/api/v1/kv/a`, { method: 'DELETE' });
  assert.match((await restore()).err, refusal);
  assert.equal(await anonymousStatus(), 404);
  await runCli(['auth', 'enable', ...management], '', token);
  const ran = await restore('--all', ...ownHttp);
  assert.equal(ran.code, 0, ran.err);
  assert.doesNotMatch(ran.err, /authentication|--with-users/);
});

test('a restore of all keys says when it leaves out the users of the backup', async (t) => {
  const namesFlag = async (names: string[], ...words: string[]): Promise<boolean> => {
    const users = names.map((name) => ({ name, password: '', roles: [] }));
    const place = folderOf(t, new MemoryBackup().base(10, [put('a', '1', 5)]).settings(5, { users }));
    const { code, err } = await runCli(['restore', place, '--to', 'newest', ...ENDPOINTS, ...HTTP, ...words]);
    assert.equal(code, 0, err);
    return /leaves out the backup's users.*--with-users/.test(err);
  };
  assert.equal(await namesFlag(['ann'], '--all', '--dry-run'), true);
  assert.equal(await namesFlag(['ann'], '--all'), true);
  assert.equal(await namesFlag(['ann'], '--prefix', 'a'), false);
  assert.equal(await namesFlag([], '--all'), false);
});
