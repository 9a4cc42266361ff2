import assert from 'node:assert/strict';
import test from 'node:test';
import type { Locator, Page, Route } from 'playwright-core';
import type { Cluster } from '../integration/cluster-processes.ts';
import { until } from '../integration/data-directory.ts';
import { NO_BROWSER, openConsole, openSharedConsole } from './console-page.ts';

async function put(cluster: Cluster, key: string, value: string): Promise<number> {
  const { status, body } = await cluster.call('n1', 'PUT', `/api/v1/kv/${key}`, `{"value":${value}}`);
  assert.equal(status, 200, body);
  return (JSON.parse(body) as { revision: number }).revision;
}

async function stored(cluster: Cluster, key: string): Promise<string> {
  return (await cluster.call('n1', 'GET', `/api/v1/kv/${key}?raw=true`)).body;
}

/** The value in the editor without the spaces between its lines. */
async function shownValue(page: Page): Promise<string> {
  const lines = await page.locator('.cm-line').allTextContents();
  return lines.map((line) => line.trim()).join('');
}

/** As a person does it. `fill` would have the browser copy styles, which the page forbids. */
async function replaceText(editor: Locator, text: string): Promise<void> {
  await editor.press('Control+a');
  await editor.press('Delete');
  await editor.pressSequentially(text);
}

/** Steps to the moment before the newest change. The page reads the history in parts, the oldest first. */
async function stepBefore(page: Page, newestRevision: number): Promise<void> {
  await until('the page knows the newest change', async () => {
    await page.getByRole('button', { name: 'Before the previous change' }).click();
    if ((await page.evaluate<string>('location.hash')).endsWith(`at=${newestRevision - 1}`)) return true;
    await page.getByRole('button', { name: 'Back to now' }).click();
    return false;
  });
}

test('the page finds the start of the history without a 410', { skip: NO_BROWSER }, async (t) => {
  const { page } = await openSharedConsole(t);
  await page.getByText('No keys here yet').waitFor();
  const statuses: number[] = [];
  page.on('response', (response) => statuses.push(response.status()));
  await Promise.all([page.waitForResponse(/watch\?.*since=/), page.reload()]);
  assert.ok(!statuses.includes(410));
});

test('keys are browsed as a tree, by mouse and by keyboard', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster, accessibilityFindings } = await openSharedConsole(t);
  await page.getByText('No keys here yet').waitFor();
  assert.deepEqual(await accessibilityFindings(), [], 'an empty node');
  for (const key of ['orders/2026/1', 'orders/2026/2', 'orders/2025/1', 'user:1', 'user:2']) {
    await put(cluster, key, `{"price":1.10,"id":12345678901234567890}`);
  }
  await page.reload();
  const tree = page.getByRole('tree');
  const rows = tree.getByRole('treeitem');
  await tree.getByText('user:').waitFor();
  assert.deepEqual(await tree.locator('.name').allTextContents(), ['orders/', 'user:']);
  await rows.filter({ hasText: 'orders/' }).getByText('3').waitFor();
  assert.deepEqual(await accessibilityFindings(), [], 'a tree and a list of keys');

  await page.keyboard.press('t');
  await page.keyboard.press('ArrowRight');
  await tree.getByText('2025/').waitFor();
  await page.keyboard.press('ArrowDown');
  await page.keyboard.press('ArrowDown');
  await page.keyboard.press('ArrowRight');
  await tree.locator('.name', { hasText: /^1$/ }).waitFor();
  await page.keyboard.press('ArrowDown');
  await page.keyboard.press('Enter');
  await page.getByRole('textbox', { name: 'Value of orders/2026/1' }).waitFor();
  assert.equal(await shownValue(page), '{"price": 1.10,"id": 12345678901234567890}');
  assert.match(page.url(), /#\/data\?key=orders\/2026\/1$/);
  assert.deepEqual(await accessibilityFindings(), [], 'an open key');

  await page.keyboard.press('/');
  await page.keyboard.type('user:');
  await tree.locator('.name', { hasText: 'user:2' }).waitFor();
  assert.deepEqual(await tree.locator('.name').allTextContents(), ['user:1', 'user:2']);
});

