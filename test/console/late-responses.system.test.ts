// A user may go on while a slow node works on a change. The response must not take away what the user has opened since.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import test from 'node:test';
import type { Page } from 'playwright-core';
import { temporaryDirectory } from '../integration/data-directory.ts';
import { startReceiver } from '../server/api/webhook-receiver.ts';
import { NO_BROWSER, openConsole, openSharedConsole, replaceText, type ConsolePage } from './console-page.ts';

const BROWSER = { skip: NO_BROWSER };

async function send({ origin }: ConsolePage, method: string, route: string, body: object, token = ''): Promise<string> {
  const headers = { 'Content-Type': 'application/json', ...(token !== '' && { Authorization: `Bearer ${token}` }) };
  const response = await fetch(`${origin}/api/v1/${route}`, { method, headers, body: JSON.stringify(body) });
  const text = await response.text();
  assert.ok(response.ok, text);
  return text;
}

/** Returns the revision. */
async function put(opened: ConsolePage, key: string, value: number): Promise<number> {
  return (JSON.parse(await send(opened, 'PUT', `kv/${key}`, { value })) as { revision: number }).revision;
}

function click(page: Page, name: string): Promise<void> {
  return page.getByRole('button', { name, exact: true }).click();
}

/** Turns authentication on, and logs the page in. Returns a token of the administrator. */
async function logIn(opened: ConsolePage): Promise<string> {
  const { page, cluster } = opened;
  const ann = { user: 'ann', password: 'battery staple' };
  const secret = fs.readFileSync(path.join(cluster.directory('n1'), 'admin-token'), 'utf8').trim();
  await send(opened, 'POST', 'auth/init', ann, secret);
  const { token } = JSON.parse(await send(opened, 'POST', 'auth/login', ann)) as { token: string };
  await send(opened, 'PUT', 'auth', { enabled: true }, token);
  await page.reload();
  await page.getByRole('textbox', { name: 'User' }).fill(ann.user);
  await page.getByLabel('Password').fill(ann.password);
  await page.keyboard.press('Enter');
  await page.locator('.user-name', { hasText: ann.user }).waitFor();
  return token;
}

/** Clicks a button, and holds back the change that it sends until `meanwhile` has ended. */
async function duringChange(page: Page, button: string, meanwhile: () => Promise<unknown>): Promise<void> {
  const sent = Promise.withResolvers<void>();
  const released = Promise.withResolvers<void>();
  // The requests that enable the button must pass.
  await page.getByRole('button', { name: button, exact: true, disabled: false }).waitFor();
  await page.route('**/api/v1/**', async (route) => {
    if (route.request().method() !== 'GET') {
      sent.resolve();
      await released.promise;
    }
    await route.continue();
  });
  await click(page, button);
  await sent.promise;
  await meanwhile();
  released.resolve();
}

/** The page's own address, which `page.url()` follows only with a delay. */
function shownAddress(page: Page): Promise<string> {
  return page.evaluate<string>('location.hash');
}

test('the restore of a key leaves the page at a moment that was chosen meanwhile', BROWSER, async (t) => {
  const opened = await openSharedConsole(t);
  const { page, origin } = opened;
  const [first, second] = [await put(opened, 'moved', 111), await put(opened, 'moved', 222)];
  await put(opened, 'moved', 333);
  await page.goto(`${origin}/#/data?key=moved&at=${first}`);
  await click(page, 'Compare with now');
  await page.locator('.diff .added', { hasText: '333' }).waitFor();
  await duringChange(page, 'Restore', () => page.goto(`${origin}/#/data?key=moved&at=${second}`));
  await page.getByText('Restored moved').waitFor();
  assert.equal(await shownAddress(page), `#/data?key=moved&at=${second}`);
  await page.locator('.diff .added', { hasText: '111' }).waitFor();

  await click(page, 'Restore');
  await page.waitForURL(`${origin}/#/data?key=moved`);
});

test('the restore of a group does not move an export to the present', BROWSER, async (t) => {
  const opened = await openSharedConsole(t);
  const { page, origin } = opened;
  const at = await put(opened, 'group/a', 1);
  await put(opened, 'group/a', 2);
  await page.goto(`${origin}/#/data?prefix=group/&at=${at}`);
  await click(page, 'Restore all');
  await duringChange(page, 'Restore 1 key', async () => {
    await click(page, 'Cancel');
    await click(page, 'Export these keys to a file');
  });
  await page.getByText('Restored 1 key').waitFor();
  assert.equal(await shownAddress(page), `#/data?prefix=group/&at=${at}`);
});

test('a restore that the user has left reports its failure, and its dialog stays closed', BROWSER, async (t) => {
  const opened = await openSharedConsole(t);
  const { page, origin } = opened;
  const past = `${origin}/#/data?prefix=left/&at=${await put(opened, 'left/a', 1)}`;
  await put(opened, 'left/a', 2);
  await page.goto(past);
  await click(page, 'Restore all');
  await duringChange(page, 'Restore 1 key', async () => {
    await page.goto(`${origin}/#/data?prefix=left/`);
    await page.getByRole('dialog').waitFor({ state: 'detached' });
    await put(opened, 'left/a', 3);
  });
  await page.locator('.toast', { hasText: 'so nothing was written' }).waitFor();
  await page.goto(past);
  await page.getByRole('button', { name: 'Back to now' }).waitFor();
  assert.equal(await page.locator('dialog').count(), 0);
});

