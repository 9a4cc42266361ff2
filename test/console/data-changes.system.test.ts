import assert from 'node:assert/strict';
import test from 'node:test';
import type { Page, Route } from 'playwright-core';
import { CAIRN } from '../cli/built-command.ts';
import { until } from '../integration/data-directory.ts';
import { NO_BROWSER, openConsole, openSharedConsole, replaceText, tooWide, type ConsolePage } from './console-page.ts';
import { run, runCopiedCode } from './copied-code.ts';

const BROWSER = { skip: NO_BROWSER };
const PHONE = { viewport: { width: 390, height: 844 } };

/** Returns the revision. A string is JSON. */
async function put({ origin }: ConsolePage, key: string, value: string | Blob, ttl?: number): Promise<number> {
  const isJson = typeof value === 'string';
  const body = isJson ? `{"value":${value}${ttl === undefined ? '' : `,"ttl":${ttl}`}}` : value;
  const headers = { 'Content-Type': isJson ? 'application/json' : value.type };
  const response = await fetch(`${origin}/api/v1/kv/${key}`, { method: 'PUT', headers, body });
  assert.equal(response.status, 200);
  return ((await response.json()) as { revision: number }).revision;
}

function binary(...bytes: number[]): Blob {
  return new Blob([Uint8Array.from(bytes)], { type: 'application/octet-stream' });
}

function plainText(text: string): Blob {
  return new Blob([text], { type: 'text/plain' });
}

async function putMany({ cluster }: ConsolePage, prefix: string, keys: number): Promise<void> {
  const entries = Array.from({ length: keys }, (_, i) => [prefix + String(i).padStart(4, '0'), i]);
  const { status } = await cluster.call('n1', 'POST', '/api/v1/kv/batch', JSON.stringify(Object.fromEntries(entries)));
  assert.equal(status, 200);
}

async function expireInAnHour({ origin }: ConsolePage, key: string): Promise<void> {
  const headers = { 'Content-Type': 'application/json-patch+json' };
  assert.ok((await fetch(`${origin}/api/v1/kv/${key}?ttl=1h`, { method: 'PATCH', headers, body: '[]' })).ok);
}

function read({ origin }: ConsolePage, key: string): Promise<Response> {
  return fetch(`${origin}/api/v1/kv/${key}?raw=true`);
}

/** Each byte as one character, or null if there is no such key. */
async function stored(opened: ConsolePage, key: string): Promise<string | null> {
  const response = await read(opened, key);
  return response.ok ? Buffer.from(await response.arrayBuffer()).toString('latin1') : null;
}

async function show({ page, origin }: ConsolePage, view: string): Promise<void> {
  await page.goto(`${origin}/#/data?${view}`);
}

function click(page: Page, name: string): Promise<void> {
  return page.getByRole('button', { name, exact: true }).click();
}

function scrollToKey(page: Page, name: string): Promise<void> {
  const list = page.getByRole('list', { name: 'Keys' });
  return until(`the key ${name} is in sight`, async () => {
    assert.deepEqual(await page.locator('.pane-body').getByRole('alert').allInnerTexts(), []);
    await list.evaluateAll((lists) => lists.forEach((element) => element.scrollTo(0, element.scrollHeight)));
    return list.getByText(name).isVisible();
  });
}

/** Writes and compacts until the history no longer has `revision`. */
function outliveHistory(opened: ConsolePage, revision: number): Promise<void> {
  return until('the history has moved on', async () => {
    await put(opened, 'busy', '1');
    await fetch(`${opened.origin}/api/v1/compact`, { method: 'POST' });
    return (await opened.cluster.call('n1', 'GET', `/api/v1/kv/busy?at=${revision}`)).status === 410;
  });
}

/** The node executes the write, and the page gets no response. */
async function loseResponse(route: Route): Promise<void> {
  await route.fetch();
  await route.abort('connectionreset');
}

