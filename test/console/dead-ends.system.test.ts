import assert from 'node:assert/strict';
import fs from 'node:fs';
import path from 'node:path';
import test from 'node:test';
import { CAIRN } from '../cli/built-command.ts';
import { temporaryDirectory } from '../integration/data-directory.ts';
import { NO_BROWSER, openConsole, openSharedConsole, tooWide } from './console-page.ts';
import { run } from './copied-code.ts';

test('a half-typed time gives no command to restore', { skip: NO_BROWSER }, async (t) => {
  const browser = { locale: 'en-US', timezoneId: 'UTC', viewport: { width: 390, height: 844 } };
  const { page, accessibilityFindings } = await openSharedConsole(t, { view: '#/backups', browser });
  const time = page.getByLabel('Time to restore');
  await page.getByText('Replace NEW_CLUSTER_URL with the URL of a node').waitFor();
  await page.getByLabel('What', { exact: true }).selectOption('all');
  await page.getByText('--to newest --all').waitFor();
  assert.equal(await page.getByText('NEW_CLUSTER_URL').count(), 0);
  await time.pressSequentially('03');
  await page.getByText('The time is incomplete').waitFor();
  assert.equal(await page.getByText('cairn restore').count(), 0);
  assert.deepEqual([...(await accessibilityFindings()), ...(await tooWide(page))], []);
  await page.keyboard.type('042026050607A');
  await page.getByText('--to 2026-03-04T05:06:07.000Z --all').waitFor();
  await page.keyboard.press('Backspace');
  await page.getByText('The time is incomplete').waitFor();
  for (let i = 0; i < 6; i++) for (const key of ['Shift+Tab', 'Backspace']) await page.keyboard.press(key);
  await page.getByText('--to newest --all').waitFor();
});

test('a file that is chosen again is checked again', { skip: NO_BROWSER }, async (t) => {
  const { page } = await openSharedConsole(t, { view: '#/data?prefix=a:' });
  const file = path.join(temporaryDirectory(t), 'keys.json');
  await page.getByRole('button', { name: 'Import keys' }).click();
  const input = page.getByLabel('File', { exact: true });
  fs.writeFileSync(file, '{"a:1":');
  await input.setInputFiles(file);
  await page.getByText('Nothing was imported.').waitFor();
  fs.writeFileSync(file, '{"a:1":1,"a:2":2}');
  await input.setInputFiles(file);
  await page.getByRole('button', { name: 'Import 2 keys' }).click();
  await page.getByText('Imported 2 keys').waitFor();
});

test('a new schema is typed at once', { skip: NO_BROWSER }, async (t) => {
  const { page } = await openSharedConsole(t, { view: '#/schemas' });
  await page.getByRole('button', { name: 'New schema' }).first().click();
  await page.getByRole('dialog').getByLabel('Prefix').fill('order:');
  await page.keyboard.press('Enter');
  await page.locator('.cm-focused').waitFor();
  await page.keyboard.type(', "title": "Why?"');
  await page
    .getByRole('textbox', { name: 'Schema of order:' })
    .getByText('"properties": {}, "title": "Why?"')
    .waitFor();
});

test('a patch may be relaxed JSON, as the filter may', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster, origin } = await openSharedConsole(t);
  await cluster.call('n1', 'PUT', '/api/v1/kv/task:1', '{"value":{"n":1}}');
  await page.goto(`${origin}/#/query?prefix=task:&filter=${encodeURIComponent('{n: 1}')}`);
  await page.getByRole('button', { name: 'Patch…' }).click();
  await page.getByRole('dialog').getByRole('textbox').fill("{state: 'done', id: 12345678901234567890,}");
  await page.getByRole('button', { name: 'Patch 1 key' }).click();
  await page.getByText('Patched 1 key').waitFor();
  const { body } = await cluster.call('n1', 'GET', '/api/v1/kv/task:1');
  assert.match(body, /"state": ?"done","id": ?12345678901234567890/);
});

test(
  'the command for the first administrator works once its placeholder is replaced',
  { skip: NO_BROWSER },
  async (t) => {
    const { page, cluster } = await openConsole(t, { view: '#/access' });
    await page.getByText('Replace DATA_DIR with').waitFor();
    const command = (await page.getByText(/^cairn init /).innerText()).replace('DATA_DIR', cluster.directory('n1'));
    await run('sh', '-c', `cairn() { "${process.execPath}" "${CAIRN}" "$@"; }\necho 'battery staple' | ${command}`);
    await page.getByText('The first administrator exists.').waitFor();
  },
);
