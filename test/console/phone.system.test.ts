import assert from 'node:assert/strict';
import fs from 'node:fs';
import { join } from 'node:path';
import test from 'node:test';
import { temporaryDirectory } from '../integration/data-directory.ts';
import '../platform/backup/no-aws.ts';
import { NO_BROWSER, openConsole, tooWide } from './console-page.ts';

const LONG = 'customers_of_the_northern_region_and_abroad';

/** The address of each page, and a text that it shows once it has loaded. */
const PAGES = {
  data: LONG,
  [`data?prefix=${LONG}/`]: 'first',
  [`data?key=${LONG}/first`]: 'Oslo',
  [`query?prefix=${LONG}/`]: 'Oslo',
  indexes: LONG,
  cluster: 'n1',
  diagnosis: 'n1',
  schemas: LONG,
  [`schemas?name=${LONG}/`]: 'object',
  access: 'admin',
  'access?tab=roles': LONG,
  [`access?tab=roles&name=${LONG}`]: LONG,
  'access?tab=tokens': LONG,
  backups: 'cairn restore',
  feeds: LONG,
  plugins: '--plugin',
};

/** The details of entries, and the name of the open key, if they end in an ellipsis. */
const CUT_OFF = `[...document.querySelectorAll('.entry-text p, .path a:not(.home) + span')]
  .filter((text) => text.scrollWidth > text.clientWidth || text.scrollHeight > text.clientHeight)
  .map((text) => text.textContent)`;

test(
  'every page fits a phone of 390 pixels, with long names and all links to views in sight',
  { skip: NO_BROWSER },
  async (t) => {
    const [lake, backup] = [temporaryDirectory(t), temporaryDirectory(t)];
    const browser = { viewport: { width: 390, height: 844 }, reducedMotion: 'reduce' } as const;
    const { page, origin, cluster } = await openConsole(t, { browser, environment: { CAIRN_FEED_ALLOW: lake } });
    let token = '';
    const send = async (method: string, path: string, body: object): Promise<string> => {
      const headers = { 'content-type': 'application/json', ...(token !== '' && { authorization: `Bearer ${token}` }) };
      const response = await fetch(`${origin}/api/v1/${path}`, { method, headers, body: JSON.stringify(body) });
      const text = await response.text();
      assert.ok(response.ok, text);
      return text;
    };
    const prefix = `${LONG}/`;
    await send('PUT', `kv/${prefix}first`, { value: { city: 'Oslo', [LONG]: LONG } });
    await send('PUT', `indexes/${LONG}`, { prefix, fields: ['city'] });
    await send('PUT', `schemas/${prefix}`, { type: 'object' });
    await send('PUT', 'backup', { address: backup });
    await send('PUT', `feeds/${LONG}`, { prefix, sink: { type: 'files', address: `${lake}/${LONG}` } });
    const login = { user: 'admin', password: 'only a password of tests' };
    token = fs.readFileSync(join(cluster.directory('n1'), 'admin-token'), 'utf8').trim();
    await send('POST', 'auth/init', login);
    ({ token } = JSON.parse(await send('POST', 'auth/login', login)) as { token: string });
    await send('PUT', `auth/roles/${LONG}`, { allow: [{ prefix, rights: ['read'] }] });
    await send('PUT', `auth/users/${LONG}`, { roles: [LONG] });
    await send('POST', 'auth/tokens', { user: LONG });
    await page.setExtraHTTPHeaders({ authorization: `Bearer ${token}` });

    for (const [address, text] of Object.entries(PAGES)) {
      await t.test(address, async () => {
        // The page before may show the same text.
        await page.goto('about:blank');
        await page.goto(`${origin}/#/${address}`);
        await page.getByRole('main').getByText(text).filter({ visible: true }).first().waitFor();
        assert.deepEqual([...(await tooWide(page)), ...(await page.evaluate<string[]>(CUT_OFF))], []);
      });
    }
    await t.test('the dialog of a backup in S3 fits, and passes its server-side encryption on', async () => {
      await page.goto(`${origin}/#/backups`);
      await page.getByRole('button', { name: 'Change', exact: true }).click();
      const dialog = page.getByRole('dialog');
      await dialog.getByLabel('Target').fill('s3://bucket/prefix');
      await dialog.getByLabel('Server-side encryption').selectOption('aws:kms');
      await dialog.getByLabel('KMS key').fill('alias/cairn');
      await dialog.getByText('Do this from a terminal').click();
      await dialog.locator('pre', { hasText: /aws:kms.*alias.cairn/s }).waitFor();
      assert.deepEqual(await tooWide(page), []);
    });
    const views = new Set(Object.keys(PAGES).map((address) => address.split('?')[0]));
    assert.equal(await page.locator('.views a').count(), views.size, 'PAGES has every view');
  },
);
