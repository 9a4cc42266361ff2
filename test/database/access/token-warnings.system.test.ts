import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clusterFindings } from '../../../src/cli/commands/admin/doctor-cluster.ts';
import { DAY_MS } from '../../../src/database/access/auth-config.ts';
import { runCli } from '../../cli/run-cli.ts';
import { GuardedNode } from '../../server/node/guarded-node.ts';

test('the metrics, the status and doctor show when a token in use expires, but not whose token it is', async (t) => {
  const node = await GuardedNode.start(t);
  const management = `127.0.0.1:${node.running.managementPort}`;
  const token = (await node.admin('POST', 'login', { user: 'root', password: 'correct horse' }))['token'] as string;
  const get = async (path: string, bearer = token): Promise<string> =>
    (await fetch(`http://${management}${path}`, { headers: { authorization: `Bearer ${bearer}` } })).text();
  const signs = async (): Promise<string[]> => [
    await get('/metrics'),
    await get('/api/v1/cluster/nodes'),
    (await runCli(['cluster', 'status', '--management', management], '', { CAIRN_TOKEN: token })).out,
    JSON.stringify(await clusterFindings({ management, token, timeoutMs: 30_000 })),
  ];
  const warning = /^cairn_tokens_expiring.* 1$|token ?expires/im;
  await node.admin('PUT', 'users/webshop', { roles: ['admin'] });
  const { access } = node.running.current;
  const [id, expiresAtMs] = ['t-of-90-days', Date.now() + 3 * DAY_MS];
  const listed = { id, user: 'webshop', note: '', createdAtMs: expiresAtMs - 90 * DAY_MS, expiresAtMs };
  await access.change('', { what: 'token', token: listed });
  const [expiresAt, used] = [new Date(expiresAtMs).toISOString(), access.known.tokenFor('webshop', id, expiresAtMs)];
  for (const text of await signs()) assert.doesNotMatch(text, warning);
  await get('/metrics', used);
  for (const text of await signs()) {
    assert.match(text, warning);
    assert.match(text, new RegExp(`${expiresAt}|} ${Math.floor(Date.parse(expiresAt) / 1000)}\n`));
    assert.doesNotMatch(text, new RegExp(`webshop|${id}`));
  }
  await node.admin('DELETE', `tokens/${id}`);
  for (const text of await signs()) assert.doesNotMatch(text, warning);
  await get('/metrics', (await node.admin('POST', 'tokens', { user: 'webshop', ttl: '3d' }))['token'] as string);
  for (const text of await signs()) assert.doesNotMatch(text, warning);
});
