import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import test from 'node:test';
import { temporaryDirectory } from '../integration/data-directory.ts';
import { NO_BROWSER, openConsole, tooWide, type ConsolePage } from './console-page.ts';

const ANN = { user: 'ann', password: 'battery staple' };
const HEALTHY = 'All 16 partitions are on this one node';

async function send(origin: string, token: string, method: string, route: string, body?: object): Promise<string> {
  const headers = { 'Content-Type': 'application/json', ...(token !== '' && { Authorization: `Bearer ${token}` }) };
  const response = await fetch(`${origin}/api/v1/${route}`, { method, headers, body: JSON.stringify(body) });
  const text = await response.text();
  assert.ok(response.ok, text);
  return text;
}

/** Returns the administrator's token. */
async function createAdministrator({ cluster, origin }: ConsolePage): Promise<string> {
  const secret = fs.readFileSync(path.join(cluster.directory('n1'), 'admin-token'), 'utf8').trim();
  await send(origin, secret, 'POST', 'auth/init', ANN);
  return (JSON.parse(await send(origin, '', 'POST', 'auth/login', ANN)) as { token: string }).token;
}

test('a frozen or killed node of the console is not shown as serving', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster, expected, accessibilityFindings } = await openConsole(t, { view: '#/cluster' });
  expected.push(/ERR_/);
  const heading = (name: string): Promise<void> => page.getByRole('heading', { name }).waitFor();
  const row = page.getByRole('region', { name: 'Nodes' }).getByRole('row', { name: /^n1/ });
  const node = cluster.servers.get('n1')!;
  await heading(HEALTHY);
  void node.stop('SIGSTOP');
  await heading('n1 does not answer');
  await row.getByText('no answer').waitFor();
  assert.deepEqual(await accessibilityFindings(), []);
  await page.getByRole('link', { name: 'Backups' }).click();
  await heading('The state of the backup is not known');
  void node.stop('SIGCONT');
  await heading('There is no backup');
  await page.getByRole('link', { name: 'Cluster', exact: true }).click();
  await row.getByText('serving').waitFor();
  await cluster.stopNode('n1', 'SIGKILL');
  await row.getByText('no answer').waitFor();
});

test('a slow response of a running node is awaited', { skip: NO_BROWSER }, async (t) => {
  const { page } = await openConsole(t);
  await page.route('**/cluster/disk-usage', async (route) => {
    for (let i = 0; i < 2; i++) await page.waitForResponse('**/livez');
    await route.continue();
  });
  await page.getByRole('link', { name: 'Diagnosis' }).click();
  await page.getByRole('columnheader', { name: 'Live data' }).waitFor();
});

test('with users and a majority down, the page says to start nodes', { skip: NO_BROWSER }, async (t) => {
  const opened = await openConsole(t, { nodes: 3, view: '#/cluster', environment: { CAIRN_AUTH_MAX_AGE: '10s' } });
  const { page, cluster, expected, accessibilityFindings } = opened;
  expected.push(/ 50[34] /);
  await createAdministrator(opened);
  await page.getByRole('heading', { name: 'All 16 partitions have 3 replicas' }).waitFor();
  await Promise.all(['n2', 'n3'].map((name) => cluster.stopNode(name, 'SIGKILL')));
  await page.getByText(/^Start n2 or n3: .* the last state that n1 reported/).waitFor();
  await page.getByRole('heading', { name: 'n2 and n3 do not answer' }).waitFor();
  await page.setViewportSize({ width: 390, height: 844 });
  await page.reload();
  await page.getByRole('heading', { name: 'This node is running, but the cluster is unavailable' }).waitFor();
  await page.getByText('Start any nodes that are down.').waitFor();
  assert.deepEqual([...(await accessibilityFindings()), ...(await tooWide(page))], []);
  await cluster.startNode('n2');
  await page.getByRole('heading', { name: 'n3 does not answer; all 16 partitions still serve' }).waitFor();
});

test('a lost right is named, and the page recovers when the right is back', { skip: NO_BROWSER }, async (t) => {
  const opened = await openConsole(t, { view: '#/cluster' });
  const { page, origin } = opened;
  const token = await createAdministrator(opened);
  const allow = (right: string): Promise<string> =>
    send(origin, token, 'PUT', 'auth/roles/operator', { allow: [{ cluster: [right] }] });
  await allow('metrics');
  await send(origin, token, 'PUT', 'auth/users/ben', { password: 'horse correct', roles: ['operator'] });
  await send(origin, token, 'PUT', 'auth', { enabled: true });
  await page.getByRole('textbox', { name: 'User' }).fill('ben');
  await page.getByLabel('Password').fill('horse correct');
  await page.keyboard.press('Enter');
  await page.getByRole('heading', { name: HEALTHY }).waitFor();
  await allow('feeds');
  await page.getByRole('heading', { name: 'Nodes' }).waitFor({ state: 'detached' });
  await page.getByText('ben lacks the right "metrics" here').waitFor();
  await allow('metrics');
  await page.getByRole('heading', { name: HEALTHY }).waitFor();
});

test('the header warns while the backup fails', { skip: NO_BROWSER }, async (t) => {
  const { page, origin } = await openConsole(t);
  const address = path.join(temporaryDirectory(t), 'backup');
  fs.mkdirSync(address);
  await send(origin, '', 'PUT', 'backup', { address });
  await page.getByRole('link', { name: HEALTHY }).waitFor();
  fs.renameSync(address, `${address}-moved`);
  fs.writeFileSync(address, 'not a folder');
  await send(origin, '', 'PUT', 'kv/a', { value: 1 });
  await page.locator('.health-link.warning', { hasText: 'The backup is failing' }).waitFor();
  await send(origin, '', 'DELETE', 'backup');
  await page.getByRole('link', { name: HEALTHY }).waitFor();
});

test('recent keys count as live data until they are deleted', { skip: NO_BROWSER }, async (t) => {
  const { page, origin } = await openConsole(t);
  const keys = Array.from({ length: 500 }, (_, i) => [`k/${i}`, 'x'.repeat(20)]);
  await send(origin, '', 'POST', 'kv/batch', Object.fromEntries(keys));
  const disks = page.getByRole('region', { name: 'Disks' });
  await page.getByRole('link', { name: 'Diagnosis' }).click();
  await disks.getByRole('row', { name: /^n1 15\.\d KiB / }).waitFor();
  await send(origin, '', 'POST', 'kv/range/delete', { prefix: 'k/' });
  await page.reload();
  await disks.getByRole('row', { name: /^n1 0 B / }).waitFor();
});
