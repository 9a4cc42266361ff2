import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import test from 'node:test';
import { NO_BROWSER, openConsole } from './console-page.ts';

test('a user logs in, sees what the roles allow, and logs out', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster, origin, accessibilityFindings } = await openConsole(t);
  const send = async (token: string, method: string, address: string, body: object): Promise<string> => {
    const headers = { Authorization: `Bearer ${token}`, 'Content-Type': 'application/json' };
    const response = await fetch(`${origin}${address}`, { method, headers, body: JSON.stringify(body) });
    const text = await response.text();
    assert.ok(response.ok, text);
    return text;
  };
  const secret = fs.readFileSync(path.join(cluster.directory('n1'), 'admin-token'), 'utf8').trim();
  const ann = { user: 'ann', password: 'battery staple' };
  await send(secret, 'POST', '/api/v1/auth/init', ann);
  const { token } = JSON.parse(await send('', 'POST', '/api/v1/auth/login', ann)) as { token: string };
  await send(token, 'PUT', '/api/v1/auth/roles/clerk', {
    allow: [
      { prefix: 'orders/', rights: ['read', 'write'] },
      { key: 'config', rights: ['read'] },
    ],
  });
  await send(token, 'PUT', '/api/v1/auth/users/ben', { password: 'horse correct', roles: ['clerk'] });
  await send(token, 'PUT', '/api/v1/auth', { enabled: true });
  for (const key of ['orders/7', 'config', 'secret']) await send(token, 'PUT', `/api/v1/kv/${key}`, { value: 1 });

  await page.reload();
  const user = page.getByRole('textbox', { name: 'User' });
  await user.fill('ben');
  assert.deepEqual(await accessibilityFindings(), [], 'the login');
  await page.getByLabel('Password').fill('wrong');
  await page.keyboard.press('Enter');
  await page.getByRole('alert').getByText('name or password').waitFor();
  await page.getByLabel('Password').fill('horse correct');
  await page.keyboard.press('Enter');

  const names = page.getByRole('tree').locator('.name');
  await names.filter({ hasText: 'orders/' }).waitFor();
  assert.deepEqual(await names.allTextContents(), ['orders/', 'config']);
  const timeBar = page.getByRole('region', { name: 'Time' });
  await timeBar.getByText('No right to watch these keys').waitFor();
  assert.deepEqual(await accessibilityFindings(), [], 'only some of the keys');
  for (const name of ['Import keys', 'Export these keys'])
    await page.getByRole('button', { name, disabled: true }).waitFor();
  await page.getByRole('button', { name: 'Live', exact: true }).click();
  await page.getByText('You lack the right to read some of these keys').waitFor();
  await names.filter({ hasText: 'orders/' }).click();
  await page.getByRole('status').filter({ hasText: 'Live' }).waitFor();
  await page.getByRole('button', { name: 'Export these keys' }).click();
  const [download] = await Promise.all([
    page.waitForEvent('download'),
    page.getByRole('button', { name: 'Export 1 key' }).click(),
  ]);
  assert.match(fs.readFileSync(await download.path(), 'utf8'), /^{"key":"orders\/7".*\n{"done":true,"count":1,/);
  assert.equal((await fetch(`${origin}/api/v1/cluster/history`)).status, 401);
  assert.equal(await page.evaluate(`fetch('/api/v1/cluster/history').then(({ status }) => status)`), 403);
  await names.filter({ hasText: 'config' }).click();
  await page.getByRole('textbox', { name: 'Value of config' }).waitFor();
  const remove = page.getByRole('button', { name: 'Delete this key' });
  await page.locator('[title=\'ben lacks the right "write" here\']').first().waitFor();
  assert.equal(await remove.getAttribute('aria-disabled'), 'true');

  const tabs = page.getByRole('navigation', { name: 'Views' }).getByRole('link');
  assert.deepEqual(await tabs.allTextContents(), ['Data', 'Query', 'Indexes', 'Schemas', 'Access']);
  await page.goto(`${origin}/#/cluster`);
  await page.getByText('ben lacks the right "metrics" here').waitFor();
  await send(token, 'PUT', '/api/v1/auth/roles/clerk', { allow: [{ cluster: ['metrics'] }] });
  await page.goto(origin);
  await page.waitForURL(`${origin}/#/cluster`);
  assert.deepEqual(await tabs.allTextContents(), ['Cluster', 'Diagnosis', 'Access']);
  await page.getByRole('button', { name: 'Log out' }).click();
  await user.waitFor();
  await page.reload();
  await user.waitFor();
});
