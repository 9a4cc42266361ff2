import assert from 'node:assert/strict';
import { test } from 'node:test';
import { afterwards, temporaryDirectory, until } from '../../../integration/data-directory.ts';
import { startInProcess } from '../../../integration/node-in-process.ts';
import { runCli } from '../../run-cli.ts';

test('a range rule is listed, and is unchanged when the output of `role get` is set again', async (t) => {
  const data = temporaryDirectory(t);
  const node = await startInProcess(data, ['--partitions', '1']);
  afterwards(t, () => node.stop());
  await until('the node is ready', () => node.isReady);
  const cairn = async (token: string, ...words: string[]): Promise<string> => {
    const url = `http://127.0.0.1:${node.httpPort}`;
    const { code, out, err } = await runCli([...words, '--url', url], 'a long password\n', { CAIRN_TOKEN: token });
    assert.equal(code, 0, err);
    return out.trim();
  };
  await cairn('', 'init', '--data-dir', data);
  const role = cairn.bind(null, await cairn('', 'auth', 'login', '--user', 'admin'), 'role');
  const allow = [{ start: '{etcd}a%25', end: '{etcd}c%FF', rights: ['read'] }];
  await role('set', 'app', '--allow', JSON.stringify(allow));
  assert.match(await role('list'), /app +read +range \[\{etcd\}a%25, \{etcd\}c%FF\)/);
  await role('set', 'copy', '--allow', await role('get', 'app'));
  assert.deepEqual(JSON.parse(await role('get', 'copy')), { allow });
});
