import assert from 'node:assert/strict';
import { once } from 'node:events';
import fs from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import test, { type TestContext } from 'node:test';
import { chromium } from 'playwright-core';
import { missing, pathOf } from '../deploy/tool.ts';
import { read } from '../docs/pages.ts';
import { afterwards, TIMEOUT_MS, temporaryDirectory, until } from '../integration/data-directory.ts';
import { startInProcess } from '../integration/node-in-process.ts';

/** The first example of a page of the docs in this language. */
function example(page: string, language: string): string {
  const text = read(`docs/${page}`);
  return new RegExp(`\`\`\`${language}\\n(.*?)\`\`\``, 's').exec(text)![1]!;
}

/** Returns the origin. */
async function servePage(t: TestContext, host: string, html: () => string): Promise<string> {
  const server = createServer((_, response) => response.setHeader('Content-Type', 'text/html').end(html()));
  await once(server.listen(0, host), 'listening');
  afterwards(t, () => server.close().closeAllConnections());
  return `http://${host}:${(server.address() as AddressInfo).port}`;
}

test('the examples of the docs work in pages of other origins', { skip: missing('chromium') }, async (t) => {
  let api = '';
  const withAddress = (text: string): string => text.replaceAll('http://localhost:8080', api);
  const livePage = (): string => withAddress(read('docs/examples/users.html'));
  const sameSite = await servePage(t, '127.0.0.1', livePage);
  const otherSite = await servePage(t, '127.0.0.2', livePage);
  const unnamed = await servePage(t, '127.0.0.1', livePage);
  const directory = temporaryDirectory(t);
  const node = await startInProcess(directory, ['--partitions', '1', '--cors-origin', `${sameSite},${otherSite}`]);
  afterwards(t, () => node.stop());
  api = `http://127.0.0.1:${node.httpPort}`;
  const management = `http://127.0.0.1:${node.managementPort}`;
  await until('the node is ready', async () => (await fetch(`${management}/readyz`)).status === 200);
  const send = async (token: string, method: string, address: string, body: object): Promise<string> => {
    const headers = { Authorization: `Bearer ${token}`, 'Content-Type': 'application/json' };
    const response = await fetch(`${management}/api/v1${address}`, { method, headers, body: JSON.stringify(body) });
    const text = await response.text();
    assert.ok(response.ok, text);
    return text;
  };
  const browser = await chromium.launch({
    executablePath: pathOf('chromium'),
    chromiumSandbox: process.getuid?.() !== 0,
  });
  afterwards(t, () => browser.close());
  const page = await browser.newPage();
  page.setDefaultTimeout(TIMEOUT_MS);

  await page.goto(otherSite);
  await page.evaluate(`(async () => {${withAddress(example('reference/http-api.md', 'js'))}})()`);
  await page.locator('pre').getByText('"name": "Ann"').waitFor();
  assert.ok('expiresAt' in ((await (await fetch(`${api}/api/v1/kv/user:1`)).json()) as object));

  // The page gets a snapshot that the node does not have. It keeps that snapshot unless its watch cannot resume.
  for (const status of [503, 410]) {
    const { revision } = (await (await fetch(`${api}/api/v1/kv/user:1`)).json()) as { revision: number };
    const body = `retry: 1\nevent: state\ndata: {"key":"kept"}\n\nid: ${revision - 1}\nevent: live\ndata: {}\n\n`;
    const headers = { 'Access-Control-Allow-Origin': otherSite, 'Access-Control-Allow-Credentials': 'true' };
    const responses = [{ body, contentType: 'text/event-stream' }, { status }, { status }];
    await page.route(/watch/, (route) => route.fulfill({ headers, ...responses.shift() }), { times: responses.length });
    await page.reload();
    await page.locator('pre').getByText('"name": "Ann"').waitFor();
    assert.equal((await page.locator('pre').innerText()).includes('kept'), status === 503);
  }

  const ann = { user: 'ann', password: 'battery staple' };
  await send(fs.readFileSync(path.join(directory, 'admin-token'), 'utf8').trim(), 'POST', '/auth/init', ann);
  const { token } = JSON.parse(await send('', 'POST', '/auth/login', ann)) as { token: string };
  await send(token, 'PUT', '/auth', { enabled: true });
  const statusOfRead = (): Promise<number | string> =>
    page.evaluate(
      `fetch('${api}/api/v1/kv/user:1', { credentials: 'include' }).then((r) => r.status, () => 'blocked')`,
    );

  // The second page has to log in too: the cookie of the first one is for its site alone.
  for (const origin of [otherSite, sameSite]) {
    await page.goto(origin);
    await page.getByPlaceholder('user').fill(ann.user);
    await page.getByPlaceholder('password').fill(ann.password);
    await page.keyboard.press('Enter');
    await page.locator('pre').getByText('"name": "Ann"').waitFor();
    await send(token, 'PUT', '/kv/user:2', { value: origin });
    await page.locator('pre').getByText(origin).waitFor();
  }
  await page.goto(unnamed);
  assert.equal(await statusOfRead(), 'blocked');
  for (const origin of [otherSite, sameSite]) {
    await page.goto(origin);
    assert.equal(await statusOfRead(), 200);
    await page.evaluate(
      `fetch('${api}/api/v1/auth/login', { method: 'DELETE', credentials: 'include' }).then(() => 0)`,
    );
    assert.equal(await statusOfRead(), 401);
  }
});
