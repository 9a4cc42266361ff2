import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readFileSync, statSync } from 'node:fs';
import path from 'node:path';
import { test } from 'node:test';
import { localPort } from '../../../../bench/runner/loopback.ts';
import { consoleLogin } from '../../../../src/cli/commands/dev/playground-command.ts';
import { etcdExamples } from '../../../../src/cli/commands/dev/playground/etcd.ts';
import type { Administrator } from '../../../../src/cli/commands/dev/playground/secure.ts';
import { temporaryDirectory } from '../../../integration/data-directory.ts';
import { PlaygroundProcess } from '../../playground-process.ts';
import { runCli } from '../../run-cli.ts';

type Ready = Awaited<ReturnType<PlaygroundProcess['ready']>> & Administrator;

async function stop(playground: PlaygroundProcess): Promise<void> {
  playground.child.kill('SIGTERM');
  assert.equal(await playground.exited, 0, playground.errorOutput);
}

test('a secure playground', async (t) => {
  const HOME = temporaryDirectory(t);
  const flags = ['--port', `${await localPort(5)}`, '--dir', path.join(HOME, 'playground'), '--', '--partitions', '4'];
  const first = new PlaygroundProcess(['--secure', '--nodes', '1', ...flags]);
  const ready = (await first.ready()) as Ready;
  const { caFile, user, passwordFile, tokenFile } = ready;
  const password = readFileSync(passwordFile, 'utf8');
  const url = ['--url', ready.nodes[0]!.http, '--tls-ca', caFile];
  const inContext = (...words: readonly string[]): ReturnType<typeof runCli> =>
    runCli([...words, '--context', 'play'], '', { HOME });

  await t.test('tells how to log in', () => {
    assert.match(consoleLogin(ready.nodes[0]!, 'npx cairn', ready), /`npx cairn auth login --user admin`/);
  });

  await t.test('lets only the owner read its secrets', () => {
    for (const file of [passwordFile, tokenFile, caFile.replace(/crt$/, 'key')]) {
      assert.equal(statSync(file).mode & 0o777, 0o600, file);
    }
  });

  await t.test('serves a command by URL only with the authority and the token', async () => {
    assert.equal((await runCli(['get', 'a', ...url])).code, 5);
    assert.match((await runCli(['get', 'a', ...url.slice(0, 2)])).err, /--tls-ca has to name the authority/);
    assert.equal((await runCli(['put', 'a', '1', ...url, '--token-file', tokenFile])).code, 0);
  });

  await t.test('serves a context after a login', async () => {
    await runCli(['context', 'set', 'play', ...url], '', { HOME });
    assert.match((await inContext('get', 'a')).err, /Log in: cairn auth login --user NAME --context play --save/);
    const login = await inContext('auth', 'login', '--user', user, '--password-file', passwordFile, '--save');
    assert.deepEqual([login.code, login.out], [0, ''], login.err);
    assert.match((await inContext('auth', 'status', '-o', 'raw')).out, /^on\tyes\tadmin/);
  });

  await stop(first);
  const second = new PlaygroundProcess(['--etcd', ...flags]);
  const withEtcd = (await second.ready()) as Ready;

  await t.test('keeps its password, the login and the data in the next run', async () => {
    assert.equal(readFileSync(passwordFile, 'utf8'), password);
    assert.equal((await inContext('get', 'a', '-o', 'raw')).out.trim(), '1');
  });

  await t.test('enables the etcd keyspace in a later run', async () => {
    assert.match((await inContext('etcd', 'status', '-o', 'raw')).out, /^yes\t/);
  });

  const skip = spawnSync('etcdctl', ['version']).error !== undefined && 'etcdctl is not installed';
  await t.test('prints a command for etcdctl that works', { skip }, () => {
    const [command] = etcdExamples(withEtcd.nodes, withEtcd);
    const { stdout, stderr } = spawnSync(`${command} --dial-timeout 60s --command-timeout 60s`, { shell: true });
    assert.equal(String(stdout), 'OK\n', String(stderr));
  });

  await stop(second);
});