test('a change of somebody else is shown as a difference, and not overwritten', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster, accessibilityFindings } = await openSharedConsole(t, { view: '#/data?key=config' });
  await page.getByText('There is no such key').waitFor();
  await put(cluster, 'config', '{"retries":3}');
  const editor = page.getByRole('textbox', { name: 'Value of config' });
  await editor.waitFor();
  await replaceText(editor, '{"retries": 4, "digits": 1.10}');
  await page.getByText('Discard').waitFor();

  await put(cluster, 'config', '{"retries":5}');
  await page.getByText('Somebody has changed this key').waitFor();
  await page.locator('.diff .removed', { hasText: '"retries": 5' }).waitFor();
  assert.deepEqual(await accessibilityFindings(), [], 'a conflict');
  await page.keyboard.press('Control+s');
  assert.equal(await stored(cluster, 'config'), '{"retries":5}');

  await page.getByRole('button', { name: 'Keep mine' }).click();
  await page.getByRole('button', { name: 'Save' }).click();
  await page.getByText('Saved').waitFor();
  assert.equal(await stored(cluster, 'config'), '{"retries":4,"digits":1.10}');
  await page.getByRole('button', { name: 'Undo' }).click();
  await until('the value before is back', async () => (await stored(cluster, 'config')) === '{"retries":5}');
});

test(
  'what is typed while the node saves stays, and an undo replaces nothing of others',
  { skip: NO_BROWSER },
  async (t) => {
    const { page, cluster } = await openSharedConsole(t);
    await put(cluster, 'config', '1');
    // The route comes first: under load, one that is set right before the save can miss it.
    const held: Route[] = [];
    await page.route('**/kv/config', async (route) => {
      if (route.request().method() === 'PUT') held.push(route);
      else await route.continue();
    });
    await page.goto(`${page.url()}#/data?key=config`);
    const editor = page.getByRole('textbox', { name: 'Value of config' });
    await replaceText(editor, '2');
    await page.keyboard.press('Control+s');
    await until('the node is asked to save', async () => held.length === 1);
    await replaceText(editor, '3');
    await held[0]!.continue();
    await page.getByText('Saved').waitFor();
    assert.equal(await stored(cluster, 'config'), '2');
    assert.equal(await shownValue(page), '3');
    await page.unroute('**/kv/config');

    await put(cluster, 'config', '"of others"');
    await page.getByText('Somebody has changed this key').waitFor();
    await page.getByRole('button', { name: 'Undo' }).click();
    await page.getByText('so it stays as it is').waitFor();
    assert.equal(await stored(cluster, 'config'), '"of others"');
  },
);

test('a look at the past leaves an unsaved text alone, whatever its line ends', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster } = await openSharedConsole(t);
  await put(cluster, 'config', '{\r\n"a":1\r\n}');
  const newest = await put(cluster, 'config', '{\r\n"a":2\r\n}');
  await page.goto(`${page.url()}#/data?key=config`);
  const editor = page.getByRole('textbox', { name: 'Value of config' });
  await until('the present is shown', async () => (await shownValue(page)) === '{"a":2}');
  await editor.press('Control+Home');
  await editor.press('ArrowRight');
  await editor.pressSequentially('"b":3,');
  await stepBefore(page, newest);
  await until('the value before is shown', async () => (await shownValue(page)) === '{"a":1}');
  await editor.press('Control');
  await page.getByRole('button', { name: 'Back to now' }).click();
  await until('the unsaved text is shown', async () => (await shownValue(page)) === '{"b":3,"a":2}');
  await page.keyboard.press('Control+s');
  await page.getByText('Saved').waitFor();
  assert.equal(await stored(cluster, 'config'), '{"b":3,\r\n"a":2\r\n}');
});

test('an answer that comes late does not replace a newer value', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster } = await openSharedConsole(t);
  await put(cluster, 'config', '1');
  await page.goto(`${page.url()}#/data?key=config`);
  await until('the value is shown', async () => (await shownValue(page)) === '1');
  const late: (() => Promise<void>)[] = [];
  await page.route('**/kv/config?raw=true', async (route) => {
    const response = await route.fetch();
    if (late.length === 0) late.push(() => route.fulfill({ response }));
    else await route.fulfill({ response });
  });
  await put(cluster, 'config', '2');
  await until('the page reads the key', async () => late.length === 1);
  await put(cluster, 'config', '3');
  await until('the newest value is shown', async () => (await shownValue(page)) === '3');
  await Promise.all([page.waitForEvent('requestfinished'), late[0]!()]);
  assert.equal(await shownValue(page), '3');
});

