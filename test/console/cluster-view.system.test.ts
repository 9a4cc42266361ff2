import assert from 'node:assert/strict';
import test from 'node:test';
import type { NodeStatuses } from '../../src/base/cluster-json.ts';
import { temporaryDirectory, until } from '../integration/data-directory.ts';
import { NO_BROWSER, openConsole, openSharedConsole, tooWide } from './console-page.ts';

test('killed nodes are seen, and so is their return', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster, expected, accessibilityFindings } = await openConsole(t, { nodes: 3, view: '#/cluster' });
  const health = page.getByRole('heading', { level: 1 });
  await health.filter({ hasText: 'All 16 partitions have 3 replicas' }).waitFor();
  assert.deepEqual(await accessibilityFindings(), [], 'a healthy cluster');
  // On a busy machine the next leader may take longer than a request waits.
  expected.push(/ 503 /);
  await cluster.stopNode('n3', 'SIGKILL');
  await health.filter({ hasText: 'n3 does not answer; all 16 partitions still serve' }).waitFor();
  await page.getByRole('row', { name: /^n3/ }).getByText('no answer').waitFor();
  assert.match(
    await page.locator('main').innerText(),
    /n3\s+[\d.]+:\d+\s+no answer[^]*n1[^]*The last hour of n1/,
    'it comes first, with its address',
  );
  await page
    .getByRole('row', { name: /^n3/ })
    .getByText(/^since .*\d\d:\d\d:\d\d, /)
    .waitFor();
  await page.getByLabel('Whose plots to show').selectOption('Whole cluster');
  await page.getByText(/^n3 is left out of the plots: /).waitFor();
  assert.deepEqual(await accessibilityFindings(), [], 'a cluster without a node');
  await cluster.stopNode('n2', 'SIGKILL');
  await page.getByText(/^Start n2 or n3: /).waitFor();
  await Promise.all([cluster.startNode('n2'), cluster.startNode('n3')]);
  await health.filter({ hasText: 'All 16 partitions have 3 replicas' }).waitFor();
});

test('a split is shown with its progress, and then the new partitions are', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster, expected, accessibilityFindings } = await openConsole(t, { nodes: 1, view: '#/cluster' });
  const split = { partitions: 32, stage: 'copying', isAutomatic: true, requestedAt: new Date().toISOString() };
  let splits: object = { split: null, planned: { message: 'a split will begin; see `cairn cluster split`' } };
  // A real copy of so little data ends between two polls.
  await page.route('**/api/v1/cluster/nodes', async (route) => {
    const { items, ...rest } = (await (await route.fetch()).json()) as NodeStatuses;
    await route.fulfill({ json: { ...rest, items: items.map((item) => ({ ...item, splits })) } });
  });
  const nodes = [{ id: 'n1', state: 'copying', copiedBytes: 1 << 20, totalBytes: 4 << 20 }];
  await page.route('**/api/v1/cluster/split', (route) => route.fulfill({ json: { nodes } }));
  await page.getByText('A split will begin; see cairn cluster split.').waitFor();
  splits = { split };
  await page.getByText('The automatic split into 32 partitions is copying the data.').waitFor();
  assert.equal(await page.getByLabel('Copy on n1').getAttribute('value'), '25');
  assert.deepEqual(await accessibilityFindings(), []);

  await page.unrouteAll({ behavior: 'wait' });
  expected.push(/ 50[34] /);
  const url = `http://${cluster.host}:${cluster.servers.get('n1')!.managementPort}/api/v1/cluster/split`;
  assert.equal((await fetch(url, { method: 'POST', body: '{"partitions":32}' })).status, 200);
  await page.getByRole('heading', { name: 'All 32 partitions are on this one node' }).waitFor();
  assert.equal(await page.getByRole('heading', { name: 'Split of the partitions' }).count(), 0);
});

test('a partition gets another leader', { skip: NO_BROWSER }, async (t) => {
  const { page } = await openSharedConsole(t, { nodes: 3, view: '#/cluster' });
  const partition = page.getByRole('button', { name: /^Partition 11\b/ });
  await partition.click();
  const action = page.getByRole('button', { name: /^Make n\d the leader/ });
  const [node] = /n\d/.exec((await action.textContent()) ?? '')!;
  await action.click();
  await page.getByRole('button', { name: `Partition 11, leader ${node}` }).waitFor();
});

