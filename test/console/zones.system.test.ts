import assert from 'node:assert/strict';
import test from 'node:test';
import { NO_BROWSER, openConsole } from './console-page.ts';

test('zones are shown, one becomes the leader zone, and one is lost', { skip: NO_BROWSER }, async (t) => {
  const zones = { n1: 'eu', n2: 'us', n3: 'ap' };
  const { page, cluster, expected, accessibilityFindings } = await openConsole(t, {
    nodes: 3,
    zones,
    view: '#/cluster',
  });
  // On a busy machine a leader may be missing for longer than a request waits.
  expected.push(/ 503 /);
  const card = page.getByRole('region', { name: 'Zones and their round trips' });
  await page.getByText('Any one zone may fail.').waitFor();
  await card.getByRole('row', { name: /^ap outage tolerated 1 of 1 \d+ – [\d.]+ ms [\d.]+ ms/ }).waitFor();
  const nodes = await page.getByRole('region', { name: 'Nodes', exact: true }).innerText();
  assert.match(nodes, /Zone ap\s+n3[^]*Zone eu\s+n1[^]*Zone us\s+n2/);

  await card.getByRole('row', { name: /^us/ }).getByRole('button', { name: 'Make leader zone' }).click();
  await page.getByRole('button', { name: 'Lead from us' }).click();
  await card.getByRole('row', { name: /^us ?leader zone outage tolerated 1 of 1 16 / }).waitFor();

  await page.getByRole('button', { name: 'Add a node' }).click();
  await page.getByRole('dialog').getByText('--zone ap').waitFor();
  await page.getByRole('dialog').getByLabel('Zone').fill('sa');
  await page.getByRole('dialog').getByText('--zone sa').waitFor();
  await page.keyboard.press('Escape');

  await cluster.stopNode('n3', 'SIGKILL');
  await card.getByText('Zone ap does not answer. Start n3, or repair the network.').waitFor();
  await card.getByRole('row', { name: /^eu outage not tolerated/ }).waitFor();
  assert.deepEqual(await accessibilityFindings(), []);
});
