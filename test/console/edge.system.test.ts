import assert from 'node:assert/strict';
import path from 'node:path';
import test from 'node:test';
import { done, ready, secure, setUpAsIn } from '../cli/commands/mirror/secured-source.ts';
import { afterwards, SMALL, temporaryDirectory } from '../integration/data-directory.ts';
import { startInProcess } from '../integration/node-in-process.ts';
import { NO_BROWSER, openConsoleAt, tooWide } from './console-page.ts';

// The steps share one edge and one page, and each begins where the one before has ended.
test('the console of an edge', { skip: NO_BROWSER }, async (t) => {
  const folder = temporaryDirectory(t);
  const source = await startInProcess(path.join(folder, 'source'), [...SMALL, '--partitions', '2']);
  let sourceStopped: Promise<unknown> | undefined;
  afterwards(t, () => sourceStopped ?? source.stop());
  const admin = await secure(source, path.join(folder, 'source'));
  const tokenFile = await setUpAsIn('docs/operate/edge.md', source, admin, folder);
  for (const key of ['config/eu/theme', 'config/us/theme', 'other']) await done(source, admin, `put ${key} '"dark"'`);
  const edge = await startInProcess(path.join(folder, 'edge'), [
    ...SMALL,
    ...['--mirror-from', `127.0.0.1:${source.clientPort}`, '--mirror-token-file', tokenFile],
    ...['--mirror-prefix', 'config/eu/,flags/'],
  ]);
  afterwards(t, () => edge.stop());
  await ready(edge);
  const { page, origin, expected, accessibilityFindings } = await openConsoleAt(
    t,
    `http://127.0.0.1:${edge.managementPort}`,
  );
  const names = page.getByRole('tree').locator('.name');

  await t.test('a user logs in with a token', async () => {
    await page.getByRole('button', { name: 'Use a token' }).click();
    await page.getByLabel('Token').fill('wrong');
    await page.keyboard.press('Enter');
    await page.getByRole('alert').waitFor();
    assert.deepEqual(await accessibilityFindings(), []);
    await page.getByLabel('Token').fill(admin);
    await page.keyboard.press('Enter');
    await page.getByRole('button', { name: 'Log out' }).waitFor();
  });

  await t.test('the tree begins at the prefixes, and their keys are live', async () => {
    await page.getByText('This edge mirrors only some of the keys').waitFor();
    await page.getByRole('region', { name: 'Time' }).getByText('Not on this edge').waitFor();
    assert.deepEqual(await names.allTextContents(), ['config/eu/', 'flags/']);
    await page.getByPlaceholder('Find by prefix').fill('con');
    await names.filter({ hasText: 'flags/' }).waitFor({ state: 'detached' });
    await names.filter({ hasText: 'config/eu/' }).click();
    await names.filter({ hasText: 'theme' }).waitFor();
    await done(source, admin, `put config/eu/font '"serif"'`);
    await page.getByText('"serif"').waitFor();
  });

  await t.test('a key outside the prefixes is not shown as absent', async () => {
    await page.goto(`${origin}/#/data?key=other`);
    await page.getByRole('alert').getByText('Not on this edge').waitFor();
  });

  await t.test('the cluster page has role, state and lag', async () => {
    await page.getByRole('link', { name: 'Cluster', exact: true }).click();
    const card = page.getByRole('region', { name: 'Edge following' });
    await card.getByText(/is at most \d+ s behind/).waitFor();
    await card.getByText('Prefixes: config/eu/, flags/').waitFor();
  });

  await t.test('an edge that is offline says so, and still shows its keys', async () => {
    // The first reads of a page are sent before it knows the state.
    expected.push(/status of 503/);
    await (sourceStopped = source.stop());
    await page.getByRole('region', { name: 'Edge offline' }).waitFor();
    await page.goto(`${origin}/#/data?key=config/eu/theme`);
    await page.reload();
    await page.getByRole('link', { name: 'This edge is offline' }).waitFor();
    await page.getByText('"dark"').first().waitFor();
    await names.filter({ hasText: 'font' }).waitFor();
    await page.setViewportSize({ width: 390, height: 844 });
    assert.deepEqual([...(await tooWide(page)), ...(await accessibilityFindings())], []);
  });
});