test('on a phone nothing is too wide, and dark colors have no findings', { skip: NO_BROWSER }, async (t) => {
  const browser = { colorScheme: 'dark', viewport: { width: 390, height: 844 } } as const;
  const { page, cluster, origin, expected, accessibilityFindings } = await openSharedConsole(t, {
    nodes: 3,
    view: '#/cluster',
    browser,
  });
  expected.push(/ 503 /);
  const fits = async (what: string): Promise<void> => assert.deepEqual(await tooWide(page), [], what);
  const dialogFits = async (name: string | RegExp): Promise<void> => {
    await page.getByRole('button', { name }).first().click();
    await page.getByRole('dialog').waitFor();
    await fits(`the dialog of ${name}`);
    await page.keyboard.press('Escape');
    await page.getByRole('dialog').waitFor({ state: 'detached' });
  };
  await page.getByRole('heading', { name: 'Requests n1' }).waitFor();
  await fits('the cluster');
  assert.deepEqual(await accessibilityFindings(), [], 'the cluster');
  for (const name of ['Add a node', 'Drain', /^Partition 11\b/]) await dialogFits(name);

  const prefix = `tenants/${'0123456789abcdef'.repeat(4)}/orders/`;
  const key = prefix + 'x'.repeat(200);
  const body = JSON.stringify({ value: { note: 'y'.repeat(300) }, ttl: 3600 });
  await until(
    'the key is written',
    async () => (await cluster.call('n1', 'PUT', `/api/v1/kv/${key}`, body)).status === 200,
  );
  await page.goto(`${origin}/#/data?prefix=${prefix}`);
  await page.locator('.key-row').waitFor();
  await fits('a group');
  assert.deepEqual(await accessibilityFindings(), [], 'the data');
  for (const name of ['Import keys', 'Export these keys', 'Delete all these keys', 'Copy as curl'])
    await dialogFits(name);
  await page.getByRole('button', { name: 'Live', exact: true }).click();
  await page.getByText('Waiting for changes').waitFor();
  await fits('live changes');
  await page.goto(`${origin}/#/data?key=${key}`);
  await page.locator('.cm-line').first().waitFor();
  await fits('a key');
  await dialogFits(/^Expires in/);
  await page.getByRole('button', { name: 'Before the previous change' }).click();
  await page.getByRole('button', { name: 'Compare with now' }).waitFor();
  await fits('the past');
  await page.getByRole('button', { name: 'Back to now' }).click();
  await page.getByRole('link', { name: 'Back to the tree' }).click();
  await page.getByRole('tree').getByText('xxxxxxxx').waitFor();
  await fits('the tree');
});

test('the longest node names and the most partitions fit a laptop and a phone', { skip: NO_BROWSER }, async (t) => {
  const { page, expected } = await openSharedConsole(t, { nodes: 3 });
  expected.push(/ 503 /);
  await page.route('**/api/v1/cluster/nodes', async (route) => {
    const text = (await (await route.fetch()).text()).replaceAll(/"n(\d)"/g, `"${'n'.repeat(62)}$1"`);
    const { items, ...rest } = JSON.parse(text) as NodeStatuses;
    const split = items.map((item) => ({
      ...item,
      partitions: Array.from({ length: 256 }, (_, partition) => ({ ...item.partitions[partition % 16], partition })),
    }));
    await route.fulfill({ json: { ...rest, items: split } });
  });
  await page.getByRole('link', { name: 'Cluster', exact: true }).click();
  const last = page.getByRole('button', { name: /^Partition 255\b/ });
  await last.waitFor();
  const scrolling = `[...document.querySelectorAll('.scroll-x, .partition')].filter((box) => box.scrollWidth > box.clientWidth).length`;
  assert.equal(await page.evaluate(scrolling), 0, 'on a laptop, no table scrolls and no partition is cut');
  await page.setViewportSize({ width: 390, height: 844 });
  await until('the page fits', async () => (await tooWide(page)).length === 0);
  await last.click();
  await page.getByRole('dialog').waitFor();
  assert.deepEqual(await tooWide(page), []);
  await page.unrouteAll({ behavior: 'wait' });
});