test('a restore of a group counts its effects, and restores text and binary values', BROWSER, async (t) => {
  const opened = await openSharedConsole(t, { browser: PHONE });
  const { page, cluster } = opened;
  await putMany(opened, 'all/', 150);
  await put(opened, 'all/text', plainText('then'));
  await expireInAnHour(opened, 'all/text');
  await put(opened, 'all/bytes', binary(0, 255));
  const at = await put(opened, 'all/expired', '1', 0.2);
  await until('the key expires', async () => (await stored(opened, 'all/expired')) === null);
  await cluster.call('n1', 'POST', '/api/v1/kv/range/delete', '{"prefix":"all/"}');
  await put(opened, 'all/text', plainText('now'));
  await put(opened, 'all/new', '1');
  await show(opened, `prefix=all/&at=${at}`);
  await click(page, 'Restore all');
  await page.getByText('This brings back 151 keys, overwrites 1 key and deletes 1 key. It leaves out 1 key').waitFor();
  assert.equal(await page.locator('.differences li').first().textContent(), 'deletesall/new');
  assert.deepEqual(await opened.accessibilityFindings(), []);
  assert.deepEqual(await tooWide(page), []);
  await click(page, 'Restore 153 keys');
  await page.getByText('Restored 153 keys').waitFor();
  const values = await Promise.all(
    ['0149', 'text', 'bytes', 'new', 'expired'].map((key) => stored(opened, `all/${key}`)),
  );
  assert.deepEqual(values, ['149', 'then', '\x00\xff', null, null]);
  const { headers } = await read(opened, 'all/text');
  assert.equal(headers.get('Content-Type'), 'text/plain');
  assert.ok(headers.has('X-Cairn-Expires-At'));
});

test('the console imports and restores a text that looks like the body of a JSON PUT', BROWSER, async (t) => {
  const opened = await openSharedConsole(t);
  const { page } = opened;
  const [key, text] = ['envelope', '{"value":1}'];
  const line = JSON.stringify({ key, valueBase64: btoa(text), contentType: 'text/plain' });
  await page.getByRole('button', { name: 'Import keys' }).click();
  const file = { name: 'keys', mimeType: 'text/plain', buffer: Buffer.from(`${line}\n{"done":true,"count":1}\n`) };
  await page.getByLabel('File', { exact: true }).setInputFiles(file);
  await click(page, 'Import 1 key');
  await page.getByText('Imported 1 key').waitFor();
  assert.equal(await stored(opened, key), text);

  const at = await put(opened, 'other', '1');
  await put(opened, key, '2');
  await show(opened, `key=${key}&at=${at}`);
  await click(page, 'Restore');
  await page.getByText(`Restored ${key}`).waitFor();
  assert.equal(await stored(opened, key), text);

  await put(opened, key, '3');
  await show(opened, `key=${key}&at=${at}`);
  await page.getByRole('button', { name: 'Copy as curl' }).click();
  await runCopiedCode(opened, 'curl', 'Restore it');
  assert.equal(await stored(opened, key), text);
  assert.equal((await read(opened, key)).headers.get('Content-Type'), 'text/plain');
});

