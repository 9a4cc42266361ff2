import assert from 'node:assert/strict';
import test from 'node:test';
import { writeEtcd } from '../../src/cli/commands/etcd/keyspace-calls.ts';
import { LEASES_PER_PAGE } from '../../src/database/etcd/leases/lease-browser.ts';
import { changes, keyspaceNode, LEASE } from '../cli/commands/etcd/keyspace-node.ts';
import { NO_BROWSER, openConsoleAt, tooWide } from './console-page.ts';

test('the cluster page lists etcd leases in pages, and shows their keys as text', { skip: NO_BROWSER }, async (t) => {
  const { api, cairn, client } = await keyspaceNode(t, ['--etcd-port', '0']);
  await cairn('etcd', 'enable');
  const ids = [LEASE, ...Array.from({ length: LEASES_PER_PAGE }, (_, i) => BigInt(i + 1))];
  await Promise.all(ids.map((ID) => writeEtcd(client, { grant: { ID, TTL: 7200 } })));
  await writeEtcd(client, changes({ '/<b>a</b>\n': '"held"', '\xff': '', ['long'.repeat(100)]: '' }, LEASE));

  const { page, accessibilityFindings } = await openConsoleAt(t, new URL(api).origin, { view: '#/cluster' });
  const card = page.getByRole('region', { name: 'etcd keyspace' });
  await card.getByText(/^Endpoints: http:\/\/127\.0\.0\.1:\d+$/).waitFor();
  assert.equal(await card.getByRole('link').getAttribute('href'), '#/data?prefix=%7Betcd%7D');
  const firstRow = card.getByRole('row', { name: /^0000000000000001 2 h [12] h/ });
  await firstRow.waitFor();
  await card.getByRole('button', { name: 'Next' }).click();
  await card.getByText('f23456789abcdef1').waitFor();
  assert.deepEqual(await accessibilityFindings(), []);
  await card.getByRole('button', { name: 'Previous' }).click();
  await firstRow.waitFor();
  await card.getByRole('button', { name: 'Next' }).click();

  await page.setViewportSize({ width: 390, height: 844 });
  await card.getByRole('button', { name: 'Show keys of lease f23456789abcdef1' }).click();
  const dialog = page.getByRole('dialog', { name: 'Lease f23456789abcdef1' });
  await dialog.getByText('base64: e2V0Y2R9/w==').waitFor();
  assert.deepEqual([await accessibilityFindings(), await tooWide(page)], [[], []]);
  await dialog.getByRole('link', { name: '{etcd}/<b>a</b>\\n' }).click();
  await page.getByText('"held"').waitFor();
});

test(
  'an import overwrites keys that are named like locks, unless a lease holds them',
  { skip: NO_BROWSER },
  async (t) => {
    const { api, cairn, client, list } = await keyspaceNode(t);
    await cairn('etcd', 'enable');
    await writeEtcd(client, { grant: { ID: 7n, TTL: 7200 } });
    await writeEtcd(client, changes({ '/db/leader': '1', '/job/7': '1' }, 7n));
    await writeEtcd(client, changes({ '/orders/7': '1', '/team/leader': '1' }));
    const lines = Object.keys(await list()).map((name) => `{"key":"{etcd}${name}","value":2}\n`);

    const { page } = await openConsoleAt(t, new URL(api).origin, { view: '#/data' });
    await page.getByRole('button', { name: 'Import keys' }).click();
    const file = { name: 'keys.ndjson', mimeType: 'application/json', buffer: Buffer.from(lines.join('')) };
    await page.locator('input[type=file]').setInputFiles(file);
    await page.getByRole('button', { name: 'Import 2 keys' }).click();
    await page.getByText('Imported 2 keys').waitFor();
    assert.deepEqual(
      Object.values(await list()).map(({ value }) => value),
      ['1', '1', '2', '2'],
    );

    // With many leases, the console lists none of them, and keeps every key that any lease may hold.
    for (let ID = 100n; ID < 120n; ID++) await writeEtcd(client, { grant: { ID, TTL: 7200 } });
    await page.reload();
    await page.getByRole('button', { name: 'Import keys' }).click();
    await page.locator('input[type=file]').setInputFiles(file);
    await page.getByRole('button', { name: 'Import 1 key' }).waitFor();
  },
);