test('the plots show this node, another one or the whole cluster, and say which', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster, expected } = await openSharedConsole(t, { nodes: 3 });
  expected.push(/ 503 /);
  await until('each node has told a sample', async () => {
    const { items } = JSON.parse((await cluster.manage('n1', '/api/v1/cluster/history')).body) as {
      items: { samples: unknown[] }[];
    };
    return items.filter(({ samples }) => samples.length > 0).length === 3;
  });
  const asked: string[] = [];
  page.on('request', (request) => asked.push(request.url()));
  await page.getByRole('link', { name: 'Cluster', exact: true }).click();
  await page.getByRole('img', { name: /^Memory, n1, .*Resident \d/ }).waitFor();
  assert.ok(!asked.some((url) => url.endsWith('/cluster/history')), 'other nodes are not asked unless they are chosen');
  await page.getByLabel('Whose plots to show').selectOption('n2');
  await page.getByRole('img', { name: /^Memory, n2, .*Resident \d/ }).waitFor();
  await page.getByLabel('Whose plots to show').selectOption('Whole cluster');
  await page.getByRole('heading', { name: 'The last hour of the whole cluster' }).waitFor();
  await page.getByRole('img', { name: /^Memory, sum of the nodes, .*Resident \d/ }).waitFor();
  await page.getByRole('heading', { name: 'Latency (p99) slowest node' }).waitFor();
});

/** Runs in the page. The axes of the latency plot are grey, and its reads are blue. */
const SHOWS_READ_LATENCY = `(() => {
  const canvas = document.querySelector('[aria-label^="Latency"] canvas');
  const pixels = canvas?.getContext('2d').getImageData(0, 0, canvas.width, canvas.height).data ?? [];
  return pixels.some((red, i) => i % 4 === 0 && pixels[i + 2] > red + 80 && pixels[i + 3] === 255);
})()`;

test('a plot shows the first sample of a node, and a sample between two gaps', { skip: NO_BROWSER }, async (t) => {
  const { page } = await openConsole(t, { view: '#/cluster' });
  for (const latenciesMs of [[3], [null, 3, null]]) {
    const samples = latenciesMs.map((readP99, i) => ({
      at: new Date(i * 10_000).toISOString(),
      requests: { reads: 1, writes: 0 },
      latencyMs: { readP99, writeP99: null },
    }));
    await page.route('**/api/v1/history', (route) => route.fulfill({ json: { samples } }));
    await page.reload();
    await until('the sample is drawn', () => page.evaluate<boolean>(SHOWS_READ_LATENCY));
  }
});

test('the page says how far the backup reaches, and where the etcd keyspace is', { skip: NO_BROWSER }, async (t) => {
  const { page, origin } = await openConsole(t, { view: '#/cluster' });
  await page.getByRole('heading', { name: 'All 16 partitions are on this one node' }).waitFor();
  await page.getByText('Start a continuous backup with “cairn backup start').waitFor();
  const body = JSON.stringify({ address: temporaryDirectory(t) });
  const headers = { 'Content-Type': 'application/json' };
  assert.equal((await fetch(`${origin}/api/v1/backup`, { method: 'PUT', headers, body })).status, 200);
  assert.equal((await fetch(`${origin}/api/v1/etcd/enable`, { method: 'POST' })).status, 200);
  await page.getByText(/^Everything up to .* can be restored\./).waitFor();
  await page.getByText(/^The keys under \{etcd\} are at revision \d+, .* partition \d+, which n1 leads/).waitFor();
  await page.getByText('This node has no etcd port.').waitFor();
  await page.getByText('There are no leases.').waitFor();
});

test('the tables of another node are verified on request', { skip: NO_BROWSER }, async (t) => {
  const { page } = await openSharedConsole(t, { nodes: 3, view: '#/cluster' });
  const row = page.getByRole('region', { name: 'Data integrity' }).getByRole('row', { name: /^n2/ });
  await row.getByRole('button', { name: 'Verify' }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Verify' }).click();
  await row.getByText(/ago|now/).waitFor();
});