test('a deletion closes no other dialog, and its message leads to the keys from any view', BROWSER, async (t) => {
  const opened = await openSharedConsole(t);
  const { page, origin } = opened;
  await put(opened, 'gone/a', 4711);
  await page.goto(`${origin}/#/data?prefix=gone/`);
  await click(page, 'Delete all these keys');
  await page.getByLabel('To continue').fill('gone/');
  await duringChange(page, 'Delete 1 key', async () => {
    await click(page, 'Cancel');
    await click(page, 'Import keys from a file');
  });
  await page.getByText('Deleted 1 key').waitFor();
  assert.equal(await page.getByRole('dialog').count(), 1);

  await page.goto(`${origin}/#/cluster`);
  await click(page, 'See them as they were');
  await page.getByRole('list', { name: 'Keys' }).getByText('4711').waitFor();
});

test('the deletion of a schema does not lead back to the schemas', BROWSER, async (t) => {
  const opened = await openConsole(t);
  const { page, origin } = opened;
  await send(opened, 'PUT', 'schemas/orders/', { type: 'object' });
  await page.goto(`${origin}/#/schemas?name=orders/`);
  await click(page, 'Delete this schema');
  await duringChange(page, 'Delete', () => page.goto(`${origin}/#/data?key=draft`));
  await page.getByText('Deleted the schema').waitFor();
  assert.equal(await shownAddress(page), '#/data?key=draft');
});

test('the save of a schema keeps what was typed meanwhile', BROWSER, async (t) => {
  const { page } = await openConsole(t, { view: '#/schemas?name=orders/' });
  const editor = page.getByRole('textbox', { name: 'Schema of orders/' });
  await page.getByRole('button', { name: 'Save', disabled: false }).waitFor();
  await replaceText(editor, '{"title":"saved"}');
  await click(page, 'Save');
  await duringChange(page, 'Set the schema', async () => {
    await click(page, 'Cancel');
    await replaceText(editor, '{"title":"typed on"}');
  });
  await page.getByText('is enforced').waitFor();
  assert.equal(await editor.innerText(), '{"title":"typed on"}');
});

test('a role whose dialog was closed is listed without a poll', BROWSER, async (t) => {
  const opened = await openConsole(t, { view: '#/access?tab=roles' });
  const { page } = opened;
  await logIn(opened);
  await click(page, 'New role');
  await page.getByRole('dialog').getByLabel('Name').fill('late');
  await click(page, 'Remove rule 1');
  // A hidden page does not poll.
  await page.evaluate(`Object.defineProperty(document, 'hidden', { value: true }), 0`);
  await duringChange(page, 'Create', () => Promise.all([page.waitForResponse('**/auth/roles'), click(page, 'Cancel')]));
  await page.getByRole('button', { name: 'Delete the role late' }).waitFor();
});

test('the page warns of a token or a secret that it could not show', BROWSER, async (t) => {
  const receiver = await startReceiver();
  t.after(() => receiver.close());
  const opened = await openConsole(t, { view: '#/feeds', environment: { CAIRN_FEED_ALLOW: receiver.origin } });
  const { page, origin } = opened;
  const dialog = page.getByRole('dialog');
  const leave = async (): Promise<void> => {
    await page.goto(`${origin}/#/data`);
    await dialog.waitFor({ state: 'detached' });
  };
  await logIn(opened);
  await click(page, 'New feed');
  await dialog.getByLabel('Name').fill('orders');
  await dialog.getByLabel('Sink').fill(`${receiver.origin}/orders`);
  await duringChange(page, 'Create the feed', leave);
  await page.getByText('You left before the secret of orders was shown').waitFor();

  await page.goto(`${origin}/#/access?tab=tokens`);
  await click(page, 'New token');
  await duringChange(page, 'Create', leave);
  await page.getByText('You left before the new token was shown').waitFor();
});

test('the save of a user or a role does not close the next one', BROWSER, async (t) => {
  const opened = await openConsole(t);
  const { page, origin } = opened;
  const token = await logIn(opened);
  for (const name of ['first', 'second']) {
    await send(opened, 'PUT', `auth/roles/${name}`, { allow: [{ prefix: 'a/', rights: ['read'] }] }, token);
    await send(opened, 'PUT', `auth/users/${name}`, { roles: [name] }, token);
  }

  for (const noun of ['user', 'role']) {
    const list = `#/access?tab=${noun}s`;
    await page.goto(`${origin}/${list}&name=first`);
    await duringChange(page, 'Save', () => page.goto(`${origin}/${list}&name=second`));
    await page.getByText(`Saved the ${noun} first`).waitFor();
    assert.equal(await shownAddress(page), `${list}&name=second`);
    await click(page, 'Cancel');
    assert.equal(await shownAddress(page), list);
  }
});

test('the dialog of a new feed refuses to close during its request, and closes afterwards', BROWSER, async (t) => {
  const sinks = temporaryDirectory(t);
  const { page } = await openConsole(t, { view: '#/feeds', environment: { CAIRN_FEED_ALLOW: sinks } });
  const dialog = page.getByRole('dialog');
  await click(page, 'New feed');
  await dialog.getByLabel('Name').fill('archive');
  await dialog.getByLabel('Sink').fill(path.join(sinks, 'archive'));
  await duringChange(page, 'Create the feed', async () => {
    for (let i = 0; i < 3; i++) await page.keyboard.press('Escape');
    await dialog.waitFor();
  });
  await page.getByText('Created the feed archive').waitFor();
  await dialog.waitFor({ state: 'detached' });
});
