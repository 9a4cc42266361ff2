import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import test from 'node:test';
import type { Locator } from 'playwright-core';
import { temporaryDirectory, until } from '../integration/data-directory.ts';
import '../platform/backup/no-aws.ts';
import { NO_BROWSER, openConsole, replaceText } from './console-page.ts';

const SCHEMA =
  '{"required":["name"],"properties":{"age":{"maximum":12345678901234567890,"minimum":0},"tags":{"items":{"type":"string"}}}}';

// The steps share one node and one page, and each begins with what those before it have made.
test('schemas, backups and access in the console', { skip: NO_BROWSER }, async (t) => {
  const backupFolder = temporaryDirectory(t);
  const { page, cluster, origin, accessibilityFindings } = await openConsole(t, { view: '#/schemas' });
  let adminToken = '';
  const call = (method: string, address: string, body?: object | string, token = adminToken): Promise<Response> =>
    fetch(`${origin}/api/v1/${address}`, {
      method,
      headers: { 'Content-Type': 'application/json', ...(token !== '' && { Authorization: `Bearer ${token}` }) },
      ...(body !== undefined && { body: typeof body === 'string' ? body : JSON.stringify(body) }),
    });
  const send = async (...request: Parameters<typeof call>): Promise<string> => {
    const response = await call(...request);
    const text = await response.text();
    assert.ok(response.ok, text);
    return text;
  };
  const read = async (address: string): Promise<unknown> => JSON.parse(await send('GET', address));
  const dialog = page.getByRole('dialog');
  const button = (name: string, within: Pick<Locator, 'getByRole'> = page): Locator =>
    within.getByRole('button', { name, exact: true });
  const confirm = async (name: string): Promise<void> => {
    await button(name, dialog).click();
    await dialog.waitFor({ state: 'detached' });
  };
  const isBlocked = (name: string, reason: string): Promise<void> =>
    button(name)
      .and(page.locator(`[aria-disabled=true][title='${reason}']`))
      .waitFor();
  const open = (address: string): Promise<unknown> => page.goto(`${origin}/#/${address}`);
  const heading = (name: string): Promise<void> => page.getByRole('heading', { name, exact: true }).waitFor();
  const logIn = async (user: string, password: string): Promise<void> => {
    await heading('Log in to Cairn');
    await page.getByRole('textbox', { name: 'User' }).fill(user);
    await page.getByLabel('Password').fill(password);
    await page.keyboard.press('Enter');
    await button('Log out').waitFor();
  };
  const codeInDialog = async (): Promise<string> => {
    await dialog.getByText('Do this from a terminal').click();
    const texts = [];
    for (const language of ['curl', 'TypeScript', 'Command line']) {
      await button(language, dialog).click();
      await button(language, dialog).and(page.locator('[aria-pressed=true]')).waitFor();
      texts.push(await dialog.locator('pre').textContent());
    }
    return texts.join('\n');
  };
  /** Axe finds nothing, and nothing is wider than a phone. */
  const looksRight = async (what: string): Promise<void> => {
    await page.setViewportSize({ width: 390, height: 844 });
    const tooWide = `[...document.querySelectorAll('html, .top, .page, dialog')].some((e) => e.scrollWidth > e.clientWidth)`;
    // Some parts follow the new width only with the next frame.
    await until(`${what} fits`, async () => !(await page.evaluate<boolean>(tooWide)));
    assert.deepEqual(await accessibilityFindings(), [], what);
    await page.setViewportSize({ width: 1280, height: 720 });
  };
  await page.emulateMedia({ reducedMotion: 'reduce' });

  await t.test('a schema is tried on the stored values, and set with every digit', async () => {
    await send('PUT', 'kv/user/1', { value: { name: 'Ann' } });
    await send('PUT', 'kv/user/2', { value: { age: -1 } });
    await send('PUT', 'kv/other', { value: 1 });
    await heading('No schemas yet');
    await button('New schema').click();
    await dialog.getByLabel('Prefix').fill('user/');
    await confirm('Write the schema');
    await replaceText(page.getByRole('textbox', { name: 'Schema of user/' }), SCHEMA);
    await button('Discard').waitFor();
    await button('Check them').click();
    await page.getByText('2 values checked: 1 does not fit.').waitFor();
    await page.getByRole('listitem').filter({ hasText: 'user/2' }).getByText('/age: expected a number').waitFor();
    await looksRight('a schema');
    await button('Save').click();
    await dialog.getByLabel('Mode').selectOption('warn');
    await confirm('Set the schema');
    assert.ok((await send('GET', 'schemas/user/')).endsWith(`"mode":"warn","schema":${SCHEMA}}`));
    await button('Enforce').click();
    await confirm('Set the schema');
    assert.ok((await send('GET', 'schemas/user/')).endsWith(`"mode":"enforce","schema":${SCHEMA}}`));
  });

  await t.test(
    'keys with a schema have a mark, and a refused value has one on the line of each violation',
    async () => {
      await open('data?key=user/1');
      const marked = page.getByRole('treeitem').filter({ has: page.getByRole('img', { name: 'schema of user/' }) });
      await marked.nth(2).waitFor();
      await page.getByRole('treeitem', { name: 'other' }).waitFor();
      assert.deepEqual(await marked.locator('.name').allTextContents(), ['user/', '1', '2']);
      const editor = page.getByRole('textbox', { name: 'Value of user/1' });
      await editor.getByText('Ann').waitFor();
      await replaceText(editor, '{\n"age": -5,\n"tags": [\n"a",\n7\n]\n}');
      await button('Save').click();
      const lines = page.locator('.cm-violation');
      await page.locator('.cm-lint-marker-error').nth(2).waitFor();
      assert.deepEqual(await lines.allTextContents(), ['{', '"age": -5,', '7']);
      await looksRight('a refused value');
      await button('Discard').click();
      await lines.first().waitFor({ state: 'detached' });
      await page.getByRole('link', { name: 'schema', exact: true }).click();
      await heading('Schema of user/');
    },
  );

  await t.test('a schema that somebody has changed is not overwritten, and a deleted one can come back', async () => {
    await replaceText(page.getByRole('textbox', { name: 'Schema of user/' }), '{"type":"array"}');
    await button('Save').click();
    await dialog.waitFor();
    await send('PUT', 'schemas/user/', '{"type":"object"}');
    // The button is blocked if the page has heard of the change by itself.
    await button('Set the schema').click({ force: true });
    await page.getByText('while you edited it').waitFor();
    await confirm('Cancel');
    await button('Take theirs').click();
    await button('Delete this schema').click();
    await confirm('Delete');
    await heading('No schemas yet');
    await button('Undo').click();
    await page.getByRole('listitem').getByText('{"type":"object"}').waitFor();
  });

  await t.test('a restored schema shows its pattern of another dialect', async () => {
    await send('PUT', 'schemas/tag:?restored=true', { pattern: '\\Av2' });
    await open('schemas');
    await page.reload();
    await page.getByText('check its patterns').waitFor();
    await page.getByRole('link', { name: 'tag:', exact: true }).click();
    await page.getByText('has no special meaning').waitFor();
    await send('DELETE', 'schemas/tag:');
  });

  await t.test('a backup is started and stopped, and the page writes the command that restores it', async () => {
    await page.getByRole('link', { name: 'Backups' }).click();
    await button('Start a backup').click();
    await dialog.getByLabel('Target').fill('s3://backups/shop');
    await dialog.getByLabel('Access key ID').fill('AKID');
    await dialog.getByLabel('Secret access key').fill('top-secret');
    await dialog.getByLabel('Encryption key').fill('3fa94c21');
    const code = await codeInDialog();
    assert.match(code, /--key 3fa94c21 /);
    assert.match(code, /--access-key-id AKID --secret-key-file/);
    assert.doesNotMatch(code, /top-secret/);
    await dialog.getByLabel('Target').fill(backupFolder);
    await dialog.getByLabel('Keep').fill('for ever');
    await button('Start', dialog).click();
    await dialog.getByRole('alert').getByText('for example 7d,4w,12m').waitFor();
    await dialog.getByLabel('Keep').fill('2d');
    await button('Start', dialog).click();
    await dialog.getByRole('alert').getByText('every node needs encryption key 3fa94c21').waitFor();
    await dialog.getByLabel('Encryption key').fill('');
    await confirm('Start');
    await page.getByText(/^Everything up to .* can be restored\./).waitFor();
    const { address, keep } = (await read('backup')) as { address: string; keep: string };
    assert.deepEqual({ address, keep }, { address: backupFolder, keep: '2d' });
    await page.getByLabel('What', { exact: true }).selectOption('prefix');
    await page.getByRole('textbox', { name: 'Prefix' }).fill("it's/");
    const flags = `--to newest --prefix 'it'\\''s/' --dry-run --url ${new URL(page.url()).origin}`;
    await page.getByText(`cairn restore ${backupFolder} ${flags}`).waitFor();
    await looksRight('a backup');
    await button('Stop').click();
    await confirm('Stop the backup');
    await heading('There is no backup');
  });

  await t.test('with authentication off the page says how to turn it on', async () => {
    await page.getByRole('link', { name: 'Access' }).click();
    await page.getByText('cairn init --user admin').waitFor();
    await looksRight('authentication off');
    const secret = fs.readFileSync(path.join(cluster.directory('n1'), 'admin-token'), 'utf8').trim();
    const ann = { user: 'ann', password: 'battery staple' };
    await send('POST', 'auth/init', ann, secret);
    adminToken = (JSON.parse(await send('POST', 'auth/login', ann)) as { token: string }).token;
    await page.reload();
    await button('Log in').click();
    await button('Go back without logging in').click();
    await heading('How to turn authentication on');
    await button('Log in').click();
    await logIn(ann.user, ann.password);
    await button('Turn it on').click();
    await confirm('Turn it on');
    await heading('Authentication is on');
    assert.equal((await call('GET', 'kv/other', undefined, '')).status, 401);
  });

  await t.test('a role is made, and an empty prefix does not allow all keys', async () => {
    await button('Roles').click();
    await isBlocked('Delete the role admin', 'Remove it from its 1 user first');
    await button('New role').click();
    await dialog.getByLabel('Name').fill('clerk');
    await isBlocked('Create', 'Rule 1 needs a prefix, or remove it');
    await dialog.getByRole('textbox', { name: 'Prefix' }).fill('user/');
    await dialog.getByRole('checkbox', { name: 'write' }).check();
    await dialog.getByRole('checkbox', { name: /^metrics/ }).check();
    await dialog.getByLabel('Rate limit').fill('5000/s');
    await looksRight('a new role');
    await confirm('Create');
    const allow = [{ prefix: 'user/', rights: ['read', 'write'] }, { cluster: ['metrics'] }];
    assert.deepEqual(await read('auth/roles/clerk'), { name: 'clerk', allow, rateLimit: '5000/s' });
  });

  await t.test('saving a role keeps its range rules', async () => {
    const allow = [{ start: '{etcd}a%25', end: '{etcd}c%FF', rights: ['read'] }];
    await send('PUT', 'auth/roles/clerk', { allow });
    await button('Users').click();
    await button('Roles').click();
    await page.getByText('read: range [{etcd}a%25, {etcd}c%FF)').waitFor();
    await page.getByRole('link', { name: 'clerk' }).click();
    await dialog.getByLabel('Rate limit').fill('9/s');
    await confirm('Save');
    assert.deepEqual(await read('auth/roles/clerk'), { name: 'clerk', allow, rateLimit: '9/s' });
  });

  await t.test('a role that somebody has changed is not overwritten', async () => {
    await page.getByRole('link', { name: 'clerk' }).click();
    await heading('Role clerk');
    assert.equal(new URL(page.url()).hash, '#/access?tab=roles&name=clerk');
    await send('PUT', 'auth/roles/clerk', { allow: [{ prefix: 'user/', rights: ['read'] }] });
    await button('Save', dialog).click();
    await dialog.getByText('the role "clerk" has changed since it was read').waitFor();
    await confirm('Cancel');
    await page.getByText('read: prefix user/').waitFor();
  });

  await t.test('a user is made, and the node says what the user may do', async () => {
    await button('Users').click();
    await button('New user').click();
    await dialog.getByLabel('Name').fill('ann');
    await dialog.getByLabel('Password').fill('horse correct');
    await dialog.getByRole('checkbox', { name: /^clerk/ }).check();
    assert.doesNotMatch(await codeInDialog(), /horse/);
    await button('Create', dialog).click();
    await dialog.getByText('exists already').waitFor();
    await dialog.getByLabel('Name').fill('ben');
    await confirm('Create');
    assert.deepEqual(await read('auth/users/ben'), { name: 'ben', roles: ['clerk'], hasPassword: true });
    await button('Check a right of ben').click();
    await dialog.getByRole('textbox', { name: 'Key' }).fill('user/1');
    await dialog.getByText('Yes, ben may do this.').waitFor();
    await dialog.getByLabel('Right', { exact: true }).selectOption('write');
    await dialog.getByText(/^No: .*is not allowed to write/).waitFor();
    await confirm('Close');
  });

  await t.test('a token is shown once, works, and is revoked', async () => {
    const note = '<img src=x onerror=alert(1)>';
    await button('Tokens').click();
    await button('New token').click();
    await dialog.getByLabel('What it is for').fill(note);
    await dialog.getByLabel('User').fill('ben');
    await button('Create', dialog).click();
    await heading('The new token of ben');
    const token = (await dialog.locator('pre').textContent())!;
    await confirm('Done');
    await page.getByRole('listitem').getByText(note).waitFor();
    const kept = await page.evaluate<string>('JSON.stringify([location.href, localStorage, sessionStorage])');
    assert.ok(!(kept + (await page.content())).includes(token));
    assert.equal((await call('GET', 'kv/user/1', undefined, token)).status, 200);
    await page.getByRole('button', { name: /^Revoke the token/ }).click();
    await confirm('Revoke');
    await heading('No tokens yet');
    assert.equal((await call('GET', 'kv/user/1', undefined, token)).status, 401);
  });

  await t.test(
    'of thousands of tokens only those in sight are in the page, and the filter is in the address',
    async () => {
      const [createdAt, expiresAt] = [new Date().toISOString(), new Date(Date.now() + 3e9).toISOString()];
      const items = Array.from({ length: 2_000 }, (_, i) => ({
        id: `t-${i}`,
        user: 'ben',
        note: `job ${i}`,
        createdAt,
        expiresAt,
      }));
      // To make them would take 2,000 writes of the whole list.
      await page.route('**/auth/tokens', (route) => route.fulfill({ json: { items } }));
      await page.reload();
      await page.getByText('2,000 tokens').waitFor();
      assert.ok((await page.getByRole('listitem').count()) < 50);
      await looksRight('many tokens');
      await page.getByRole('list').evaluate((list: { scrollTop: number }) => (list.scrollTop = 1e6));
      await page.getByText('job 0', { exact: true }).waitFor();
      await page.keyboard.press('/');
      await page.keyboard.insertText('JOB 1234');
      await page.getByText('1 of 2,000 tokens').waitFor();
      assert.equal(new URL(page.url()).hash, '#/access?tab=tokens&filter=JOB%201234');
      await page.unrouteAll({ behavior: 'wait' });
    },
  );

  await t.test('read-only mode blocks changes, but not a check of the stored values', async () => {
    const reason = 'The console is in read-only mode';
    await button('Read-only mode').click();
    await isBlocked('New token', reason);
    await open('backups');
    await isBlocked('Start a backup', reason);
    await open('schemas?name=user/');
    await isBlocked('Delete this schema', reason);
    await button('Check them').click();
    await page.getByText('2 values checked: all fit.').waitFor();
    await button('Read-only mode').click();
  });

  await t.test('a plain user is told which right is missing, and can change the own password', async () => {
    await button('Log out').click();
    await logIn('ben', 'horse correct');
    await open('schemas?name=user/');
    await isBlocked('Delete this schema', 'ben lacks the right "admin" here');
    await open('backups');
    await page.getByText('ben lacks the right "backup" here').waitFor();
    await open('access');
    await isBlocked('Turn it off', 'ben lacks the right "admin" here');
    await button('New token').first().waitFor();
    assert.equal(await page.getByLabel('What to show').count(), 0);
    await button('Change my password').click();
    await dialog.getByLabel('Current password').fill('horse correct');
    await dialog.getByLabel('New password').fill('another horse');
    await dialog.getByLabel('Repeat it').fill('another horse');
    await confirm('Set the password');
    await send('POST', 'auth/login', { user: 'ben', password: 'another horse' }, '');
  });

  await t.test('an administrator deletes a user and a role, and ends all tokens', async () => {
    await button('Log out').click();
    await logIn('ann', 'battery staple');
    await open('access');
    await button('Delete the user ben').click();
    await confirm('Delete');
    await button('Roles').click();
    await page.getByText('0 users').waitFor();
    await button('Delete the role clerk').click();
    await confirm('Delete');
    assert.equal((await call('GET', 'auth/roles/clerk')).status, 404);
    await button('Tokens').click();
    await button('Revoke all tokens').click();
    await dialog.getByRole('textbox').fill('all tokens');
    await confirm('Revoke them all');
    await heading('Log in to Cairn');
    assert.equal((await call('GET', 'auth/users')).status, 401);
  });
});