test('what changed while the page could not follow is read when it is live again', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster } = await openSharedConsole(t);
  await put(cluster, 'a/1', '1');
  for (const [view, change, isShown] of [
    ['key=a/1', 'a/1', async () => (await shownValue(page)) === '2'],
    ['prefix=a/', 'a/2', async () => (await page.locator('.key-row').count()) === 2],
  ] as const) {
    const held: Route[] = [];
    // As if the history that the page has not seen were gone.
    await page.route('**/api/v1/watch?*', async (route) => {
      if (route.request().url().includes('since=')) await route.fulfill({ status: 410 });
      else held.push(route);
    });
    await page.goto(`${page.url().split('#')[0]}#/data?${view}`);
    await page.locator('.key-row, .cm-line').first().waitFor();
    await until('the page follows from now on', async () => held.length > 0);
    await put(cluster, change, '2');
    for (const route of held) await route.continue();
    await page.unroute('**/api/v1/watch?*');
    await until(`${change} is shown`, isShown);
  }
});

test('the keys of a group and their number follow one change after another', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster } = await openSharedConsole(t);
  await put(cluster, 'shop/a', '0');
  await page.goto(`${page.url()}#/data?prefix=shop/`);
  const names = page.locator('.key-row .name');
  await names.getByText('a').waitFor();
  // Longer than the page collects changes, and shorter than it waits until it reads the keys again.
  for (const started = performance.now(); performance.now() - started < 300;) await put(cluster, 'shop/a', '1');
  await put(cluster, 'shop/b', '1');
  await names.getByText('b').waitFor();
  await put(cluster, 'shop/c', '1');
  await names.getByText('c').waitFor();
  await page.locator('.pane-title .count').getByText('3 keys').waitFor();
});

test('code to copy changes no digit, and never replaces a text by JSON', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster } = await openSharedConsole(t);
  await put(cluster, 'id', '12345678901234567890');
  await page.evaluate(() =>
    fetch('/api/v1/kv/names.csv', { method: 'PUT', headers: { 'Content-Type': 'text/csv' }, body: 'a,b' }),
  );
  const code = async (view: string): Promise<string> => {
    await page.goto(`${page.url().split('#')[0]}#/data?${view}`);
    await page.locator('.cm-line').first().waitFor();
    await page.keyboard.press('c');
    const text = await page.getByRole('dialog').innerText();
    await page.keyboard.press('Escape');
    return text;
  };
  assert.match(await code('key=id'), /Save, if nobody has changed it[^]*-d '{"value": 12345678901234567890}'/);
  assert.doesNotMatch(await code('key=names.csv'), /Save|{}/);
  const { revision } = JSON.parse((await cluster.call('n1', 'GET', '/api/v1/kv/id')).body) as { revision: number };
  assert.match(await code(`key=id&at=${revision}`), /Restore it\s+{ printf '{"value":'; curl -sSf [^|]*\| curl -X PUT/);
});

test('a new key with the name of an old one shows what is there', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster } = await openSharedConsole(t);
  await page.getByText('No keys here yet').waitFor();
  await put(cluster, 'config', '"old"');
  await page.keyboard.press('n');
  await page.getByRole('textbox', { name: 'Key', exact: true }).fill('config');
  await page.keyboard.press('Enter');
  await page.getByRole('button', { name: 'Never expires' }).waitFor();
  assert.equal(await shownValue(page), '"old"');
  assert.equal(await page.getByText('Somebody has changed this key').count(), 0);
});

test('a text that is no JSON can not be saved, and the reason is there', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster } = await openSharedConsole(t);
  await put(cluster, 'a', '1');
  await page.goto(`${page.url()}#/data?key=a`);
  await replaceText(page.getByRole('textbox', { name: 'Value of a' }), '{"x": tru}');
  const save = page.getByRole('button', { name: 'Save' });
  await until(
    'the reason is shown',
    async () => (await save.getAttribute('title')) === 'This is not valid JSON: expected a value, found tru',
  );
  await save.click({ force: true });
  assert.equal(await stored(cluster, 'a'), '1');
});

