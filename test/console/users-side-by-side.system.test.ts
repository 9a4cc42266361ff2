import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import test from 'node:test';
import type { Locator } from 'playwright-core';
import { temporaryDirectory } from '../integration/data-directory.ts';
import { NO_BROWSER, openConsole, replaceText, tooWide } from './console-page.ts';

const PASSWORD = 'battery staple';

// The steps share one node and one page, and each begins with what those before it have made.
test('several users of one cluster and of one browser', { skip: NO_BROWSER }, async (t) => {
  const sinks = temporaryDirectory(t);
  const { page, cluster, origin, accessibilityFindings } = await openConsole(t, {
    environment: { CAIRN_FEED_ALLOW: sinks },
  });
  let token = fs.readFileSync(path.join(cluster.directory('n1'), 'admin-token'), 'utf8').trim();
  const call = async (method: string, address: string, body?: object): Promise<string> => {
    const headers = { Authorization: `Bearer ${token}`, 'Content-Type': 'application/json' };
    const sent = body && { body: JSON.stringify(body) };
    return (await fetch(`${origin}/api/v1/${address}`, { method, headers, ...sent })).text();
  };
  const dialog = page.getByRole('dialog');
  const button = (name: string, within: Pick<Locator, 'getByRole'> = page): Locator =>
    within.getByRole('button', { name, exact: true });
  const open = (address: string): Promise<unknown> => page.goto(`${origin}/#/${address}`);
  const logIn = async (user: string): Promise<void> => {
    await page.getByRole('textbox', { name: 'User' }).fill(user);
    await page.getByLabel('Password').fill(PASSWORD);
    await page.keyboard.press('Enter');
    await page.locator('.user-name', { hasText: user }).waitFor();
  };
  /** Lets `rival` run after the page has sent its change, and before the node gets that change. */
  const loseAgainst = async (rival: () => Promise<unknown>, action: string, reason: string): Promise<void> => {
    await page.route('**/api/v1/**', async (route) => {
      if (route.request().method() !== 'GET') await rival();
      await route.continue();
    });
    await button(action, dialog).click();
    await dialog.getByRole('alert').getByText(reason).waitFor();
    await page.unrouteAll({ behavior: 'wait' });
    await button('Cancel', dialog).click();
  };
  const schemaEditor = page.getByRole('textbox', { name: 'Schema of orders/' });
  const editSchema = async (): Promise<void> => {
    await open('schemas?name=orders/');
    await button('Delete this schema').and(page.locator(':not([aria-disabled=true])')).waitFor();
    await replaceText(schemaEditor, '{"title":"a secret draft"}');
    await button('Discard').waitFor();
  };
  const readOnly = { allow: [{ prefix: 'orders/', rights: ['read'] }] };

  await call('PUT', 'feeds/archive', { prefix: 'orders/', sink: { type: 'files', address: path.join(sinks, 'a') } });
  await call('POST', 'auth/init', { user: 'ann', password: PASSWORD });
  ({ token } = JSON.parse(await call('POST', 'auth/login', { user: 'ann', password: PASSWORD })) as { token: string });
  await call('PUT', 'auth/roles/clerk', { allow: [{ prefix: 'orders/', rights: ['read', 'write'] }] });
  for (const name of ['ben', 'eve']) await call('PUT', `auth/users/${name}`, { password: PASSWORD, roles: ['clerk'] });
  await call('PUT', 'schemas/orders/', { type: 'object' });
  await call('PUT', 'indexes/salaries', { prefix: 'staff/', fields: ['salary'] });

  await t.test('the dialog that turns authentication on names the feeds that will pause', async () => {
    await open('access');
    await button('Log in').click();
    await logIn('ann');
    await button('Turn it on').click();
    await dialog.getByText('These feeds will pause, because they were created without a user: archive.').waitFor();
    assert.deepEqual(await accessibilityFindings(), []);
    await button('Turn it on', dialog).click();
    await page.getByRole('heading', { name: 'Authentication is on' }).waitFor();
  });

  await t.test('a right that is removed during a save does not come back', async () => {
    await open('access?tab=roles&name=clerk');
    await dialog.getByLabel('Rate limit').fill('5000/s');
    await loseAgainst(() => call('PUT', 'auth/roles/clerk', readOnly), 'Save', 'the role "clerk" has changed');
    assert.deepEqual(JSON.parse(await call('GET', 'auth/roles/clerk')), { name: 'clerk', ...readOnly });
  });

  await t.test('a user who has changed is not deleted, and a deleted user gets no password', async () => {
    await open('access?tab=users');
    await button('Delete the user eve').click();
    await loseAgainst(() => call('PUT', 'auth/users/eve', { roles: [] }), 'Delete', 'the user "eve" has changed');
    await page.getByText('No roles').waitFor();
    await button('Set the password of eve').click();
    for (const label of ['New password', 'Repeat it']) await dialog.getByLabel(label).fill('another horse');
    await loseAgainst(() => call('DELETE', 'auth/users/eve'), 'Set the password', 'the user "eve" does not exist');
    assert.match(await call('GET', 'auth/users/eve'), /name_not_found/);
  });

  await t.test('an error keeps the case of a name', async () => {
    await button('New user').click();
    await dialog.getByLabel('Name').fill('ann');
    await button('Create', dialog).click();
    await dialog.getByText(/the user "ann" exists already/).waitFor();
    await button('Cancel', dialog).click();
  });

  await t.test('a schema that is changed during a save stays', async () => {
    await editSchema();
    await button('Save').click();
    await loseAgainst(() => call('PUT', 'schemas/orders/', { type: 'array' }), 'Set the schema', 'has changed since');
    assert.match(await call('GET', 'schemas/orders/'), /"array"/);
    await button('Take theirs').click();
  });

  await t.test('the same user keeps a draft when the login has ended, and another user does not', async () => {
    const endLogin = async (): Promise<void> => {
      await page.context().clearCookies();
      await open('indexes');
    };
    await editSchema();
    await endLogin();
    await logIn('ann');
    await open('schemas?name=orders/');
    await schemaEditor.getByText('a secret draft').waitFor();
    await endLogin();
    await logIn('ben');
    await open('schemas?name=orders/');
    await schemaEditor.getByText('array').waitFor();
    await button('Log out').click();
    await logIn('ann');
  });

  await t.test('nothing outlives a logout, in any tab', async (step) => {
    const otherTab = await page.context().newPage();
    step.after(() => otherTab.close());
    await otherTab.goto(`${origin}/#/data?prefix=staff/`);
    await button('Log out', otherTab).waitFor();
    await otherTab.evaluate('window.kept = true');
    await open('indexes');
    await page.getByText('salaries').waitFor();
    await open('cluster');
    await page.getByRole('table').first().waitFor();
    await editSchema();
    await page.setViewportSize({ width: 390, height: 844 });
    await button('Log out').click();
    await dialog.getByText('Logging out discards them').waitFor();
    assert.deepEqual([await accessibilityFindings(), await tooWide(page)], [[], []]);
    await button('Discard and log out').click();
    for (const tab of [page, otherTab]) {
      await tab.waitForURL(`${origin}/`);
      await tab.getByRole('heading', { name: 'Log in to Cairn' }).waitFor();
    }
    assert.equal(await otherTab.evaluate('window.kept'), undefined);
    await logIn('ben');
    await open('cluster');
    await page.getByText('ben lacks the right "metrics" here').waitFor();
    assert.equal(await page.getByRole('table').count(), 0);
    await open('indexes');
    await page.getByRole('heading', { name: 'Indexes', exact: true }).waitFor();
    assert.equal(await page.getByText('salaries').count(), 0);
    await open('schemas?name=orders/');
    await schemaEditor.getByText('array').waitFor();
  });

  await t.test('the tree lists a prefix once, although two roles allow it', async () => {
    await call('PUT', 'auth/roles/auditor', { allow: [...readOnly.allow, { key: 'report', rights: ['read'] }] });
    await call('PUT', 'auth/users/ben', { roles: ['clerk', 'auditor'] });
    await open('data');
    await page.reload();
    await page.getByRole('treeitem', { name: 'report' }).waitFor();
    assert.deepEqual(await page.getByRole('treeitem').locator('.name').allTextContents(), ['orders/', 'report']);
  });
});
