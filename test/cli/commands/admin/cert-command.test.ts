import assert from 'node:assert/strict';
import { chmodSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { temporaryDirectory } from '../../../integration/data-directory.ts';
import { runCli, type Ran } from '../../run-cli.ts';

test('`cairn cert renew` with a wrong name tells which certificates there are', async (t) => {
  const directory = temporaryDirectory(t);
  const cert = (...words: string[]): Promise<Ran> => runCli(['cert', ...words, '--dir', directory]);
  assert.match((await cert('renew', 'n1')).err, /can't read .*ca\.crt/);
  await cert('ca');
  assert.match((await cert('renew', 'n1')).err, /no certificate "n1" .*\(available: none\)/);
  await cert('node', 'n1');
  await cert('client', 'ann');
  const { code, err } = await cert('renew', 'n1');
  assert.equal(code, 2);
  assert.match(err, /there is no certificate "n1" in .* \(available: client-ann, node-n1\)/);
  assert.equal((await cert('renew', 'node-n1')).code, 0);
});

test('`cairn cert node` says when only this machine can use the certificate', async (t) => {
  const directory = temporaryDirectory(t);
  await runCli(['cert', 'ca', '--dir', directory]);
  const local = await runCli(['cert', 'node', 'n1', '--dir', directory]);
  assert.match(local.err, /add the node's names with --host/);
  const named = await runCli(['cert', 'node', 'n2', '--host', 'db2.example', '--dir', directory]);
  assert.doesNotMatch(named.err, /--host/);
});

test('a key is for its owner only, whatever an earlier run has left', async (t) => {
  const directory = temporaryDirectory(t);
  const key = join(directory, 'ca.key');
  writeFileSync(`${key}.new`, '');
  chmodSync(`${key}.new`, 0o644);
  await runCli(['cert', 'ca', '--dir', directory]);
  assert.equal(statSync(key).mode & 0o777, 0o600);
});