test('the slider shows a key and a group as they were, and restores them', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster, accessibilityFindings } = await openSharedConsole(t);
  await put(cluster, 'past/a', '{"n":1}');
  await put(cluster, 'past/b', '{"n":1}');
  const second = await put(cluster, 'past/a', '{"n":2}');
  await cluster.call('n1', 'DELETE', '/api/v1/kv/past/b');
  await put(cluster, 'past/c', '{"n":1}');

  await page.goto(`${page.url()}#/data?key=past/a`);
  await until('the present is shown', async () => (await shownValue(page)) === '{"n": 2}');
  await stepBefore(page, second);
  await until('the value before is shown', async () => (await shownValue(page)) === '{"n": 1}');
  await page.getByRole('button', { name: 'Compare with now' }).click();
  await page.locator('.diff .added', { hasText: '"n": 2' }).waitFor();
  assert.deepEqual(await accessibilityFindings(), [], 'the past');
  await page.getByRole('button', { name: 'Restore' }).click();
  await page.getByText('Restored past/a to its state').waitFor();
  assert.equal(await stored(cluster, 'past/a'), '{"n":1}');

  const newest = await put(cluster, 'past/a', '{"n":3}');
  await page.goto(`${page.url().split('#')[0]}#/data?prefix=past/`);
  const names = page.locator('.key-row .name');
  await until('both keys are shown', async () => (await names.allTextContents()).join() === 'a,c');
  // a = 3, a restored, c, and b deleted: before that there were a and b.
  await stepBefore(page, newest);
  for (let i = 0; i < 3; i++) await page.getByRole('button', { name: 'Before the previous change' }).click();
  await until('the deleted key is shown', async () => (await names.allTextContents()).join() === 'a,b');
  await page.getByRole('button', { name: 'Restore all' }).click();
  await page.getByText('This brings back 1 key, overwrites 1 key and deletes 1 key.').waitFor();
  assert.deepEqual(await accessibilityFindings(), [], 'what a restore will do');
  await page.getByRole('button', { name: 'Restore 3 keys' }).click();
  await page.getByText('Restored 3 keys').waitFor();
  assert.equal(await stored(cluster, 'past/a'), '{"n":2}');
  assert.equal(await stored(cluster, 'past/b'), '{"n":1}');
  assert.equal((await cluster.call('n1', 'GET', '/api/v1/kv/past/c')).status, 404);
});

test('one step back leads before the deletion of a whole group', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster } = await openSharedConsole(t, { view: '#/data?prefix=seats/' });
  const seats = Object.fromEntries(Array.from({ length: 23 }, (_, i) => [`seats/${i}`, i]));
  await cluster.call('n1', 'POST', '/api/v1/kv/batch', JSON.stringify(seats));
  const written = await put(cluster, 'other', '1');
  await cluster.call('n1', 'POST', '/api/v1/kv/range/delete', '{"prefix":"seats/"}');
  // Until the page has heard of the deletion, the step leads before the batch.
  await until('the page knows the deletion', async () => {
    await page.getByRole('button', { name: 'Before the previous change' }).click();
    const at = Number(/at=(\d+)/.exec(await page.evaluate<string>('location.hash'))![1]);
    if (at >= written) return true;
    await page.getByRole('button', { name: 'Back to now' }).click();
    return false;
  });
  await page.getByRole('button', { name: 'Restore all' }).click();
  await page.getByRole('button', { name: 'Restore 23 keys' }).click();
  await page.getByText('Restored 23 keys').waitFor();
});

test('a change of the address keeps the link that was followed just before', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster } = await openSharedConsole(t);
  const revision = await put(cluster, 'shop/a', '1');
  await page.goto(`${page.url()}#/data?key=shop/a&at=${revision}`);
  await page.getByRole('button', { name: 'Back to now' }).waitFor();
  const address = await page.evaluate<string>(`
    location.hash = '#/data?prefix=shop/';
    document.querySelector('.time-shown button').click();
    location.hash`);
  assert.equal(address, '#/data?prefix=shop/');
  await page.locator('.key-row .name').getByText('a').waitFor();
});

