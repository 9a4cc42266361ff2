import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { runCli } from '../cli/run-cli.ts';
import { afterwards, temporaryDirectory, until } from './data-directory.ts';
import { startInProcess } from './node-in-process.ts';

test("a webhook's path reaches the receiver, and neither other users nor the audit log", async (t) => {
  const paths = new Set<string | undefined>();
  const receiver = createServer((request, response) => {
    paths.add(request.url);
    response.writeHead(410).end();
  });
  await once(receiver.listen(0, '127.0.0.1'), 'listening');
  afterwards(t, () => receiver.close());
  const origin = `http://127.0.0.1:${(receiver.address() as AddressInfo).port}`;
  const folder = temporaryDirectory(t);
  const [password, audit] = [join(folder, 'password'), join(folder, 'audit')];
  writeFileSync(password, 'correct horse');
  const flags = ['--admin-password-file', password, '--audit-log', audit, '--feed-allow', `${origin}/unshown`];
  const node = await startInProcess(join(folder, 'data'), ['--partitions', '1', ...flags]);
  afterwards(t, () => node.stop());
  await until('the node is ready', () => node.isReady);
  const variables = { CAIRN_URL: `http://127.0.0.1:${node.httpPort}`, CAIRN_ADMIN_PASSWORD_FILE: password };
  const cairn = async (words: string, CAIRN_TOKEN?: string): Promise<string> => {
    const { out, err } = await runCli(words.split(' '), '', { ...variables, ...(CAIRN_TOKEN && { CAIRN_TOKEN }) });
    return words.startsWith('token') ? out.trim() : out + err;
  };
  await cairn('role set tenant --cluster feeds --read ann/');
  await cairn('user set ann --roles tenant');
  const ann = await cairn('token create --user ann');
  await cairn(`feed create salaries --prefix bob/ --to ${origin}/unshown`);
  await cairn('feed update salaries --new-secret');
  await cairn('put bob/salary 1');
  await until('the feed fails', async () => (await cairn('feed list -o json', ann)).includes('status 410'));
  assert.deepEqual([...paths], ['/unshown']);
  assert.doesNotMatch(await cairn('feed list -o json', ann), /unshown/);
  const refusal = await cairn(`feed create own --prefix ann/ --to ${origin}/other`, ann);
  assert.match(refusal, /is not allowed/);
  assert.doesNotMatch(refusal, /unshown/);
  await until('the feed is audited', () => readFileSync(audit, 'utf8').includes(origin));
  assert.doesNotMatch(readFileSync(audit, 'utf8'), /unshown/);
  const list = async (token: string): Promise<string> => {
    const headers = { authorization: `Bearer ${token}` };
    return (await fetch(`http://127.0.0.1:${node.managementPort}/api/v1/feeds`, { headers })).text();
  };
  assert.doesNotMatch(await list(ann), /unshown/);
  assert.match(await list(await cairn('token create --user admin')), /"allowed":\["[^"]*unshown"/);
});
