import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import test from 'node:test';
import { chromium } from 'playwright-core';
import { afterwards, temporaryDirectory, until } from '../integration/data-directory.ts';
import { startInProcess } from '../integration/node-in-process.ts';
import { NODES } from './deployed-cluster.ts';
import { startLoadBalancer } from './load-balancer.ts';
import { missing, pathOf } from './tool.ts';

const skip = missing('chromium') || missing('nginx');

test('deploy/: a page behind an nginx that compresses reads no old answer, and can swap', { skip }, async (t) => {
  const site = createServer((_, response) => response.setHeader('Content-Type', 'text/html').end());
  await once(site.listen(0, '127.0.0.1'), 'listening');
  afterwards(t, () => site.close().closeAllConnections());
  const origin = `http://127.0.0.1:${(site.address() as AddressInfo).port}`;
  const node = await startInProcess(temporaryDirectory(t), ['--cors-origin', origin]);
  afterwards(t, () => node.stop());
  await until('the node is ready', async () => (await fetch(`http://127.0.0.1:${node.managementPort}/readyz`)).ok);
  const address = { host: '127.0.0.1', http: node.httpPort, management: node.managementPort };
  const port = await startLoadBalancer(
    t,
    'nginx',
    new Map(NODES.map((name) => [name, address])),
    temporaryDirectory(t),
  );
  const browser = await chromium.launch({
    executablePath: pathOf('chromium'),
    chromiumSandbox: process.getuid?.() !== 0,
  });
  afterwards(t, () => browser.close());
  const page = await browser.newPage();
  await page.goto(origin);

  /** Returns the status, the content type, the ETag and the body, or `blocked`. */
  const inPage = (path: string, init: object = {}): Promise<[number | 'blocked', string, string, string]> =>
    page.evaluate(`fetch('http://127.0.0.1:${port}/api/v1/kv/${path}', ${JSON.stringify(init)}).then(
      async (r) => [r.status, r.headers.get('content-type'), r.headers.get('etag'), await r.text()], () => ['blocked'])`);
  const put = (key: string, type: string, body: string): Promise<unknown> =>
    fetch(`http://127.0.0.1:${node.httpPort}/api/v1/kv/${key}`, {
      method: 'PUT',
      headers: { 'Content-Type': type },
      body,
    });

  // With `force-cache`, a browser uses whatever it has stored, as it does when it restores a page.
  const stored = { cache: 'force-cache' };
  assert.equal((await inPage('doc', stored))[0], 404);
  for (const value of ['a', 'b'].map((letter) => letter.repeat(2000))) {
    await put('doc', 'application/json', JSON.stringify({ value }));
    assert.ok((await inPage('doc', stored))[3].includes(value));
  }

  for (const image of ['<svg/>', '<svg></svg>']) {
    await put('logo', 'image/svg+xml', image);
    const [first, revalidated] = [await inPage('logo'), await inPage('logo')];
    assert.deepEqual([first[1], first[3], revalidated], ['image/svg+xml', image, first]);
  }

  const headers = {
    'Content-Type': 'application/json',
    'If-Match': (await inPage('doc'))[2],
    traceparent: '00-1-2-01',
  };
  assert.equal((await inPage('doc', { method: 'PUT', headers, body: '{"value":1}' }))[0], 200);
  assert.equal((await inPage('doc', { headers: { 'X-Forwarded-For': '192.0.2.1' } }))[0], 'blocked');
});