test('a prefix is followed live under load, and can be paused', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster, accessibilityFindings } = await openSharedConsole(t, { view: '#/data?prefix=load:&tab=live' });
  await page.getByText('Waiting for changes').waitFor();
  await page.getByRole('status').filter({ hasText: 'Live' }).waitFor();
  const writes = 3_000;
  for (let first = 0; first < writes; first += 500) {
    const entries = Array.from({ length: 500 }, (_, i) => [`load:${first + i}`, { n: first + i }]);
    const { status } = await cluster.call(
      'n1',
      'POST',
      '/api/v1/kv/batch',
      JSON.stringify(Object.fromEntries(entries)),
    );
    assert.equal(status, 200);
  }
  await put(cluster, 'other', '1');
  await put(cluster, 'load:last', '"seen"');
  const changes = page.getByRole('list', { name: 'Changes, newest first' });
  await changes.getByText('load:last').waitFor();
  assert.ok((await changes.getByRole('listitem').count()) < 100, 'only rows in sight are in the document');
  assert.equal(await changes.getByText('other').count(), 0);
  assert.deepEqual(await accessibilityFindings(), [], 'live changes');

  await page.keyboard.press('p');
  await page.getByText('Paused').waitFor();
  await cluster.call('n1', 'DELETE', '/api/v1/kv/load:1');
  await page.keyboard.press('p');
  await changes.locator('.delete', { hasText: 'load:1' }).waitFor();
});

test('a key is created, expires later, and comes back after it was deleted', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster, accessibilityFindings } = await openSharedConsole(t);
  await page.getByText('No keys here yet').waitFor();
  await page.keyboard.press('n');
  await page.getByRole('textbox', { name: 'Key', exact: true }).fill('cart:7');
  assert.deepEqual(await accessibilityFindings(), [], 'a dialog');
  await page.keyboard.press('Enter');
  const editor = page.getByRole('textbox', { name: 'Value of cart:7' });
  await replaceText(editor, '{"items": []}');
  await page.getByRole('button', { name: 'Create' }).click();
  await page.getByText('Created cart:7').waitFor();
  await page.getByRole('button', { name: 'Never expires' }).click();
  await page.getByRole('button', { name: 'Set expiry' }).click();
  await page.getByRole('button', { name: /^Expires in/ }).waitFor();
  await replaceText(editor, '{"items": [1]}');
  await page.getByRole('button', { name: 'Save' }).click();
  await page.getByText('Saved').waitFor();
  const { expiresAt } = JSON.parse((await cluster.call('n1', 'GET', '/api/v1/kv/cart:7')).body) as {
    expiresAt?: string;
  };
  assert.ok(expiresAt !== undefined, 'a new value keeps the expiry');

  await replaceText(editor, '{"items": [1, 2]}');
  await page.getByRole('button', { name: 'Delete this key' }).click();
  const message = page.locator('.toast', { hasText: 'Deleted cart:7' });
  await message.waitFor();
  assert.equal((await cluster.call('n1', 'GET', '/api/v1/kv/cart:7')).status, 404);
  await message.getByRole('button', { name: 'Undo' }).click();
  await until('the key is back', async () => (await stored(cluster, 'cart:7')) === '{"items":[1]}');
  await until('the unsaved text is back', async () => (await shownValue(page)) === '{"items": [1, 2]}');
  assert.equal(await page.getByText('Somebody has').count(), 0);
});

test('in read-only mode nothing can be changed', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster } = await openSharedConsole(t);
  await put(cluster, 'a', '1');
  await page.getByRole('button', { name: 'Read-only mode' }).click();
  await page.goto(`${page.url()}#/data?key=a`);
  await page.reload();
  await page.getByRole('textbox', { name: 'Value of a' }).press('2');
  await page.getByRole('button', { name: 'Delete this key' }).click({ force: true });
  assert.equal(await stored(cluster, 'a'), '1');
});

test('the page goes on by itself when its node has hung', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster } = await openConsole(t);
  const { child } = cluster.servers.get('n1')!;
  await put(cluster, 'a', '1');
  await put(cluster, 'b', '2');
  await page.goto(`${page.url()}#/data?key=a`);
  await until('the value is shown', async () => (await shownValue(page)) === '1');
  const other = page.getByRole('tree').locator('.name', { hasText: 'b' });
  await other.waitFor();
  child.kill('SIGSTOP');
  await page.getByText('Connecting…').waitFor();
  await other.click();
  child.kill('SIGCONT');
  await until('the other value is shown', async () => (await shownValue(page)) === '2');
});