test('the console does not restore bytes of a type that a node would parse as a JSON PUT', BROWSER, async (t) => {
  const opened = await openSharedConsole(t);
  const { page, cluster } = opened;
  const [key, text, type] = ['form/a', '{"value":1}', 'application/x-www-form-urlencoded'];
  await run(process.execPath, CAIRN, 'put', key, text, '--content-type', type, '--endpoints', cluster.endpoint('n1'));
  const at = await put(opened, 'other', '1');
  await put(opened, key, '2');
  await show(opened, `key=${key}&at=${at}`);
  await click(page, 'Restore');
  await page.getByText(/Restored form|can't write bytes of the type/).waitFor();
  assert.equal(await stored(opened, key), '2');

  await page.getByRole('button', { name: 'Copy as curl' }).click();
  await runCopiedCode(opened, 'curl', 'Restore it');
  assert.equal(await stored(opened, key), text);
  assert.equal((await read(opened, key)).headers.get('Content-Type'), type);

  await page.keyboard.press('Escape');
  await put(opened, key, '3');
  await put(opened, 'form/new', '4');
  await show(opened, `prefix=form/&at=${at}`);
  await click(page, 'Restore all');
  await page.getByRole('button', { name: 'Restore 2 keys' }).click({ force: true });
  await page.getByText("can't write the content type of form/a").first().waitFor();
  assert.equal(await stored(opened, 'form/new'), '4');
});

test('a restore of a group overwrites no binary value that has changed meanwhile', BROWSER, async (t) => {
  const opened = await openSharedConsole(t);
  const { page } = opened;
  await put(opened, 'race/json', '1');
  const at = await put(opened, 'race/bytes', binary(1));
  await put(opened, 'race/json', '2');
  await put(opened, 'race/bytes', binary(2));
  await show(opened, `prefix=race/&at=${at}`);
  await click(page, 'Restore all');
  await page.getByText('overwrites 2 keys').waitFor();
  await put(opened, 'race/bytes', binary(3));
  await click(page, 'Restore 2 keys');
  await page.getByText('so nothing was written').waitFor();
  assert.equal(await stored(opened, 'race/json'), '2');

  await click(page, 'Cancel');
  await page.route('**/kv/txn', async (route) => {
    const response = await route.fetch();
    await put(opened, 'race/bytes', binary(4));
    await route.fulfill({ response });
  });
  await click(page, 'Restore all');
  await click(page, 'Restore 2 keys');
  await page.getByText('Restored 1 of 2 keys, and stopped at race/bytes').waitFor();
  assert.equal(await stored(opened, 'race/bytes'), '\x04');
});

test('a group that is too large for the console gets a command that restores it', BROWSER, async (t) => {
  const opened = await openSharedConsole(t, { browser: PHONE });
  const { page, cluster } = opened;
  await putMany(opened, "it's/", 1_001);
  const at = await put(opened, "it's/last", '1');
  await cluster.call('n1', 'POST', '/api/v1/kv/range/delete', '{"prefix":""}');
  await show(opened, `prefix=it's/&at=${at}`);
  await click(page, 'Restore all');
  const command = await page.getByRole('dialog').locator('pre').innerText();
  assert.deepEqual(await opened.accessibilityFindings(), []);
  assert.deepEqual(await tooWide(page), []);
  await run('sh', '-c', `cairn() { "${process.execPath}" "${CAIRN}" "$@"; }\n${command}`);
  assert.equal(await stored(opened, "it's/1000"), '1000');
});

test('a restore conflicts with a write that the comparison has not shown', BROWSER, async (t) => {
  const opened = await openSharedConsole(t);
  const { page } = opened;
  const at = await put(opened, 'compared', '"first"');
  await put(opened, 'compared', '"second"');
  await show(opened, `key=compared&at=${at}`);
  await click(page, 'Compare with now');
  await page.locator('.diff .added', { hasText: 'second' }).waitFor();
  await put(opened, 'compared', '"third"');
  await click(page, 'Restore');
  await page.getByText('so it stays as it is').waitFor();
  await page.locator('.diff .added', { hasText: 'third' }).waitFor();
  assert.equal(await stored(opened, 'compared'), '"third"');
  await click(page, 'Restore');
  await page.getByText('Restored compared').waitFor();
  assert.equal(await stored(opened, 'compared'), '"first"');
});

test('a comparison looks at the bytes and the type of a value', BROWSER, async (t) => {
  const opened = await openSharedConsole(t);
  const cases = [
    [binary(0, 255), binary(0, 254), 'The values differ. Then: 2 B of application/octet-stream'],
    [binary(0, 255), binary(0, 255), 'Both values are the same.'],
    ['1', plainText('1'), 'Then: 1 B of JSON. Now: 1 B of text/plain.'],
    [binary(1), null, 'Now: no value.'],
  ] as const;
  for (const [i, [then, now, expected]] of cases.entries()) {
    const at = await put(opened, `bytes${i}`, then);
    if (now === null) await opened.cluster.call('n1', 'DELETE', `/api/v1/kv/bytes${i}`);
    else await put(opened, `bytes${i}`, now);
    await show(opened, `key=bytes${i}&at=${at}`);
    await opened.page
      .getByRole('region', { name: `Key bytes${i}` })
      .getByText('Compare with now')
      .click();
    await opened.page.getByText(expected).waitFor();
  }
});

test('a new key is typed at once, and a double click on Create does not delete it', BROWSER, async (t) => {
  const opened = await openSharedConsole(t);
  const { page } = opened;
  await click(page, 'New key (n)');
  await page.getByRole('textbox', { name: 'Key', exact: true }).fill('typed');
  await click(page, 'Write its value');
  await page.locator('.cm-focused').waitFor();
  await page.keyboard.type('"count": 1');
  const create = (await page.getByRole('button', { name: 'Create', exact: true }).boundingBox())!;
  await page.mouse.click(create.x + create.width - 10, create.y + 10);
  await page.getByText('Created typed').waitFor();
  const deletions: string[] = [];
  page.on('request', (request) => void (request.method() === 'DELETE' && deletions.push(request.url())));
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });
  // This request follows any that the click has caused.
  await page.evaluate(`fetch('/api/v1/ports').then(() => {})`);
  assert.deepEqual(deletions, []);
  assert.equal(await stored(opened, 'typed'), '{"count":1}');
  await page.mouse.click(create.x + create.width - 10, create.y + 10);
  await page.locator('.toast', { hasText: 'Deleted typed' }).getByRole('button', { name: 'Undo' }).dblclick();
  await until('the key is back', async () => (await stored(opened, 'typed')) !== null);
  assert.equal(deletions.length, 1, 'the second click does not undo the creation');
});

