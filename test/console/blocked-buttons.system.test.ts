import assert from 'node:assert/strict';
import test from 'node:test';
import { NO_BROWSER, openSharedConsole, tooWide } from './console-page.ts';

const browser = { viewport: { width: 390, height: 844 }, hasTouch: true };

test('a disabled button shows its reason when it is tapped', { skip: NO_BROWSER }, async (t) => {
  const { page, accessibilityFindings } = await openSharedConsole(t, { view: '#/cluster', browser });
  const reason = page.getByRole('alert').getByText('The only node cannot be removed');
  for (let i = 0; i < 2; i++) {
    await page.getByRole('button', { name: 'Remove' }).tap({ force: true });
    await reason.waitFor();
    assert.deepEqual(await tooWide(page), []);
    assert.deepEqual(await accessibilityFindings(), []);
    await page.getByRole('heading', { name: 'Nodes' }).tap();
    await reason.waitFor({ state: 'detached' });
  }
  assert.equal(await page.getByRole('dialog').count(), 0);
});

test('a dialog says why it cannot be confirmed, until it can', { skip: NO_BROWSER }, async (t) => {
  const { page, accessibilityFindings } = await openSharedConsole(t, { view: '#/data?prefix=a:', browser });
  await page.getByRole('button', { name: 'Import keys' }).click();
  const reason = page.getByRole('dialog').getByText('Choose a file first');
  await reason.waitFor();
  assert.deepEqual(await tooWide(page), []);
  assert.deepEqual(await accessibilityFindings(), []);
  await page
    .getByLabel('File', { exact: true })
    .setInputFiles({ name: 'a', mimeType: 'text/plain', buffer: Buffer.from('{"a:1":1}') });
  await reason.waitFor({ state: 'detached' });
});

test('the reason leaves the buttons of a dialog side by side', { skip: NO_BROWSER }, async (t) => {
  const { page } = await openSharedConsole(t, { view: '#/schemas', browser });
  await page.getByRole('button', { name: 'New schema' }).first().click();
  await page.getByRole('dialog').locator('.reason').waitFor();
  const [cancel, confirm] = await page.evaluate<number[]>(
    `[...document.querySelectorAll('.dialog-actions button')].map((button) => button.offsetTop)`,
  );
  assert.equal(cancel, confirm);
});
