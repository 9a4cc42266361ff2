import assert from 'node:assert/strict';
import fs from 'node:fs';
import test from 'node:test';
import { gzipSync } from 'node:zlib';
import type { Page, Route } from 'playwright-core';
import { CAIRN } from '../cli/built-command.ts';
import type { Cluster } from '../integration/cluster-processes.ts';
import { until } from '../integration/data-directory.ts';
import { NO_BROWSER, openSharedConsole } from './console-page.ts';
import { LANGUAGES, run, runCopiedCode } from './copied-code.ts';

async function putMany(cluster: Cluster, prefix: string, keys: number): Promise<void> {
  const body = JSON.stringify(Object.fromEntries(Array.from({ length: keys }, (_, i) => [prefix + i, i])));
  assert.equal((await cluster.call('n1', 'POST', '/api/v1/kv/batch', body)).status, 200);
}

/** All keys as lines, without revisions. Of an expiry only the year counts. */
async function contents(cluster: Cluster): Promise<string> {
  const { body } = await cluster.call('n1', 'GET', '/api/v1/kv/range?prefix=&download=true');
  return body.replaceAll(/,"revision":\d+|(?<="expiresAt":"\d{4})[^"]*/g, '');
}

async function choose(page: Page, content: string | Buffer): Promise<void> {
  await page
    .getByRole('dialog')
    .getByLabel('File', { exact: true })
    .setInputFiles({ name: 'keys', mimeType: 'text/plain', buffer: Buffer.from(content) });
}

test('an export is read whole by the command and by the page', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster, origin, accessibilityFindings } = await openSharedConsole(t, { view: '#/data?prefix=shop/' });
  const deleteAll = (): Promise<unknown> => cluster.call('n1', 'POST', '/api/v1/kv/range/delete', '{"prefix":""}');
  await putMany(cluster, 'shop/', 1_200);
  await cluster.call('n1', 'PUT', '/api/v1/kv/shop/digits', '{"value":[1.10,12345678901234567890]}');
  const ttl = Math.round((Date.UTC(new Date().getUTCFullYear() + 1, 6) - Date.now()) / 1000);
  await cluster.call('n1', 'PUT', '/api/v1/kv/shop/expires', `{"value":1.0,"ttl":${ttl}}`);
  await fetch(`${origin}/api/v1/kv/shop/logo`, {
    method: 'PUT',
    headers: { 'Content-Type': 'image/png' },
    body: Buffer.from([0, 255]),
  });
  const before = await contents(cluster);
  await putMany(cluster, 'other/', 1);

  await page.getByRole('button', { name: 'Export these keys' }).click();
  const action = page.getByRole('button', { name: 'Export 1,203 keys' });
  await action.waitFor();
  assert.deepEqual(await accessibilityFindings(), [], 'an export');
  const [download] = await Promise.all([page.waitForEvent('download'), action.click()]);
  assert.equal(download.suggestedFilename(), 'shop.ndjson');
  assert.ok(download.url().startsWith(`${origin}/api/`), 'the keys do not pass through the page');
  const file = await download.path();
  await deleteAll();
  await run(process.execPath, CAIRN, 'import', file, '--endpoints', cluster.endpoint('n1'));
  assert.equal(await contents(cluster), before);

  await deleteAll();
  await page.getByRole('button', { name: 'Import keys' }).click();
  const text = fs.readFileSync(file, 'utf8');
  await choose(page, text.slice(0, text.indexOf('{"done"')));
  await page.getByRole('alert').getByText('Line 1203: the export was cut off').waitFor();
  await page.getByRole('button', { name: 'Import', exact: true, disabled: true }).waitFor();
  await choose(page, gzipSync(text));
  await page.getByRole('list', { name: 'What will be written' }).getByText('and 1,183 more').waitFor();
  assert.deepEqual(await accessibilityFindings(), [], 'an import');
  assert.equal(await contents(cluster), '{"done":true,"count":0}\n');
  const batches: Route[] = [];
  await page.route('**/kv/batch', (route) => (batches.push(route) === 1 ? route.continue() : undefined));
  await page.getByRole('button', { name: 'Import 1,203 keys' }).click();
  await page.getByText('1,000 of 1,203 keys written').waitFor();
  await until('the rest is sent', () => batches.length === 2);
  await batches[1]!.continue();
  await page.getByText('Imported 1,203 keys').waitFor();
  await page.locator('.pane-title .count').getByText('1,203 keys').waitFor();
  assert.equal(await contents(cluster), before);
});

test('an import stays within its prefix, and names the line that the node refuses', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster } = await openSharedConsole(t, { view: '#/data?prefix=in/' });
  const open = page.getByRole('button', { name: 'Import keys' });
  await open.click();
  await choose(page, '\ufeff{"a": 1,\n"a": 2.0,\n"b": 1e400,\n"c": 4}');
  await page.getByText('Left out: 4 keys without the prefix').waitFor();
  await page.getByRole('checkbox').check();
  await page.getByRole('button', { name: 'Import 4 keys' }).click();
  await page.getByRole('alert').getByText('Line 3: ').waitFor();
  await page.getByText('2 of 4 keys written').waitFor();
  assert.equal(await contents(cluster), '{"key":"in/a","value":2.0}\n{"done":true,"count":1}\n');
  await page.getByRole('button', { name: 'Cancel' }).click();

  await page.getByRole('button', { name: 'Read-only mode' }).click();
  await open.and(page.locator('[aria-disabled=true]')).waitFor();
  await page.getByRole('button', { name: 'Export these keys' }).click();
  await page.getByRole('button', { name: 'Export 1 key', disabled: false }).waitFor();
});