test('Undo works for keys whose last write has left the history', BROWSER, async (t) => {
  const opened = await openConsole(t, { environment: { CAIRN_HISTORY_WINDOW: '1s' } });
  const { page } = opened;
  await put(opened, 'saved', '1');
  await outliveHistory(opened, await put(opened, 'deleted', binary(0, 255)));
  await show(opened, 'key=saved');
  await replaceText(page.getByRole('textbox', { name: 'Value of saved' }), '2');
  await click(page, 'Save');
  await click(page, 'Undo');
  await until('the save is undone', async () => (await stored(opened, 'saved')) === '1');
  await show(opened, 'key=deleted');
  await page.getByRole('link', { name: 'Download' }).waitFor();
  await click(page, 'Delete this key');
  await click(page, 'Undo');
  await until('the deletion is undone', async () => (await stored(opened, 'deleted')) === '\x00\xff');
});

test('a key that expires during an edit is created again with an expiry', BROWSER, async (t) => {
  const opened = await openSharedConsole(t, { view: '#/data?key=session', browser: PHONE });
  const { page, cluster } = opened;
  await put(opened, 'session', '1');
  await replaceText(page.getByRole('textbox', { name: 'Value of session' }), '2');
  await cluster.call('n1', 'PUT', '/api/v1/kv/session', '{"value":1,"ttl":5}');
  await page.getByText('This key has expired while you edited it. If you keep it, it expires 5 s after').waitFor();
  await click(page, 'Keep mine');
  const [request] = await Promise.all([page.waitForRequest((each) => each.method() === 'PUT'), click(page, 'Create')]);
  assert.equal(Math.round((request.postDataJSON() as { ttl: number }).ttl), 5);
  await page.getByText('Created session').waitFor();
});

test('a key that is deleted during an edit keeps its type and its expiry', BROWSER, async (t) => {
  const opened = await openSharedConsole(t);
  const { page, cluster } = opened;
  await put(opened, 'note', plainText('old'));
  await expireInAnHour(opened, 'note');
  await show(opened, 'key=note');
  const editor = page.getByRole('textbox', { name: 'Value of note' });
  await replaceText(editor, 'not');
  await cluster.call('n1', 'DELETE', '/api/v1/kv/note');
  await page.getByText('Somebody has deleted this key').waitFor();
  await click(page, 'Keep mine');
  await replaceText(editor, 'not JSON');
  await click(page, 'Create');
  await page.getByText('Created note').waitFor();
  const response = await read(opened, 'note');
  assert.equal(await response.text(), 'not JSON');
  assert.ok(response.headers.has('X-Cairn-Expires-At'));
});

test('a table that is scrolled past its first page follows changes, and keeps its place', BROWSER, async (t) => {
  const opened = await openSharedConsole(t);
  const { page, cluster } = opened;
  await putMany(opened, 'long/', 300);
  await show(opened, 'prefix=long/');
  const list = page.getByRole('list', { name: 'Keys' });
  await scrollToKey(page, '0299');
  await put(opened, 'long/0298', '"changed"');
  await list.getByText('"changed"').waitFor();
  await cluster.call('n1', 'DELETE', '/api/v1/kv/long/0297');
  await list.getByText('0297').waitFor({ state: 'detached' });
  assert.ok(await list.getByText('0299').isVisible());

  // The table has been read again in one large page, and continues with small ones.
  await putMany(opened, 'long/more', 100);
  await scrollToKey(page, 'more0099');
});

