import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import test, { type TestContext } from 'node:test';
import { keyLine, masterKey } from '../../src/encoding/codec/encryption-keys.ts';
import { done, ready, type Ports } from '../cli/commands/mirror/secured-source.ts';
import { afterwards, SMALL, temporaryDirectory } from '../integration/data-directory.ts';
import { startInProcess } from '../integration/node-in-process.ts';
import { NO_BROWSER, openConsoleAt, tooWide } from './console-page.ts';

/** The page is as wide as a phone. */
async function openClusterView(t: TestContext, { managementPort }: Ports): ReturnType<typeof openConsoleAt> {
  const opened = await openConsoleAt(t, `http://127.0.0.1:${managementPort}`);
  await opened.page.setViewportSize({ width: 390, height: 844 });
  await opened.page.goto(`${opened.origin}/#/cluster`);
  return opened;
}

// The steps share two nodes, and each begins where the one before has ended.
test('the console of a source and its standby', { skip: NO_BROWSER }, async (t) => {
  const folder = temporaryDirectory(t);
  const flags = [...SMALL, '--partitions', '2'];
  const keyFile = path.join(folder, 'keys');
  writeFileSync(keyFile, keyLine(masterKey(new Uint8Array(32).fill(7))), { mode: 0o600 });
  const source = await startInProcess(path.join(folder, 'eu'), [...flags, '--encryption-key-file', keyFile]);
  let sourceStopped: Promise<unknown> | undefined;
  afterwards(t, () => sourceStopped ?? source.stop());
  const following = ['--mirror-from', `127.0.0.1:${source.clientPort}`, '--standby', 'us'];
  // A standby without a key file makes no first copy, but keeps following if it has a copy.
  const plainFile = path.join(folder, 'plain');
  writeFileSync(plainFile, 'plain', { mode: 0o600 });
  const copying = await startInProcess(path.join(folder, 'us'), [
    ...flags,
    ...following,
    '--encryption-key-file',
    plainFile,
  ]);
  try {
    await ready(copying);
  } finally {
    await copying.stop();
  }
  const standby = await startInProcess(path.join(folder, 'us'), [...flags, ...following]);
  afterwards(t, () => standby.stop());
  await ready(standby);

  await t.test('the source lists its standby with its mark and lag', async (u) => {
    const ofSource = await openClusterView(u, source);
    const table = ofSource.page.getByRole('region', { name: 'Standbys of this source' }).getByRole('table');
    await table.getByRole('row', { name: /^us .*\d\d:\d\d:\d\d \d+ s$/ }).waitFor();
    const heads = await table.getByRole('columnheader').allTextContents();
    assert.deepEqual(heads, ['Standby', 'Has everything up to', 'Lag']);
    assert.deepEqual([...(await tooWide(ofSource.page)), ...(await ofSource.accessibilityFindings())], []);
  });

  const { page, origin, accessibilityFindings } = await openClusterView(t, standby);
  await t.test('the standby shows its name and state', async () => {
    await page.getByRole('region', { name: 'Standby us following' }).waitFor();
  });

  await t.test('a plain standby of an encrypted source warns', async () => {
    await page.getByRole('region', { name: 'Warnings of this standby' }).getByText('in plain text').waitFor();
    assert.deepEqual([...(await tooWide(page)), ...(await accessibilityFindings())], []);
  });

  await t.test('after a forced promotion each view warns of the old source, until that is forgotten', async () => {
    await (sourceStopped = source.stop());
    await done(standby, '', 'mirror promote --force --yes');
    const card = page.getByRole('region', { name: 'Old source not demoted' });
    await card.getByText('keep clients away from it').waitFor();
    assert.deepEqual([...(await tooWide(page)), ...(await accessibilityFindings())], []);
    await page.goto(`${origin}/#/data`);
    await page.getByRole('link', { name: 'The old source is not demoted' }).click();
    await card.waitFor();
    await done(standby, '', 'mirror forget --former-source');
    await card.waitFor({ state: 'detached' });
  });
});
