import assert from 'node:assert/strict';
import test from 'node:test';
import { writeEtcd } from '../../src/cli/commands/etcd/keyspace-calls.js';
import { LEASES_PER_PAGE } from '../../src/database/etcd/leases/lease-browser.js';
import { changes, keyspaceNode, LEASE } from '../cli/commands/etcd/keyspace-node.js';
import { NO_BROWSER, openConsoleAt, tooWide } from './console-page.js';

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