test('a table keeps the rows that were scrolled to during a slow refresh', BROWSER, async (t) => {
  const opened = await openSharedConsole(t);
  const { page } = opened;
  await putMany(opened, 'slow/', 300);
  await show(opened, 'prefix=slow/');
  const table = page.getByRole('region', { name: 'prefix slow/' });
  await table.getByText('0000').waitFor();
  const refresh = Promise.withResolvers<Route>();
  await page.route(/range\?prefix=slow%2F&limit=\d+$/, refresh.resolve, { times: 1 });
  await put(opened, 'slow/0000', '"refreshed"');
  const held = await refresh.promise;
  await scrollToKey(page, '0299');
  await put(opened, 'slow/0298', '"changed"');
  await held.continue();
  await table.getByText('"changed"').waitFor();
});

test('a table continues after its first page has left the history', BROWSER, async (t) => {
  const opened = await openConsole(t, { environment: { CAIRN_HISTORY_WINDOW: '1s' } });
  const { page } = opened;
  await putMany(opened, 'idle/', 300);
  await outliveHistory(opened, await put(opened, 'busy', '1'));
  await show(opened, 'prefix=idle/');
  await page.getByRole('region', { name: 'prefix idle/' }).getByText('0000').waitFor();
  await outliveHistory(opened, await put(opened, 'busy', '1'));
  await scrollToKey(page, '0299');
});

test('a save finds out what became of a write whose response was lost', BROWSER, async (t) => {
  const opened = await openSharedConsole(t);
  const { page } = opened;
  opened.expected.push(/ERR_CONNECTION_RESET/);
  await put(opened, 'lost', '1');
  await page.route('**/kv/lost', loseResponse, { times: 1 });
  await show(opened, 'key=lost');
  const editor = page.getByRole('textbox', { name: 'Value of lost' });
  await replaceText(editor, '2');
  await click(page, 'Save');
  await page.getByText('Saved').waitFor();

  // No attempt gets a response, and the write arrives only after the page has given up.
  await page.route('**/kv/lost', (route) => route.abort('connectionreset'));
  await replaceText(editor, '3');
  await click(page, 'Save');
  await page.getByText('The outcome is unknown').waitFor();
  await put(opened, 'lost', '3');
  await page.getByText('The outcome is unknown').waitFor({ state: 'detached' });
  assert.equal(await page.getByText(/Somebody|Discard/).count(), 0);
});

test('a save at a frozen node ends with an unknown outcome, which the page resolves later', BROWSER, async (t) => {
  const opened = await openConsole(t);
  const { page, cluster } = opened;
  const { child } = cluster.servers.get('n1')!;
  await put(opened, 'frozen', '1');
  await show(opened, 'key=frozen');
  await replaceText(page.getByRole('textbox', { name: 'Value of frozen' }), '2');
  child.kill('SIGSTOP');
  try {
    await click(page, 'Save');
    await page.getByText('The outcome is unknown').waitFor();
  } finally {
    child.kill('SIGCONT');
  }
  await page.getByText('The outcome is unknown').waitFor({ state: 'detached' });
  assert.equal(await stored(opened, 'frozen'), '2');
  assert.equal(await page.getByText(/Somebody|Discard/).count(), 0);
});

test('an import repeats a batch whose response was lost, or says that it does not know', BROWSER, async (t) => {
  const opened = await openSharedConsole(t);
  const { page } = opened;
  opened.expected.push(/ERR_CONNECTION_RESET/);
  const startImport = async (): Promise<void> => {
    await page.getByRole('button', { name: 'Import keys' }).click();
    const file = { name: 'keys', mimeType: 'text/plain', buffer: Buffer.from('{"a":1,"b":2}') };
    await page.getByLabel('File', { exact: true }).setInputFiles(file);
    await click(page, 'Import 2 keys');
  };
  await page.route('**/kv/batch', loseResponse, { times: 1 });
  await startImport();
  await page.getByText('Imported 2 keys').waitFor();

  await page.route('**/kv/batch', loseResponse);
  await Promise.all([page.waitForEvent('requestfailed', (request) => request.url().endsWith('/batch')), startImport()]);
  await click(page, 'Cancel');
  await page.getByText('stopped after 0 keys. It is unknown whether more were written').waitFor();
});
