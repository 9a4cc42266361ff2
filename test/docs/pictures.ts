// The pictures of the console in the docs. They show three real nodes with the data of a small shop, under a light load.

import assert from 'node:assert/strict';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as after } from 'node:timers/promises';
import { chromium, type Browser, type Page } from 'playwright-core';
import { missing, pathOf } from '../deploy/tool.ts';
import { Cluster } from '../integration/cluster-processes.ts';
import { inParallel, TIMEOUT_MS, until } from '../integration/data-directory.ts';

/** A node takes a sample every ten seconds, and a chart needs several. */
const LOAD_MS = 45_000;
const PAUSE_MS = 100;
const KEY_COUNTS = { 'feature:': 3, 'orders/': 1200, 'products/': 60, 'session:': 12, 'stock:': 60, 'user:': 400 };
const KEY = 'config/checkout';
const CHECKOUT = {
  currency: 'EUR',
  freeShippingFrom: 4900,
  methods: ['card', 'sepa', 'paypal'],
  taxRates: { DE: 0.19, FR: 0.2, PT: 0.23 },
  maintenance: false,
};
const PICTURES = [
  { name: 'console-data.png', colorScheme: 'light', height: 660, show: showData },
  { name: 'console-cluster.png', colorScheme: 'dark', height: 760, show: showCluster },
] as const;

/** Returns the paths of the files. */
export async function takePictures(folder: string): Promise<string[]> {
  const problem = missing('chromium');
  if (problem !== false) throw new Error(problem);
  const directory = fs.mkdtempSync(join(tmpdir(), 'cairn-pictures-'));
  let cluster: Cluster | undefined;
  let browser: Browser | undefined;
  try {
    cluster = await Cluster.start(directory, { partitions: 1 });
    await until(
      'the cluster has a leader',
      async () => (await cluster!.read('n1', `/api/v1/kv/${KEY}`)).status === 404,
    );
    await runShop(cluster);
    browser = await chromium.launch({ executablePath: pathOf('chromium'), chromiumSandbox: process.getuid?.() !== 0 });
    const origin = `http://${cluster.host}:${cluster.servers.get('n1')!.managementPort}`;
    const files: string[] = [];
    for (const { name, colorScheme, height, show } of PICTURES) {
      const page = await browser.newPage({ colorScheme, viewport: { width: 1200, height } });
      page.setDefaultTimeout(TIMEOUT_MS);
      await show(page, origin);
      const path = join(folder, name);
      await page.screenshot({ path, animations: 'disabled' });
      files.push(path);
    }
    return files;
  } finally {
    await browser?.close();
    await cluster?.stopAll();
    fs.rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
  }
}

/** Halfway through, somebody makes the typo that the picture of the data shows. */
async function runShop(cluster: Cluster): Promise<void> {
  await put(cluster, KEY, CHECKOUT);
  await put(cluster, 'config/mail', { from: 'shop@example.com' });
  for (const [prefix, count] of Object.entries(KEY_COUNTS))
    await inParallel(count, 16, (id) => put(cluster, `${prefix}${id}`, { id }));
  await load(cluster);
  await put(cluster, KEY, { ...CHECKOUT, freeShippingFrom: 490 });
  await load(cluster);
}

async function load(cluster: Cluster): Promise<void> {
  const endMs = performance.now() + LOAD_MS;
  for (let round = 0; performance.now() < endMs; round++) {
    const reads = Math.round(4 + 2 * Math.sin(round / 50));
    await inParallel(reads, 1, async (id) => void (await cluster.read('n1', `/api/v1/kv/user:${id}`)));
    await put(cluster, `stock:${round % KEY_COUNTS['stock:']}`, { left: round });
    await after(PAUSE_MS);
  }
}

async function put(cluster: Cluster, key: string, value: object): Promise<void> {
  const { status, body } = await cluster.call('n1', 'PUT', `/api/v1/kv/${key}`, JSON.stringify({ value }));
  assert.equal(status, 200, body);
}

async function showData(page: Page, origin: string): Promise<void> {
  await page.goto(`${origin}/#/data?key=${KEY}`);
  await page.locator('.time-marks i').nth(1).waitFor();
  await page.getByRole('button', { name: 'Before the previous change' }).click();
  await page.getByRole('button', { name: 'Compare with now' }).click();
  await page.locator('.diff .added').waitFor();
  await page.getByRole('link', { name: 'All data has 3 replicas' }).waitFor();
}

async function showCluster(page: Page, origin: string): Promise<void> {
  await page.goto(`${origin}/#/cluster`);
  await page.getByRole('heading', { name: 'All data has 3 replicas' }).waitFor();
  await page.getByLabel('Whose plots to show').selectOption('Whole cluster');
  await page.getByRole('img', { name: /^Memory, sum of the nodes, .*Resident \d/ }).waitFor();
}