test('an import counts the written keys of a batch in which one key is rejected', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster, expected } = await openSharedConsole(t, { view: '#/data' });
  expected.push(/ 422 /);
  await cluster.call('n1', 'PUT', '/api/v1/schemas/typed:', '{"type":"string"}');
  await page.getByRole('button', { name: 'Import keys' }).click();
  await choose(page, '{"a": 1,\n"typed:b": 2,\n"c": 3}');
  await page.getByRole('button', { name: 'Import 3 keys' }).click();
  await page.getByRole('alert').getByText('Line 2: ').waitFor();
  await page.getByText('2 of 3 keys written').waitFor();
  await cluster.call('n1', 'DELETE', '/api/v1/schemas/typed:');
});

test('an expired line of an import deletes only what an earlier line wrote', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster } = await openSharedConsole(t, { view: '#/data' });
  await putMany(cluster, 'live', 1);
  await page.getByRole('button', { name: 'Import keys' }).click();
  const expired = ['a', 'live0'].map((key) => `{"key":"${key}","value":2,"expiresAt":"2020-01-01T00:00:00Z"}\n`);
  await choose(page, `{"key":"a","value":1}\n${expired.join('')}`);
  await page.getByRole('button', { name: 'Import 1 key' }).click();
  await page.getByText('Imported 1 key').waitFor();
  assert.equal(await contents(cluster), '{"key":"live0","value":0}\n{"done":true,"count":1}\n');
});

test('an import leaves locks alone, and names them', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster, expected } = await openSharedConsole(t, { view: '#/data' });
  expected.push(/ 404 /);
  const holder = '{"holder":"a","ttlSeconds":60}';
  await cluster.call('n1', 'POST', '/api/v1/kv/batch', `{"lock:{held}":${holder}}`);
  await page.getByRole('button', { name: 'Import keys' }).click();
  const lines = [
    ['leases{etcd}0000000000000007', '{"ttl":5}'],
    ['leases{etcd}694d77aa9e38260f', '{"ttl":5}'],
    ['lock:{door}', '1'],
    ['lock:{held}', '1'],
    ['lock:{other}', holder],
    ['{etcd}job/694d77aa9e38260f', '1'],
    ['{etcd}orders/7', '1'],
  ];
  await choose(page, lines.map(([key, value]) => `{"key":"${key}","value":${value}}\n`).join(''));
  await page.getByText(/Left out: 3 keys of locks.*lock:\{held\}, lock:\{other\}, \{etcd\}job\/694d/).waitFor();
  await page.getByText(/Written without a lease: 1 key .*\{etcd\}orders\/7/).waitFor();
  await page.getByRole('button', { name: 'Import 2 keys' }).click();
  await page.getByText('Imported 2 keys').waitFor();
  assert.deepEqual((await contents(cluster)).split('\n').slice(0, -2), [
    '{"key":"lock:{door}","value":1}',
    `{"key":"lock:{held}","value":${holder}}`,
    '{"key":"{etcd}orders/7","value":1}',
  ]);
});

test('a retry of an import does not undo a write that followed its first attempt', { skip: NO_BROWSER }, async (t) => {
  const { page, cluster, expected } = await openSharedConsole(t, { view: '#/data' });
  expected.push(/ 504 /);
  for (const [path, key] of [
    ['batch', 'a'],
    ['b', 'b'],
  ]) {
    const loseResponse = async (route: Route): Promise<void> => {
      await route.fetch();
      await cluster.call('n1', 'PUT', `/api/v1/kv/${key}`, '{"value":"later"}');
      await route.fulfill({ status: 504, json: { code: 'deadline_exceeded' } });
    };
    await page.route(`**/kv/${path}`, loseResponse, { times: 1 });
  }
  await page.getByRole('button', { name: 'Import keys' }).click();
  await choose(page, '{"key":"a","value":1}\n{"key":"b","value":1,"ttl":3600}\n');
  await page.getByRole('button', { name: 'Import 2 keys' }).click();
  await page.getByText('Imported 2 keys').waitFor();
  assert.equal((await contents(cluster)).match(/"later"/g)?.length, 2);
});

test('the code for a group reads, counts and deletes all of its keys', { skip: NO_BROWSER }, async (t) => {
  // It begins like an option, and has signs of the shell and of curl.
  const prefix = "-it's {a}/";
  const opened = await openSharedConsole(t, { view: `#/data?prefix=${encodeURIComponent(prefix)}` });
  const { page, cluster } = opened;
  await putMany(cluster, prefix, 150);
  await page.getByRole('button', { name: 'Copy as curl' }).click();
  const execute = (language: string, title: string): Promise<string> => runCopiedCode(opened, language, title);
  for (const language of LANGUAGES) {
    assert.equal((await execute(language, 'Read all keys')).split(prefix).length - 1, 150, language);
  }
  assert.match(await execute('curl', 'Count them'), /"count":150\b/);
  // More than one call deletes.
  await putMany(cluster, `${prefix}a`, 6_000);
  await putMany(cluster, `${prefix}b`, 6_000);
  assert.match(await execute('curl', 'Delete them all'), /\{"deleted":\d+,"revision":\d+\}\n$/);
  assert.equal(await contents(cluster), '{"done":true,"count":0}\n');
});
