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

test('a secure playground lets only its administrator in, by URL and by context, also in the next run', async (t) => {
  const HOME = temporaryDirectory(t);
  const dir = ['--dir', path.join(HOME, 'playground')];
  const small = ['--', '--partitions', '4'];
  const port = ['--port', `${await localPort(5)}`];
  const first = new PlaygroundProcess(['--secure', '--nodes', '1', ...port, ...dir, ...small]);
  const ready = await first.ready();
  const { caFile, user, passwordFile, tokenFile } = ready as typeof ready & Administrator;
  const hint = consoleLogin(ready.nodes[0]!, 'npx cairn', ready as typeof ready & Administrator);
  assert.match(hint, /`npx cairn auth login --user admin`/);
  const url = ['--url', ready.nodes[0]!.http, '--tls-ca', caFile];
  for (const file of [passwordFile, tokenFile, caFile.replace(/crt$/, 'key')]) {
    assert.equal(statSync(file).mode & 0o777, 0o600, file);
  }
  assert.equal((await runCli(['get', 'a', ...url])).code, 5);
  assert.match((await runCli(['get', 'a', ...url.slice(0, 2)])).err, /--tls-ca has to name the authority/);
  assert.equal((await runCli(['put', 'a', '1', ...url, '--token-file', tokenFile])).code, 0);

  await runCli(['context', 'set', 'play', ...url], '', { HOME });
  const inContext = (...words: readonly string[]): ReturnType<typeof runCli> =>
    runCli([...words, '--context', 'play'], '', { HOME });
  assert.match((await inContext('get', 'a')).err, /Log in: cairn auth login --user NAME --context play --save/);
  const login = await inContext('auth', 'login', '--user', user, '--password-file', passwordFile, '--save');
  assert.deepEqual([login.code, login.out], [0, ''], login.err);
  assert.match((await inContext('auth', 'status', '-o', 'raw')).out, /^on\tyes\tadmin/);
  const password = readFileSync(passwordFile, 'utf8');
  first.child.kill('SIGTERM');
  assert.equal(await first.exited, 0, first.errorOutput);

  const second = new PlaygroundProcess(['--etcd', ...port, ...dir, ...small]);
  const withEtcd = (await second.ready()) as typeof ready & Administrator;
  assert.match((await inContext('etcd', 'status', '-o', 'raw')).out, /^yes\t/);
  const skip = spawnSync('etcdctl', ['version']).error !== undefined && 'etcdctl is not installed';
  await t.test('the printed command for etcdctl works', { skip }, () => {
    const [command] = etcdExamples(withEtcd.nodes, withEtcd);
    const { stdout, stderr } = spawnSync(`${command} --dial-timeout 60s --command-timeout 60s`, { shell: true });
    assert.equal(String(stdout), 'OK\n', String(stderr));
  });
  assert.equal(readFileSync(passwordFile, 'utf8'), password);
  assert.equal((await inContext('get', 'a', '-o', 'raw')).out.trim(), '1');
  second.child.kill('SIGTERM');
  assert.equal(await second.exited, 0, second.errorOutput);
});
